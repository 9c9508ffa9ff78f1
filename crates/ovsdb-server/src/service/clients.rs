//! What the program around a service can ask about its clients.

use std::net::IpAddr;
use std::time::Duration;

use super::Service;
use crate::locks::SessionId;

/// The host of clients on Unix domain sockets.
const LOCAL_SOCKET: &str = "local socket";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSession {
    pub id: SessionId,
    /// The client's host, see [`client_host`].
    pub host: String,
    /// Time since the start of the session.
    pub age: Duration,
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
    // An IPv6 address has several forms.
    let ip = host.parse::<IpAddr>().ok();
    ip.map_or_else(|| host.to_owned(), |ip| ip.to_string())
}

impl Service {
    /// Returns the host of a client whose session is open or has just ended.
    pub fn host_of(&self, session: SessionId) -> Option<String> {
        let peer = self.session_registry.peer(session)?;
        Some(client_host(&peer))
    }

    /// Returns the open sessions that monitor a table, in the order of their start.
    pub fn sessions_monitoring(&self, database: &str, table: &str) -> Vec<ClientSession> {
        let Some(served) = self.served(database) else {
            return Vec::new();
        };
        let schema = served.database.committed().version.schema().clone();
        let Some(table) = schema.find(table) else {
            return Vec::new();
        };
        let watched = served.monitors.watched().into_iter();
        let sessions = watched.filter(|(_, (_, tables))| tables.contains(&table));
        let mut sessions: Vec<ClientSession> = sessions
            .filter_map(|(id, _)| {
                let (peer, age) = self.session_registry.peer_and_age(id)?;
                let host = client_host(&peer);
                Some(ClientSession { id, host, age })
            })
            .collect();
        sessions.sort_unstable_by_key(|session| session.id);
        sessions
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
