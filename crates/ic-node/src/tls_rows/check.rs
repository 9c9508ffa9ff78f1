//! Periodically compares the TLS rows and their key files with what the client port serves, for the member's report.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ic_observer::reports::clients::Side;
use ic_observer::reports::shut_out::KnownClient;
use ic_observer::reports::tls::{
    ExpiredAuthority, FutureCertificate, MAX_ZONE_CERTIFICATES, TlsMismatch, TlsReport,
    ZoneCertificate,
};
use ic_schemas::IcDatabase;
use ic_settings::tls_rows::TlsConfig;
use ic_view::view::Timestamp;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_net::peer::LOCAL_SOCKET;
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remotes::RowHosts;
use ovsdb_server::service::{ClientSession, Service};
use ovsdb_util::panics::catch_blocking;
use ovsdb_util::ticks;
use parking_lot::Mutex;

use super::decision::RowFacts;
use super::known_clients::KnownClients;
use super::mismatch::{self, PortFacts, RowKeys};
use super::shut_out;
use crate::row_listeners;
use crate::view::sessions::is_ovn_ic;

/// Pause between two comparisons.
const INTERVAL: Duration = Duration::from_secs(2);
/// Maximum length of each of a report's two host lists, TLS and plaintext. Further hosts are omitted.
const MAX_HOSTS: usize = 1_024;
/// Number of characters at which the name of a certificate is cut.
const MAX_NAME: usize = 128;

/// The comparison for one database.
pub struct TlsCheck {
    database: IcDatabase,
    /// The last result, without the hosts.
    last: Mutex<TlsReport>,
    clients: Mutex<KnownClients>,
}

impl TlsCheck {
    /// Starts a task that ends with the server.
    pub(crate) fn start(database: IcDatabase, context: &Arc<ServerContext>) -> Arc<TlsCheck> {
        let check = Arc::new(TlsCheck {
            database,
            last: Mutex::default(),
            clients: Mutex::default(),
        });
        tokio::spawn(Arc::clone(&check).run(Arc::downgrade(context)));
        check
    }

    async fn run(self: Arc<Self>, context: Weak<ServerContext>) {
        while let Some(context) = context.upgrade() {
            let check = Arc::clone(&self);
            let report = catch_blocking(move || TlsReport {
                expired_authority: expired_authority(&context),
                future_certificate: future_certificate(&context),
                ..check.compare(&context).unwrap_or_default()
            })
            .await;
            *self.last.lock() = report.unwrap_or_default();
            ticks::pause(INTERVAL).await;
        }
    }

    /// Returns `None` if the server has no data or no port yet. Blocks.
    fn compare(&self, context: &ServerContext) -> Option<TlsReport> {
        let remotes = context.remote_reconciler.remotes();
        let (port, in_use) = (remotes.served_port()?, remotes.keys().current());
        let database = context.service.database(self.database.database())?;
        let rows = TlsConfig::read(self.database, database.committed().version.clone());
        let facts = RowFacts::new(port, &rows, in_use.is_some());
        let (plan, by_rows) = (port.plan(), facts.by_rows);
        // Read the files again, as a restart would: the loaded keys keep working even if their files are gone.
        let is_used = facts.plan.rows.has_tls();
        let loaded = is_used.then(|| rows.load_keys_for_start(&facts.plan));
        let keys = match (&loaded, &in_use) {
            _ if !rows.has_ssl_row => RowKeys::Missing,
            (Some(Err(_)), _) => RowKeys::Unusable,
            (Some(Ok(named)), Some(used))
                if !named.current().has_same_certificates(&used.current()) =>
            {
                RowKeys::Other
            }
            _ => RowKeys::Usable,
        };
        let key_error = if plan.has_own_keys {
            super::own_key_error(remotes.keys())
        } else {
            loaded.and_then(Result::err)
        };
        let mismatch = mismatch::find(&PortFacts {
            rows: facts,
            keys,
            has_unknown_protocols: rows.parameters().has_unknown_protocols,
        });
        // A member keeps its own address, and the rows may name those of the others.
        let is_standalone = port.member_host().is_none();
        let foreign = RowHosts::of(&plan).filter(|it| is_standalone && it.are_foreign());
        let is_closed = port.key_failure().is_some();
        let mut clients = self.clients.lock();
        clients.forget_served(|it| plan.exclusion(it.address, it.uses_tls).is_none());
        let shut_out = shut_out::report(&context.service, port, &rows, &clients, is_closed);
        drop(clients);
        Some(TlsReport {
            shut_out,
            inactivity_probe: rows.inactivity_probe(),
            lacks_ssl_row: is_closed && !rows.has_ssl_row,
            port: port.port(),
            needs_tls: by_rows == Some(Plaintext::Refuse),
            foreign_addresses: foreign.map(|it| it.to_string()),
            mismatch: is_closed.then_some(TlsMismatch::Closed).or(mismatch),
            key_error,
            row_listeners: remotes.row_sockets().map(|sockets| {
                row_listeners::of_server(&rows, port.port(), plan.has_own_keys, sockets)
            }),
            ..TlsReport::default()
        })
    }

