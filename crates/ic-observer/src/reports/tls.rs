//! What a server reports about TLS at the client port of a database.

use ic_view::view::Timestamp;
use ovsdb_util::renewal;
use serde::{Deserialize, Serialize};

use super::row_listeners::RowListeners;
use super::shut_out::ShutOutReport;
use crate::time::Time;

/// Maximum number of zones' certificates in a report and in the view. Those that are due last are omitted.
pub const MAX_ZONE_CERTIFICATES: usize = 100;

/// The TLS state of one client port.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TlsReport {
    pub port: u16,
    /// Whether the rows make it require TLS.
    pub needs_tls: bool,
    /// The addresses to which the rows limit it, as text, if that leaves none for other hosts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub foreign_addresses: Option<String>,
    /// `None` unless the server listens only where a row says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row_listeners: Option<RowListeners>,
    /// The rows' inactivity probe in milliseconds. `None` if they set none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inactivity_probe: Option<u64>,
    /// Whether an `ovn-ic` is connected to the Unix socket.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_local_zone: bool,
    /// `None` if it serves what the rows ask for, or what the operator has chosen.
    pub mismatch: Option<TlsMismatch>,
    /// Why the keys for the port cannot be used. `None` if they can, or are not needed.
    pub key_error: Option<String>,
    /// Whether it is closed, and no `SSL` row names any keys.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_ssl_row: bool,
    #[serde(skip_serializing_if = "ShutOutReport::is_empty")]
    pub shut_out: ShutOutReport,
    /// The hosts whose `ovn-ic` is connected with TLS, at any port of the database.
    pub tls_hosts: Vec<String>,
    /// The certificates of those sessions, including the ones that followers have handed over.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub zone_certificates: Vec<ZoneCertificate>,
    /// `None` unless handshakes fail because a CA has expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expired_authority: Option<ExpiredAuthority>,
    /// `None` unless a certificate is not valid yet by the server's own clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub future_certificate: Option<FutureCertificate>,
}

/// The certificate with which an `ovn-ic` has opened its session.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct ZoneCertificate {
    /// Its common name, or its subject if it has none.
    pub name: String,
    /// The client's address.
    pub host: String,
    /// The start of its validity. `None` if that is unknown.
    pub begin: Option<Timestamp>,
    pub end: Timestamp,
}

impl ZoneCertificate {
    /// Returns when it becomes a finding.
    pub fn due(&self) -> Timestamp {
        renewal_due(self.begin, self.end)
    }
}

/// Returns when a certificate becomes a finding. One whose beginning is unknown counts as long-lived.
pub(crate) fn renewal_due(begin: Option<Timestamp>, end: Timestamp) -> Timestamp {
    let lifetime = end.since(begin.unwrap_or(0));
    end.minus(renewal::warning_period(lifetime))
}

/// A server's certificate or CA that is not valid yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FutureCertificate {
    pub subject: String,
    pub begin: Timestamp,
}

/// An expired CA that a server's keys depend on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExpiredAuthority {
    pub end: Timestamp,
    /// The file of the trusted CAs.
    pub file: String,
}

/// How a client port differs from what the `SSL` and `Connection` rows ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TlsMismatch {
    /// It accepts only TLS, but has no keys.
    Closed,
    /// It serves TLS because of rows that have since been removed.
    EndsAtRestart,
    /// It refuses plaintext because of rows that have since been removed. Its keys are those of the settings.
    OpensAtRestart,
    /// A row asks for TLS, and the files cannot be loaded.
    KeysUnusable,
    /// The settings and the `SSL` row name different certificates.
    OtherKeys,
    /// `ssl_protocols` is ignored.
    UnknownProtocols,
    /// A difference that only a later version knows.
    #[serde(other)]
    Unknown,
}
