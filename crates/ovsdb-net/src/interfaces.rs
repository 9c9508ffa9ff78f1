//! The addresses of this machine's network interfaces.

use std::io;
use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;

use crate::address::Host;
use crate::names;

/// An IP address that an interface has.
#[derive(Debug)]
pub struct InterfaceAddress {
    pub interface: String,
    pub ip: IpAddr,
    /// Whether the interface is up and has a link.
    pub is_running: bool,
}

/// Returns the addresses of all interfaces.
///
/// # Errors
/// If the system does not list them, as in a sandbox without netlink sockets.
pub fn addresses() -> io::Result<Vec<InterfaceAddress>> {
    let found = getifaddrs()?.filter_map(|entry| {
        let socket = entry.address?;
        let ip = match socket.as_sockaddr_in() {
            Some(socket) => socket.ip().into(),
            None => socket.as_sockaddr_in6()?.ip().into(),
        };
        Some(InterfaceAddress {
            is_running: entry.flags.contains(InterfaceFlags::IFF_RUNNING),
            interface: entry.interface_name,
            ip,
        })
    });
    Ok(found.collect())
}

/// Returns whether one of the [addresses of a host](names::addresses) belongs to an interface or is a loopback address.
///
/// This tells which machine a host is. [`names::local_addresses`] tells where a socket can listen, which is everywhere
/// with `ip_nonlocal_bind=1`. It decides here only if the interfaces are unknown.
pub fn has_host(host: &Host) -> bool {
    let Ok(own) = addresses() else {
        return names::local_addresses(host).is_ok();
    };
    let mut all = names::addresses(host)
        .into_iter()
        .map(|it| it.to_canonical());
    all.any(|ip| ip.is_loopback() || own.iter().any(|it| it.ip == ip))
}