    /// Notes where the clients of these sessions have connected. They must be all that are open.
    pub(crate) fn note_sessions(&self, now: Timestamp, sessions: &[ClientSession]) {
        // Other clients count too, as a follower cannot tell whose session it hands over. They may not all fit.
        let (zones, others): (Vec<_>, Vec<_>) = sessions
            .iter()
            .partition(|it| is_ovn_ic(self.database, &it.behavior));
        let open = zones.into_iter().chain(others).filter_map(|it| {
            Some(KnownClient {
                address: it.behavior.server_address?,
                host: it.host.clone(),
                uses_tls: it.uses_tls,
                ended: None,
            })
        });
        self.clients.lock().set_open(now, open);
    }

    /// Returns the clients that the next run should know.
    pub(crate) fn clients_to_save(&self) -> Vec<(Side, KnownClient)> {
        let (side, clients) = (row_listeners::side_of(self.database), self.clients.lock());
        clients.iter().map(|it| (side, it.clone())).collect()
    }

    /// Takes this database's clients from those that the last run has saved.
    pub(crate) fn restore_clients(&self, saved: &[(Side, KnownClient)]) {
        let (own, mut clients) = (row_listeners::side_of(self.database), self.clients.lock());
        for (_, client) in saved.iter().filter(|(side, _)| *side == own) {
            clients.add(client.clone());
        }
    }

    /// Returns the last result, with the hosts and certificates of the open `ovn-ic` sessions.
    pub(crate) fn report(&self, service: &Service) -> TlsReport {
        let mut sessions = service.open_sessions();
        sessions.retain(|it| is_ovn_ic(self.database, &it.behavior));
        let has_local_zone = sessions.iter().any(|it| it.host == LOCAL_SOCKET);
        sessions.retain(|it| it.host != LOCAL_SOCKET);
        let with_tls = sessions.iter().filter(|it| it.uses_tls);
        let tls_hosts: BTreeSet<_> = with_tls.map(|it| &it.host).collect();
        let distinct: BTreeSet<_> = sessions.iter().filter_map(zone_certificate).collect();
        let mut zone_certificates = Vec::from_iter(distinct);
        zone_certificates.sort_by_key(ZoneCertificate::due);
        zone_certificates.truncate(MAX_ZONE_CERTIFICATES);
        TlsReport {
            has_local_zone,
            zone_certificates,
            tls_hosts: tls_hosts.into_iter().take(MAX_HOSTS).cloned().collect(),
            ..self.last.lock().clone()
        }
    }
}

fn zone_certificate(session: &ClientSession) -> Option<ZoneCertificate> {
    let report = session.behavior.certificate_report.as_ref()?;
    let name = session.behavior.certificate.as_ref();
    let name = name.unwrap_or(&report.subject);
    Some(ZoneCertificate {
        name: name.chars().take(MAX_NAME).collect(),
        host: session.host.clone(),
        begin: report.not_before.map(timestamp),
        end: timestamp(report.not_after),
    })
}

/// Converts seconds since 1970.
fn timestamp(seconds: i64) -> Timestamp {
    u64::try_from(seconds).unwrap_or(0).saturating_mul(1000)
}

/// Returns the expired CA of the keys in use, or `None` if they have none.
fn expired_authority(context: &ServerContext) -> Option<ExpiredAuthority> {
    let tls = context.remote_reconciler.remotes().keys().current()?;
    let end = timestamp(tls.end_of_expired_authority()?);
    let file = &tls.files().authorities;
    Some(ExpiredAuthority {
        end,
        file: ovsdb_util::text::path(std::path::absolute(file).as_deref().unwrap_or(file)),
    })
}

/// Returns a certificate in use that is not valid yet, or `None` if there is none.
fn future_certificate(context: &ServerContext) -> Option<FutureCertificate> {
    let tls = context.remote_reconciler.remotes().keys().current()?;
    let (subject, begin) = tls.future_certificate()?;
    let begin = timestamp(begin);
    Some(FutureCertificate { subject, begin })
}
