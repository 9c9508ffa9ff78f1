//! The address at which other machines most likely reach this one.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};

use ic_addresses::is_link_local;
use ovsdb_net::interfaces;

/// Returns an address for the clients of a socket that listens on `listen`.
pub fn for_clients(listen: IpAddr) -> IpAddr {
    if !listen.is_unspecified() {
        return listen;
    }
    let routes = fs::read_to_string("/proc/net/route").unwrap_or_default();
    let mut addresses = interface_addresses();
    // A socket on `::` accepts both families.
    addresses.retain(|(_, address)| listen.is_ipv6() || address.is_ipv4());
    choose(&addresses, default_interface(&routes))
}

fn is_routable(address: IpAddr) -> bool {
    !address.is_loopback() && !is_link_local(address.into())
}

/// Returns the addresses of all running interfaces with their names, or none if the system does not list them.
fn interface_addresses() -> Vec<(String, IpAddr)> {
    let all = interfaces::addresses().into_iter().flatten();
    all.filter(|it| it.is_running)
        .map(|it| (it.interface, it.ip))
        .collect()
}

/// Returns the interface of the first default route in the text of `/proc/net/route`, or `None` if there is none.
fn default_interface(routes: &str) -> Option<&str> {
    routes.lines().find_map(|line| {
        let mut columns = line.split_whitespace();
        let (interface, mask) = (columns.next()?, columns.nth(6)?);
        (mask == "00000000").then_some(interface)
    })
}

/// Prefers the interface of the default route, as others often are bridges for containers, and then IPv4. Returns the
/// loopback address if no address can be routed.
fn choose(addresses: &[(String, IpAddr)], default_interface: Option<&str>) -> IpAddr {
    addresses
        .iter()
        .filter(|(_, address)| is_routable(*address))
        .min_by_key(|(name, address)| (Some(name.as_str()) != default_interface, address.is_ipv6()))
        .map_or(Ipv4Addr::LOCALHOST.into(), |(_, address)| *address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_of_default_route_is_preferred() {
        let routes = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\n\
                      docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\n\
                      eth0\t00000000\t0141A8C0\t0003\t0\t0\t0\t00000000\n";
        let addresses = [
            ("lo", "127.0.0.1"),
            ("eth0", "fe80::1"),
            ("docker0", "172.17.0.1"),
            ("eth0", "fd00::3"),
            ("eth0", "192.168.65.3"),
        ]
        .map(|(name, address)| (name.to_owned(), address.parse().expect("an address")));
        let among_first =
            |count: usize| choose(&addresses[..count], default_interface(routes)).to_string();
        assert_eq!(among_first(5), "192.168.65.3");
        assert_eq!(among_first(4), "fd00::3");
        assert_eq!(among_first(3), "172.17.0.1");
        assert_eq!(among_first(2), "127.0.0.1");
    }
}
