//! Remedies and commands that several issues share. The commands contain the actual values from the rows, so they can
//! be run as printed.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ic_view::finding::{column_argument, tool_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, IC_NBCTL, MARK_GATEWAY};
use ipnet::IpNet;
use ovsdb_util::text::shell_word;
use serde_json::json;

use crate::links::Clash;
use crate::topology::{Topology, TransitPort};

/// Maximum number of zones or ports that an issue has commands for.
pub const MAX_FIXES: usize = 8;

/// Returns the command that makes a chassis a gateway, with a comment that says where to run it.
pub fn mark_gateway(chassis: &str) -> String {
    format!("{MARK_GATEWAY}  # on chassis {}", shell_word(chassis))
}

/// Returns shell text for the UUID of the router's port behind a port.
pub fn router_port(nbctl: &str, port: &TransitPort) -> String {
    router_port_column(nbctl, port, "_uuid")
}

/// Returns shell text for the name of the router's port behind a port.
pub fn router_port_name(nbctl: &str, port: &TransitPort) -> String {
    router_port_column(nbctl, port, "name")
}

/// Only the zone's own database has the router's port. `get` prints a name with the quotes and escapes that `find` reads.
fn router_port_column(nbctl: &str, port: &TransitPort, column: &str) -> String {
    let name = tool_argument(&port.name);
    let get = format!("{nbctl} get Logical_Switch_Port {name} options:router-port");
    format!("\"$({nbctl} --bare --columns={column} find Logical_Router_Port name=\"$({get})\")\"")
}

/// Returns shell text for the router behind a port. Without one, it works in a zone that has a single router.
pub fn router(nbctl: &str, port: Option<&TransitPort>) -> String {
    match port.filter(|port| !port.router.is_empty()) {
        Some(port) => tool_argument(&port.router),
        None => format!("$({nbctl} --bare --columns=_uuid list Logical_Router)"),
    }
}

/// Returns the command that gives a port these addresses, in the place of those of the same families.
pub fn set_addresses(nbctl: &str, port: &TransitPort, addresses: &[IpNet]) -> String {
    let is_replaced = |old: &IpNet| {
        let mut new = addresses.iter();
        new.any(|new| new.addr().is_ipv6() == old.addr().is_ipv6())
    };
    let kept = port.addresses.networks.iter().filter(|it| !is_replaced(it));
    let all: Vec<String> = addresses.iter().chain(kept).map(quoted).collect();
    let networks = tool_argument(&format!("networks={}", all.join(",")));
    let port = router_port(nbctl, port);
    format!("{nbctl} set Logical_Router_Port {port} {networks}")
}

/// Returns the command lines that replace the clashing IP and MAC addresses of a port.
pub fn resolve_clashes(
    port: &TransitPort,
    clashes: &[Clash],
    free: &mut FreeAddresses,
) -> Vec<String> {
    let mut lines = Vec::new();
    let networks = port.addresses.networks.iter();
    let taken = networks.filter(|it| clashes.contains(&Clash::Address(it.addr())));
    let new: Vec<_> = taken
        .filter_map(|it| free.draw(&port.switch, it.trunc()))
        .collect();
    if !new.is_empty() {
        lines.push(set_addresses("ovn-nbctl", port, &new));
    }
    if clashes.iter().any(|clash| matches!(clash, Clash::Mac(_))) {
        let (name, mac) = (router_port("ovn-nbctl", port), mac_for(&port.name));
        let line = format!("ovn-nbctl set Logical_Router_Port {name} 'mac=\"{mac}\"'");
        lines.push(line);
    }
    lines
}

/// Returns the command that sets the networks from which Kube-OVN draws the addresses of new ports.
pub fn set_subnets(switch: &str, subnets: &[IpNet]) -> Command {
    // Earlier controllers can only draw from a single IPv4 network.
    let versions = if subnets.iter().any(|it| it.addr().is_ipv6()) {
        "  # only with Kube-OVN v1.12 or later in all zones"
    } else {
        ""
    };
    let subnets = subnets
        .iter()
        .map(IpNet::to_string)
        .collect::<Vec<_>>()
        .join(",");
    let column = column_argument("external_ids:subnet", &subnets);
    let name = tool_argument(switch);
    Command::new(
        "",
        format!("{IC_NBCTL} set Transit_Switch {name} {column}{versions}"),
    )
}

