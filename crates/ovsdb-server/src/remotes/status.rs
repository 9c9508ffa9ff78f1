//! The status of a remote for the columns `is_connected` and `status` of its row (ovs-vswitchd.conf.db(5),
//! table `Manager`, "Status").

use crate::locks::LockStatus;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteStatus {
    /// Whether a client or server is connected.
    pub connected: bool,
    /// State of the connection of an active remote, such as `ACTIVE`. `None` for passive remotes.
    pub state: Option<&'static str>,
    /// Seconds since the connection was last established.
    pub since_connect: Option<u64>,
    /// Seconds since the connection was last lost.
    pub since_disconnect: Option<u64>,
    /// Reason of the last disconnect or failed attempt.
    pub last_error: Option<String>,
    pub locks: LockStatus,
    /// Number of clients of a passive remote.
    pub connections: usize,
    /// TCP port of a passive remote.
    pub port: Option<u16>,
}

impl RemoteStatus {
    /// Returns the status of a passive remote. `port` is `None` for a Unix socket.
    pub(crate) fn listening(connections: usize, port: Option<u16>) -> RemoteStatus {
        RemoteStatus {
            connected: connections > 0,
            connections,
            port,
            ..RemoteStatus::without_session()
        }
    }

    /// Returns the status of a remote without a session. The times are 0, as in `ovsdb-server`.
    pub(crate) fn without_session() -> RemoteStatus {
        RemoteStatus {
            since_connect: Some(0),
            since_disconnect: Some(0),
            ..RemoteStatus::default()
        }
    }

    /// Returns the pairs of the column `status`, sorted by key.
    pub fn pairs(&self) -> Vec<(&'static str, String)> {
        let locks = |names: &[String]| (!names.is_empty()).then(|| names.join(" "));
        let several = (self.connections > 1).then(|| self.connections.to_string());
        let pairs = [
            ("bound_port", self.port.map(|port| port.to_string())),
            ("last_error", self.last_error.clone()),
            ("locks_held", locks(&self.locks.held)),
            ("locks_lost", locks(&self.locks.lost)),
            ("locks_waiting", locks(&self.locks.waiting)),
            ("n_connections", several),
            (
                "sec_since_connect",
                self.since_connect.map(|s| s.to_string()),
            ),
            (
                "sec_since_disconnect",
                self.since_disconnect.map(|s| s.to_string()),
            ),
            ("state", self.state.map(str::to_owned)),
        ];
        let pairs = pairs.into_iter();
        pairs
            .filter_map(|(key, value)| Some((key, value?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_values_are_omitted() {
        assert_eq!(RemoteStatus::default().pairs(), []);
        let listening = RemoteStatus {
            connected: true,
            connections: 2,
            port: Some(6640),
            ..RemoteStatus::default()
        };
        let pairs = [
            ("bound_port", "6640".to_owned()),
            ("n_connections", "2".to_owned()),
        ];
        assert_eq!(listening.pairs(), pairs);
        let calling = RemoteStatus {
            state: Some("ACTIVE"),
            since_connect: Some(3),
            locks: LockStatus {
                held: vec!["a".to_owned(), "b".to_owned()],
                ..LockStatus::default()
            },
            ..RemoteStatus::default()
        };
        let pairs = [
            ("locks_held", "a b".to_owned()),
            ("sec_since_connect", "3".to_owned()),
            ("state", "ACTIVE".to_owned()),
        ];
        assert_eq!(calling.pairs(), pairs);
    }
}
