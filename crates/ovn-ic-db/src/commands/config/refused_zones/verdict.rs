//! Decides whether the client port of the next start would admit a session again.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use ovsdb_net::interfaces;
use ovsdb_net::tls::{CertificateRejection, KeySet};
use ovsdb_server::remotes::plan::{Exclusion, Listen, PlainClients, PortPlan};
use ovsdb_server::report::SessionReport;
use ovsdb_util::text;

use super::Starts;
use super::sessions::Client;
use crate::preflight::files::ExistingFile;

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

impl Refusal {
    fn of(exclusion: Exclusion, address: SocketAddr) -> Refusal {
        match exclusion {
            Exclusion::NoListener => Refusal::NoListener(address),
            Exclusion::Address => Refusal::AddressOutsideRows(address),
            Exclusion::Plaintext | Exclusion::PlaintextSetting => Refusal::Plaintext,
            Exclusion::TlsSocket => Refusal::TlsSocket(address),
            Exclusion::NoTls => Refusal::NoKeys,
        }
    }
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
                "which is connected without TLS to {address}, where only a pssl: row would listen; a ptcp: row \
                 in its place keeps it, as does OVN_IC_DB_PLAINTEXT=allow with OVN_IC_DB_LISTEN=rows"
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
    plan: PortPlan,
    /// The same plan with only those sockets that this machine can open.
    local_plan: PortPlan,
    /// The plan of the running server, or `None` if it has not told its settings.
    running: Option<PortPlan>,
    keys: Option<Arc<KeySet>>,
    authorities: String,
}

impl NextPort {
    /// Returns `None` if the rows are unknown.
    pub fn new(
        starts: &Starts<'_>,
        file: &ExistingFile,
        keys: Option<Arc<KeySet>>,
    ) -> Option<NextPort> {
        let plan = file.plan(starts.next)?;
        Some(NextPort {
            local_plan: plan
                .clone()
                .after_start(|ip| interfaces::has_host(&ip.into())),
            plan,
            running: starts.running.and_then(|settings| file.plan(settings)),
            keys,
            authorities: match &starts.next.tls {
                Some(tls) => format!("{} (OVN_IC_DB_CA_CERT)", text::path(&tls.files.authorities)),
                None => "the file in ca_cert of the row SSL".to_owned(),
            },
        })
    }

    /// Returns whether it would serve no client at all, for lack of keys.
    pub fn is_closed(&self) -> bool {
        self.keys.is_none() && self.plan.plain_clients() == PlainClients::Nowhere
    }

    /// Returns whether it has no TLS, and the settings change nothing about it.
    pub fn stays_plaintext(&self) -> bool {
        self.keys.is_none()
            && self.plan.plain_clients() == PlainClients::Everywhere
            && self.running.as_ref().is_none_or(|plan| *plan == self.plan)
    }

    /// Returns the reasons for which a client could not connect again.
    pub fn refusals(&self, client: &Client) -> Vec<Refusal> {
        let (session, mut found) = (&client.session, Vec::new());
        let uses_tls = session.peer.starts_with("ssl:");
        if uses_tls {
            found.extend(self.certificate_refusal(session));
        }
        // A port that the system has chosen, for example, is in no plan.
        let is_explained = |address| {
            self.running
                .as_ref()
                .is_some_and(|plan| plan.serves(address))
        };
        match session.server_address {
            Some(address) if client.is_local && is_explained(address) => {
                // The setting for plaintext would hide that the address is lost too.
                let is_lost = !self.local_plan.serves(address);
                for protocol in [uses_tls, uses_tls || is_lost] {
                    let exclusion = self.local_plan.exclusion(address, protocol);
                    found.extend(exclusion.map(|it| Refusal::of(it, address)));
                }
            }
            address => found.extend(self.protocol_refusal(address, uses_tls)),
        }
        found
    }

    /// Judges only the protocol of a client, as its member would with these settings and an address of its own.
    fn protocol_refusal(&self, address: Option<SocketAddr>, uses_tls: bool) -> Option<Refusal> {
        let mut plan = self.plan.clone();
        if let Some(mut address) = address {
            if plan.rows.at_port(address.port()).next().is_none() {
                address.set_port(plan.port);
            }
            plan.member_addresses = vec![address.ip()];
            if plan.listen == Listen::List {
                plan.addresses.push(address.ip().to_canonical());
            }
            if plan.serves(address) {
                return Some(Refusal::of(plan.exclusion(address, uses_tls)?, address));
            }
        }
        if uses_tls || plan.plain_clients() == PlainClients::Everywhere {
            None
        } else if plan.plaintext.is_some() || !plan.rows.has_uncontested_plain_row() {
            Some(Refusal::Plaintext)
        } else {
            // With the same setting, the running server admits no client against these rows.
            let is_changed = self.running.as_ref()?.plaintext != plan.plaintext;
            is_changed.then_some(Refusal::PlaintextOutsideRows)
        }
    }

    fn certificate_refusal(&self, session: &SessionReport) -> Option<Refusal> {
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
}