/// Returns the command that makes a switch. Kube-OVN ignores one without its mark, and cannot join one without subnets.
pub fn create_switch(name: &str, subnets: &str, is_marked: bool) -> Command {
    create_switch_with(name, &switch_ids(subnets, is_marked))
}

/// Returns the `external_ids` of such a switch.
pub(super) fn switch_ids(subnets: &str, is_marked: bool) -> Vec<(String, String)> {
    let subnets = (!subnets.is_empty()).then_some(("subnet", subnets));
    let ids = subnets
        .into_iter()
        .chain(is_marked.then_some(("vendor", "kube-ovn")));
    ids.map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// Returns the command that makes a switch with these `external_ids`.
pub(super) fn create_switch_with(name: &str, ids: &[(String, String)]) -> Command {
    let name = tool_argument(name);
    let mut line = format!("{IC_NBCTL} -- --may-exist ts-add {name}");
    if !ids.is_empty() {
        line += &format!(" -- set Transit_Switch {name}");
    }
    for (key, value) in ids {
        let argument = if key.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
            column_argument(&format!("external_ids:{key}"), value)
        } else {
            shell_word(format!("external_ids:{}={}", json!(key), json!(value)))
        };
        line += &format!(" {argument}");
    }
    Command::new("", line)
}

/// Returns an address as a member of a set for `ovn-nbctl`, which takes a colon for a separator.
pub fn quoted(address: &IpNet) -> String {
    match address {
        IpNet::V4(_) => address.to_string(),
        IpNet::V6(_) => format!("\"{address}\""),
    }
}

/// Returns how Kube-OVN makes the ports of a zone again. It removes the zone's rows by itself.
pub fn rejoin_remedy(who: Text, purpose: impl Into<Text>) -> Text {
    text!(
        "Make {} rejoin {}: in that zone, turn `enable-ic` off and then on again.",
        who,
        purpose.into()
    )
}

/// Addresses that no port has. None is drawn twice, so the remedies of all issues can be followed at once.
pub struct FreeAddresses<'a> {
    topology: &'a Topology,
    /// The number of addresses that were tried, by switch and network.
    tried: HashMap<(String, IpNet), u32>,
}

impl<'a> FreeAddresses<'a> {
    pub fn new(topology: &'a Topology) -> FreeAddresses<'a> {
        let tried = HashMap::new();
        FreeAddresses { topology, tried }
    }

    /// Returns a free address with the length of its network. `None` if the network is full.
    pub fn draw(&mut self, switch: &str, network: IpNet) -> Option<IpNet> {
        let host_bits = u32::from(network.max_prefix_len() - network.prefix_len());
        let hosts = (1_u32 << host_bits.min(24)).saturating_sub(2);
        // People number their zones upwards from 1, so the first candidates go downwards from 254.
        let first = hosts.min(254);
        let tried = self.tried.entry((switch.to_owned(), network)).or_default();
        while *tried < hosts {
            let host = if *tried < first {
                first - *tried
            } else {
                *tried + 1
            };
            *tried += 1;
            let address: IpAddr = match network.network() {
                IpAddr::V4(base) => Ipv4Addr::from_bits(base.to_bits() | host).into(),
                IpAddr::V6(base) => Ipv6Addr::from_bits(base.to_bits() | u128::from(host)).into(),
            };
            if self
                .topology
                .claimants(switch, Clash::Address(address))
                .is_empty()
            {
                return IpNet::new(address, network.prefix_len()).ok();
            }
        }
        None
    }
}

/// Returns a locally administered MAC address that depends on a port's name alone.
pub fn mac_for(port: &str) -> Clash {
    let [a, b, c, d] = ic_view::hashes::fnv(port.bytes()).to_be_bytes();
    Clash::Mac([0x02, 0x1c, a, b, c, d])
}
