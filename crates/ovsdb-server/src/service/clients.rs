//! What the program around a service can ask about its clients.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb_net::address::Host;

use super::Service;
use crate::locks::SessionId;
use crate::report::behavior::Behavior;

/// The host of clients on Unix domain sockets.
pub const LOCAL_SOCKET: &str = "local socket";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSession {
    pub id: SessionId,
    /// The client's host, see [`client_host`].
    pub host: String,
    pub uses_tls: bool,
    /// Time since the start of the session, or its duration if it has ended.
    pub age: Duration,
    pub behavior: Arc<Behavior>,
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

impl Service {
    /// Returns a session that is open or has just ended.
    pub fn client_session(&self, session: SessionId) -> Option<ClientSession> {
        self.session_registry.session(session)
    }

    /// Returns the open sessions, in the order of their start.
    pub fn open_sessions(&self) -> Vec<ClientSession> {
        self.session_registry.open_sessions()
    }

    /// Returns the sessions that have ended after a time, each with its end, the latest first. Only the last 1,024 are
    /// kept.
    pub fn sessions_ended_after(&self, time: Instant) -> Vec<(Instant, ClientSession)> {
        self.session_registry.ended_after(time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
