//! Reports on a database for people and tools: the method [`METHOD`] on client ports, which `ovsdb-server` does
//! not have. `docs/dev/methods.md` describes it.
//!
//! Times are in milliseconds before the request, sizes in bytes.

pub mod behavior;
mod gather;
mod rate;
mod registry;

use std::collections::BTreeMap;

use ovsdb_net::stream::Stream;
use ovsdb_raft::status::MemberStatus;
use serde::{Deserialize, Serialize};

pub use gather::milliseconds;

pub(crate) use rate::Rate;
pub(crate) use registry::{SessionRegistration, SessionRegistry};

/// The JSON-RPC method. Its parameter is a database's name, its result a [`DatabaseStatus`].
pub const METHOD: &str = "ovn_ic_db.status";
/// The second parameter of [`METHOD`] that adds [`CertificateReport::chain`]. Earlier releases ignore it.
pub const WITH_CHAINS: &str = "chains";
/// Maximum number of listed sessions. Further ones are only counted.
pub const MAX_SESSIONS: usize = 1000;

/// A report on a database of a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseStatus {
    pub name: String,
    pub process: ProcessReport,
    /// Data statistics. `None` before the server has joined its cluster.
    pub contents: Option<ContentsReport>,
    /// Rates of transactions.
    #[serde(default)]
    pub load: Option<LoadReport>,
    /// Last warning or error in the log about the database, if any.
    #[serde(default)]
    pub problem: Option<ProblemReport>,
    /// File of the database. `None` if it has none.
    pub file: Option<FileReport>,
    /// Status of the cluster member. `None` if the database is not clustered.
    pub member: Option<MemberStatus>,
    /// Sessions of other clients, in the order of their start.
    pub sessions: Vec<SessionReport>,
    /// Number of sessions that are not listed.
    pub sessions_left_out: u64,
    /// Maximum memory of one message from a client, in bytes.
    #[serde(default)]
    pub message_limit: Option<u64>,
    /// Why the client port rejects all clients, or `None` if it is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_failure: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessReport {
    /// Name and version, for example `ovn-ic-db 1.0.0`.
    pub program: String,
    pub id: u32,
    /// Time since the start.
    pub uptime: u64,
    /// Resident set size, if the system reports it.
    pub memory: Option<u64>,
}

/// Statistics of the data in a database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentsReport {
    /// Version of the schema, for example `1.4.0`.
    pub schema_version: String,
    /// `cksum` of the schema; empty if it has none.
    pub schema_checksum: String,
    /// Number of rows of each table.
    pub rows: BTreeMap<String, u64>,
    /// Number of transactions with changes. It only grows while the server runs.
    pub commits: u64,
}

/// Rates of a database's transactions on a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadReport {
    /// Transactions of this server's clients, including failed and read-only ones.
    pub transactions: Recent,
    /// Write transactions, cluster-wide.
    pub changes: Recent,
}

/// Number of recent events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recent {
    /// Number in the last ten seconds.
    pub ten_seconds: u64,
    /// Number in the last minute.
    pub minute: u64,
}

/// A line of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProblemReport {
    /// `warning` or `error`.
    pub level: String,
    /// Text of the line. A long text is cut off.
    pub message: String,
    /// Time since the line was written.
    pub age: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileReport {
    pub path: String,
    pub size: u64,
    /// Size of the file after the last compaction.
    pub compact_size: u64,
    /// Time since the last compaction. `None` if there was none since the start of the server.
    pub compacted: Option<u64>,
    /// Reason why the file cannot be written. `None` if it can.
    pub failure: Option<String>,
    /// Whether `failure` has left the data in no file, so that a restart would lose it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_only_in_memory: bool,
    /// Reason why the last compaction has failed. `None` if it has succeeded or there was none.
    #[serde(default)]
    pub compaction_failure: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionReport {
    /// Address of the client: `tcp:127.0.0.1:43210`, `unix#7`.
    pub peer: String,
    /// Time since the start of the session.
    pub connected: u64,
    /// Number of its monitors of this database.
    pub monitors: u64,
    /// Tables that the monitors cover.
    pub tables: Vec<String>,
    /// Bytes waiting to be sent to the client.
    pub backlog: u64,
    /// The address of this server to which the client has connected. `None` for a Unix socket, and if a follower has
    /// handed the client over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_address: Option<std::net::SocketAddr>,
    /// `None` without TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<CertificateReport>,
}

/// The details of a client's certificate that an operator needs when replacing it or its CA.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateReport {
    pub subject: String,
    pub issuer: String,
    /// The last second of its validity, in seconds since 1970.
    pub not_after: i64,
    /// The first second of its validity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<i64>,
    /// All certificates that the client has sent, in base64. Only the member that it has connected to knows them, and
    /// reports them only on request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub chain: Vec<String>,
}

impl CertificateReport {
    pub(crate) fn of(stream: &Stream) -> Option<CertificateReport> {
        stream.peer_certificate().map(|it| CertificateReport {
            subject: it.subject,
            issuer: it.issuer,
            not_after: it.not_after,
            not_before: Some(it.not_before),
            chain: stream.peer_chain(),
        })
    }

    /// Drops the chain, which is too long for the messages that members exchange all the time.
    pub(crate) fn without_chain(self) -> CertificateReport {
        let chain = Vec::new();
        CertificateReport { chain, ..self }
    }
}

/// Information for a report that only the process has, not the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProcessContext {
    pub process: ProcessReport,
    /// Last warning or error about the database.
    pub problem: Option<ProblemReport>,
    pub file: Option<FileReport>,
    pub member: Option<MemberStatus>,
    /// See [`DatabaseStatus::port_failure`].
    pub port_failure: Option<String>,
}

/// Function that returns the context of the database with a name. It must not block, except for a lock.
pub type ContextProvider = Box<dyn Fn(&str) -> ProcessContext + Send + Sync>;
