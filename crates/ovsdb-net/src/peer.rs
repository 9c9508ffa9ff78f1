//! The identity of a network peer: its address, and the common name in its certificate.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::address::Host;
use crate::stream::Connection;

/// The host of clients on Unix domain sockets.
pub const LOCAL_SOCKET: &str = "local socket";

/// Maximum length of a certificate's common name in bytes, four for each of the 64 characters of RFC 5280. A longer one
/// is ignored, as the name is copied into messages and lists.
const MAX_NAME: usize = 256;

/// The host at the other end of a network connection.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// Its address. An IPv4 address is never in the mapped form.
    pub address: IpAddr,
    /// The common name of its certificate, or `None` if it has shown none.
    pub certificate: Option<String>,
}

impl Peer {
    pub fn new(address: IpAddr, certificate: Option<String>) -> Peer {
        Peer {
            address: address.to_canonical(),
            certificate: certificate.filter(|name| name.len() <= MAX_NAME),
        }
    }

    /// Returns the peer with a name such as `tcp:10.0.0.1:43210`, or `None` if the name contains no IP address.
    pub fn named(name: &str, certificate: Option<String>) -> Option<Peer> {
        let address = name.strip_prefix("tcp:").or(name.strip_prefix("ssl:"))?;
        let address: SocketAddr = address.parse().ok()?;
        Some(Peer::new(address.ip(), certificate))
    }

    /// Returns the peer of a connection, or `None` if it is on a Unix socket or in this process.
    pub fn of(connection: &Connection) -> Option<Peer> {
        let Connection { stream, peer } = connection;
        Peer::named(peer, stream.peer_name()).or_else(|| {
            // A TCP peer must not pass for a local one, even if it has disconnected already.
            let address = stream.tcp()?.peer_addr();
            let address = address.map_or(Ipv4Addr::UNSPECIFIED.into(), |it| it.ip());
            Some(Peer::new(address, stream.peer_name()))
        })
    }
}

/// Returns the host in a client's address, such as `tcp:127.0.0.1:43210` or `ssl:[::1]:43210`: the IP address without
/// brackets, or `local socket` for a client on a Unix domain socket.
pub fn client_host(peer: &str) -> String {
    let network = peer.strip_prefix("tcp:").or(peer.strip_prefix("ssl:"));
    let Some((host, _)) = network.and_then(|address| address.rsplit_once(':')) else {
        return LOCAL_SOCKET.to_owned();
    };
    let bare = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    let host = bare.unwrap_or(host);
    // IPv6 addresses and names have several spellings.
    Host::parse(host).map_or_else(|| host.to_owned(), |host| host.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_read_from_the_name_of_a_connection() {
        for (name, address) in [
            ("tcp:10.0.0.1:43210", Some("10.0.0.1")),
            ("ssl:[::ffff:10.0.0.1]:1", Some("10.0.0.1")),
            ("tcp:[fe80::1%2]:1", Some("fe80::1")),
            ("unix#7", None),
            ("unix:10.0.0.1:1", None),
        ] {
            let peer = Peer::named(name, None).map(|peer| peer.address.to_string());
            assert_eq!(peer.as_deref(), address, "{name}");
        }
    }

    #[test]
    fn host_is_read_from_address() {
        for (peer, host) in [
            ("tcp:127.0.0.1:43210", "127.0.0.1"),
            ("ssl:[fd00::7]:1", "fd00::7"),
            ("tcp:[FD00:0::7]:1", "fd00::7"),
            ("tcp:node1:6647", "node1"),
            ("unix#7", LOCAL_SOCKET),
            ("unix:/run/a:1", LOCAL_SOCKET),
            ("", LOCAL_SOCKET),
        ] {
            assert_eq!(client_host(peer), host, "{peer}");
        }
    }
}
