//! What a server reports about TLS at the client port of a database.

use serde::{Deserialize, Serialize};

/// The TLS of one client port. Earlier versions report none, which reads as the default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TlsReport {
    pub port: u16,
    /// Whether the rows made it require TLS at startup.
    pub needs_tls: bool,
    /// `None` if it serves what the rows ask for, or what the operator has chosen.
    pub mismatch: Option<TlsMismatch>,
    /// Why the keys of the rows cannot be loaded. `None` if they can, or are not needed.
    pub key_error: Option<String>,
    /// The hosts whose `ovn-ic` is connected without TLS, at any port of the database.
    pub plain_hosts: Vec<String>,
    /// Those whose `ovn-ic` is connected with TLS.
    pub tls_hosts: Vec<String>,
}

/// How a client port differs from what the rows `SSL` and `Connection` ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TlsMismatch {
    /// It takes only TLS, and has no keys.
    Closed,
    /// It should take only TLS, but `ENABLE_SSL` overrides the rows.
    OpenBySetting,
    /// It should take only TLS, but there is no row `SSL`.
    OpenWithoutKeys,
    /// It should take only TLS, by rows that are newer than the process.
    OpenUntilRestart,
    /// The rows name only other ports, all with TLS, so that the next start requires TLS here too.
    ClosesAtRestart,
    /// It has TLS by rows that are gone.
    EndsAtRestart,
    /// A row asks for TLS, and the files cannot be loaded.
    KeysUnusable,
    /// It should take TLS too, but `ENABLE_SSL` is false.
    OffBySetting,
    /// It should take TLS too, by rows that are newer than the process.
    OffUntilRestart,
    /// The settings name other certificates than the row `SSL`.
    OtherKeys,
    /// `ssl_protocols` is ignored.
    UnknownProtocols,
    /// A difference that only a later version knows.
    #[serde(other)]
    Unknown,
}
