//! What a server reports about the clients that the rows of a database, or its own settings, keep out.

use std::net::SocketAddr;

use ic_view::view::Timestamp;
use serde::{Deserialize, Serialize};

/// The clients that one database does not serve at one server. It is empty if nothing shows any.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShutOutReport {
    pub clients: Vec<ExcludedClient>,
    /// `None` if other hosts can connect.
    pub only_loopback: Option<OnlyLoopback>,
    /// If only rows open the client port to other hosts: the target of a row for each address of the host that they
    /// leave out. Nothing shows whether a client tries one of these, as the kernel refuses it.
    pub unheard_targets: Vec<String>,
    /// The first targets of the `Connection` rows.
    pub targets: Vec<String>,
    /// The targets with which `set-connection` ends the requirement of TLS. Empty if there are too many.
    pub plain_targets: Vec<String>,
}

impl ShutOutReport {
    pub fn is_empty(&self) -> bool {
        *self == ShutOutReport::default()
    }
}

/// A host that was rejected lately, or that had a session where it would now be rejected.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExcludedClient {
    pub host: String,
    /// The server's address and port to which it has connected.
    pub address: String,
    pub cause: Cause,
    /// The target of a further row that would admit it. `None` if no further row would.
    pub target: Option<String>,
    /// Seconds since it was last rejected or connected.
    pub age: u64,
}

/// A client that is connected to this server, or whose session a change of the rows or the settings has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownClient {
    pub host: String,
    /// The server's address and port to which it has connected.
    pub address: SocketAddr,
    pub uses_tls: bool,
    /// When its session ended. `None` while it is open.
    pub ended: Option<Timestamp>,
}

/// Why a client is not served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// No row names its address and port.
    Address,
    /// Neither `OVN_IC_DB_LISTEN` nor a row names its address.
    ListenSetting,
    /// The rows require TLS.
    Plaintext,
    /// `OVN_IC_DB_PLAINTEXT=refuse` requires TLS.
    PlaintextSetting,
    /// A cause that only a later version knows.
    #[default]
    #[serde(other)]
    Unknown,
}

/// A database that is served at none of its host's addresses, except perhaps at loopback.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OnlyLoopback {
    /// Whether `OVN_IC_DB_LISTEN` lists the addresses.
    pub is_by_setting: bool,
    /// The target of a row for each address of the host.
    pub targets: Vec<String>,
}
