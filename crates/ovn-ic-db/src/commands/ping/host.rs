//! Collects the information that `ping` needs about the local host.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use ic_ping::host::Host;
use ic_ping::vswitch::Vswitch;

/// Returns this host, without its flows.
pub fn this_host(vswitch: Result<Vswitch, String>) -> Host<'static> {
    Host {
        has_address: &has_address,
        source_for: &source_for,
        vswitch,
        output_ports: Default::default(),
    }
}

/// Returns whether this host has an address.
///
/// Binding alone would not tell, as hosts with virtual addresses permit it for any address. But IPv4 has no route from a
/// foreign address, and IPv6 picks an own address as the source for itself.
fn has_address(address: IpAddr) -> bool {
    let source = match address {
        IpAddr::V4(_) => look_up_route(address, address),
        IpAddr::V6(_) => source_for(address),
    };
    source == Some(address)
}

/// Returns the source address that the route to a target selects, or `None` if there is no route.
fn source_for(target: IpAddr) -> Option<IpAddr> {
    match target {
        IpAddr::V4(_) => look_up_route(Ipv4Addr::UNSPECIFIED.into(), target),
        IpAddr::V6(_) => look_up_route(Ipv6Addr::UNSPECIFIED.into(), target),
    }
}

/// Returns the address of a socket between two addresses. No packet is sent.
fn look_up_route(from: IpAddr, to: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind((from, 0)).ok()?;
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}
