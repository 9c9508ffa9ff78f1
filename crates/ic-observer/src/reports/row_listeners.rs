//! What a server that listens only where a row of `Connection` says reports about those rows.

use serde::{Deserialize, Serialize};

/// Maximum number of rows in a report. Further ones are omitted.
pub const MAX_ROWS: usize = 128;

/// The `ptcp:` and `pssl:` rows of one database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RowListeners {
    /// The valid rows that are meant for other hosts.
    pub rows: Vec<RowListener>,
    pub has_loopback_row: bool,
    /// The protocol of a further row, with which it admits no other kind of client than the present ones.
    pub new_row_has_tls: bool,
    pub new_row_port: u16,
    /// The rows' inactivity probe in milliseconds, which `set-connection` would reset. `None` if they set none.
    pub inactivity_probe: Option<u64>,
    /// Whether a row has a socket at an address of this server that is not loopback.
    pub serves_other_hosts: bool,
    /// Why a row for an address of this server has no socket. `None` if all have one.
    pub blocked: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct RowListener {
    /// The IP address or host name, or `None` for all addresses.
    pub host: Option<String>,
    pub port: u16,
    pub is_tls: bool,
}

impl RowListeners {
    /// Returns whether a row names a host in this spelling, or is for all addresses.
    pub fn covers(&self, host: &str) -> bool {
        let mut hosts = self.rows.iter().map(|it| it.host.as_deref());
        hosts.any(|it| it.is_none_or(|named| named == host))
    }

    /// Returns the target of a further row for a host, or for all IPv4 addresses.
    pub fn new_target(&self, host: Option<&str>) -> String {
        let method = if self.new_row_has_tls { "pssl" } else { "ptcp" };
        let port = self.new_row_port;
        match host {
            None => format!("{method}:{port}"),
            Some(host) if host.contains(':') => format!("{method}:{port}:[{host}]"),
            Some(host) => format!("{method}:{port}:{host}"),
        }
    }
}
