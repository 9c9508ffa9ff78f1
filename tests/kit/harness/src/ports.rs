//! Allocates TCP ports for programs that cannot choose a free port and report it.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use anyhow::{Result, bail};
use socket2::{Domain, Socket, Type};

/// The ports. They are above OVN's, and below those of test clusters and those that Linux gives to outgoing connections
/// and to listeners on port 0.
const PORTS: Range<u16> = 7_100..10_000;

/// Returns a free TCP port that no other test gets while this process runs. So it stays free until a program listens
/// on it, and while that program restarts.
///
/// # Errors
/// If there is no free port.
pub fn free_port() -> Result<u16> {
    let first = fastrand::u16(PORTS);
    for port in (first..PORTS.end).chain(PORTS.start..first) {
        // Like a port, an abstract name belongs to a network namespace, and the kernel releases it with the process.
        let name = SocketAddr::from_abstract_name(format!("ovn-ic-db-test-port-{port}"))?;
        if let Ok(reservation) = UnixDatagram::bind_addr(&name)
            && is_unbound(port)?
        {
            std::mem::forget(reservation);
            return Ok(port);
        }
    }
    bail!("no free port in {PORTS:?}")
}

/// Returns whether a server could listen on this port at all addresses. Does not listen itself.
fn is_unbound(port: u16) -> Result<bool> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    Ok(socket
        .bind(&SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, port).into())
        .is_ok())
}
