//! Decides whether the client port of the next start would admit a session again.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use ic_schemas::IcDatabase;
use ic_settings::tls_rows::TlsConfig;
use ic_settings::tls_rows::demand::PlainClients;
use ovsdb_net::address::Host;
use ovsdb_net::peer::client_host;
use ovsdb_net::tls::{CertificateRejection, KeySet};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remote::NetworkTarget;
use ovsdb_server::report::SessionReport;
use ovsdb_util::text;

use super::Starts;

/// Why a client would be refused. It is displayed with the way to keep the client.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    Plaintext,
    /// A `ptcp:` row may still admit it, as the address at which it connects is unknown.
    PlaintextOutsideRows,
    /// Nothing would listen at the address to which it is connected.
    NoListener(SocketAddr),
    AddressOutsideRows(SocketAddr),
    /// It uses plaintext at an address where a `pssl:` row would have a socket of its own.
    TlsSocket(SocketAddr),
    NoKeys,
    Issuer {
        issuer: String,
        /// Where the trusted CAs are configured.
        authorities: String,
        /// Whether only the name of the issuer was compared, as its member does not report certificates.
        is_by_name: bool,
    },
    Certificate(String),
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const ALLOW: &str = "OVN_IC_DB_PLAINTEXT=allow keeps it";
        match self {
            Refusal::Plaintext => write!(out, "which is connected without TLS; {ALLOW}"),
            Refusal::PlaintextOutsideRows => write!(
                out,
                "which is connected without TLS, unless it uses the address of a ptcp: row; {ALLOW}"
            ),
            Refusal::NoListener(address) => write!(
                out,
                "which is connected to {address}, where nothing would listen; a Connection row for that address and \
                 port keeps it, as do the running OVN_IC_DB_LISTEN and ports"
            ),
            Refusal::AddressOutsideRows(address) => write!(
                out,
                "which is connected to {address}, an address that the Connection rows leave out; a row for that \
                 address keeps it"
            ),
            Refusal::TlsSocket(address) => write!(
                out,
                "which is connected without TLS to {address}, where only a pssl: row would listen; the running \
                 OVN_IC_DB_LISTEN and OVN_IC_DB_PLAINTEXT keep it"
            ),
            Refusal::NoKeys => {
                out.write_str("which is connected with TLS; ENABLE_SSL=true with the keys keeps it")
            }
            Refusal::Issuer {
                issuer,
                authorities,
                is_by_name,
            } => {
                let exception = if *is_by_name {
                    ", unless that is an intermediate CA of a trusted one"
                } else {
                    ""
                };
                write!(
                    out,
                    "whose certificate is from a CA that is not trusted, \"{issuer}\"{exception}; adding that CA to \
                     {authorities} keeps it"
                )
            }
            Refusal::Certificate(why) => write!(out, "as {why}; it needs another certificate"),
        }
    }
}

/// What the client port of one database admits after the next start.
pub struct NextPort {
    plain_clients: PlainClients,
    /// The addresses of the `ptcp:` rows that have an effect, at any port.
    plain_rows: Vec<Host>,
    /// Whether the running server has the same settings for plaintext. It admits no client against those rows.
    is_unchanged: bool,
    keys: Option<Arc<KeySet>>,
    authorities: String,
}

impl NextPort {
    pub fn new(
        starts: &Starts<'_>,
        database: IcDatabase,
        rows: &TlsConfig,
        keys: Option<Arc<KeySet>>,
    ) -> NextPort {
        let authority = starts.next.row_authority;
        let targets = rows.targets().filter_map(NetworkTarget::parse);
        let plain =
            targets.filter(|it| !it.is_tls && authority.plaintext != Some(Plaintext::Refuse));
        NextPort {
            plain_clients: rows.plain_clients(authority, starts.next.port(database)),
            plain_rows: plain.filter_map(|it| it.host).collect(),
            is_unchanged: starts
                .running
                .is_none_or(|it| it.row_authority == authority),
            keys,
            authorities: match &starts.next.tls {
                Some(tls) => format!("{} (OVN_IC_DB_CA_CERT)", text::path(&tls.files.authorities)),
                None => "the file in ca_cert of the row SSL".to_owned(),
            },
        }
    }

    /// Returns whether it would serve no client at all, for lack of keys.
    pub fn is_closed(&self) -> bool {
        self.keys.is_none() && self.plain_clients == PlainClients::Nowhere
    }

    pub fn is_plaintext_only(&self) -> bool {
        self.keys.is_none() && self.plain_clients == PlainClients::Everywhere
    }

    /// Returns why the client of a session could not connect again, or `None` if it could.
    pub fn refusal(&self, session: &SessionReport) -> Option<Refusal> {
        if !session.peer.starts_with("ssl:") {
            return self.plaintext_refusal(&client_host(&session.peer));
        }
        let Some(keys) = &self.keys else {
            return Some(Refusal::NoKeys);
        };
        let certificate = session.certificate.as_ref()?;
        let untrusted = |is_by_name| Refusal::Issuer {
            issuer: certificate.issuer.clone(),
            authorities: self.authorities.clone(),
            is_by_name,
        };
        match keys.check_client(&certificate.chain) {
            None => (!keys.knows_issuer(&certificate.issuer)).then(|| untrusted(true)),
            Some(Ok(())) => None,
            Some(Err(
                CertificateRejection::UntrustedAuthority { .. }
                | CertificateRejection::BadSignature { .. },
            )) => Some(untrusted(false)),
            Some(Err(other)) => Some(Refusal::Certificate(other.to_string())),
        }
    }

    fn plaintext_refusal(&self, client: &str) -> Option<Refusal> {
        if self.plain_clients == PlainClients::Everywhere {
            return None;
        }
        let is_loopback = |host: &Host| host.ip().is_some_and(|it| it.is_loopback());
        let is_local = Host::parse(client).is_some_and(|it| is_loopback(&it));
        if self
            .plain_rows
            .iter()
            .any(|it| is_local || !is_loopback(it))
        {
            (!self.is_unchanged).then_some(Refusal::PlaintextOutsideRows)
        } else {
            Some(Refusal::Plaintext)
        }
    }
}
