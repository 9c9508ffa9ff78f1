//! The hold: hides a northbound database that was created empty or from older data from zones that used an earlier one.
//!
//! `ovn-ic` deletes every transit switch that the database lacks, together with the zone's own ports on it, and no
//! backup contains those ports. As long as `ovn-ic` receives no rows, it keeps using its cached copy. A client with
//! such a copy is recognizable: it asks for the changes since a transaction that this database never had.
//!
//! [`hold_mark`] is the stored state. The observer decides when the hold ends.

mod after_repair;
mod at_startup;
mod state;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ic_files::hold_mark;
use ic_observer::hold::{FILL_TIME, HoldEnd, HoldReport};
use ic_observer::reports::clients::HeldHost;
use ic_observer::reports::member::KnownTransactions;
use ic_protocol::external_ids::mutation;
use ic_schemas::IcDatabase;
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_engine::Version;
use ovsdb_server::database::Database;
use ovsdb_server::own_transaction;
use ovsdb_server::resume_check::ResumeRequest;
use ovsdb_util::LogRateLimiter;
use parking_lot::Mutex;
use serde_json::json;

pub(crate) use self::after_repair::mark_after_repair;
use self::state::{HoldState, MAX_TRANSACTIONS, short_id};
use crate::clock::timestamp;
use crate::observed_server::ObservedServer;
use crate::zones_file;

const NORTHBOUND: IcDatabase = IcDatabase::Northbound;
/// Pause after a failure to remove the mark.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Makes the next server of a northbound file with this mark serve the zones that resume from one of `transactions`,
/// which start with the oldest. Blocks.
///
/// # Errors
/// If they cannot be stored next to the file.
pub fn store_known_transactions(
    file: &Path,
    mark: &str,
    transactions: &[Uuid],
) -> anyhow::Result<()> {
    let newest = &transactions[transactions.len().saturating_sub(MAX_TRANSACTIONS)..];
    let known = KnownTransactions {
        mark: mark.to_owned(),
        ids: newest.iter().copied().map(short_id).collect(),
        ..KnownTransactions::default()
    };
    zones_file::set_transactions(file, known)
}

/// This node's state of the hold.
pub(crate) struct Hold {
    /// Weak, because the server's service owns the hold.
    server: Weak<ObservedServer>,
    is_enabled: bool,
    state: Mutex<HoldState>,
    /// Whether the mark is being removed.
    is_ending: AtomicBool,
    /// Whether this member may have repaired its file, and has yet to commit a new mark. No zone may resume meanwhile.
    is_awaiting_mark: AtomicBool,
    /// Limits the log lines about the sessions that are closed meanwhile.
    log_limit: LogRateLimiter,
}

impl Hold {
    /// Installs the hold on the northbound server, which must not have accepted clients yet.
    pub(crate) fn install(
        server: &Arc<ObservedServer>,
        is_enabled: bool,
        known: KnownTransactions,
    ) -> Arc<Hold> {
        let hold = Arc::new(Hold {
            server: Arc::downgrade(server),
            is_enabled,
            state: Mutex::new(HoldState::new(known)),
            is_ending: AtomicBool::new(false),
            is_awaiting_mark: AtomicBool::new(false),
            log_limit: LogRateLimiter::with(3, Duration::from_secs(60)),
        });
        if is_enabled {
            let hold = Arc::clone(&hold);
            server
                .service
                .set_resume_check(Box::new(move |request| hold.admits(request)));
        }
        hold
    }

    fn database(&self) -> Option<Arc<Database>> {
        self.server
            .upgrade()?
            .service
            .database(NORTHBOUND.database())
    }

    /// Calls `read` with the state of a marked database. Returns `None` if the database has no mark.
    fn with_state<T>(
        &self,
        database: &Database,
        read: impl FnOnce(&mut HoldState, &Version) -> T,
    ) -> Option<T> {
        let mut state = self.state.lock();
        let version = &database.committed().version;
        let mark = hold_mark::value(version);
        if state.known.mark != mark.unwrap_or_default() {
            *state = HoldState::new(KnownTransactions {
                mark: mark.unwrap_or_default().to_owned(),
                ..KnownTransactions::default()
            });
        }
        mark?;
        database.with_history(|history| state.learn(history, version.id()));
        Some(read(&mut state, version))
    }

    fn admits(&self, request: ResumeRequest<'_>) -> bool {
        let monitors = |table| request.monitor.tables.iter().any(|it| it == table);
        if !monitors("Transit_Switch") {
            return true;
        }
        if self.is_awaiting_mark.load(Ordering::Acquire) {
            if self.log_limit.allow().is_some() {
                tracing::warn!(
                    db = NORTHBOUND.short(),
                    "{}: ovn-ic held back, and its session closed: this member's file was damaged or repaired, and it \
                     needs a quorum to tell whether the zone has seen newer data",
                    request.host
                );
            }
            return false;
        }
        // The guard hides no northbound rows, so clients see the database's real transaction IDs.
        let transaction = short_id(request.since);
        let attempt = HeldHost {
            host: request.host.clone(),
            last: timestamp(),
            transaction: Some(transaction),
            // The OVN release that added this table is also the first that writes nothing while it is held.
            is_silent: monitors("Transit_Router"),
        };
        let is_first = self.with_state(request.database, |state, _| {
            (!state.has_had(transaction)).then(|| state.hold(attempt))
        });
        if is_first.flatten() == Some(true) {
            tracing::warn!(
                db = NORTHBOUND.short(),
                "{}: ovn-ic held back: it has the transit switches of an earlier database, and this one was created \
                 empty or from older data; do not restart it, and see `ovn-ic-db doctor`",
                request.host
            );
        }
        is_first.flatten().is_none()
    }

    /// Returns what the observer needs to know, or `None` if the database has no mark.
    pub(crate) fn report(&self, now: Timestamp) -> Option<HoldReport> {
        let database = self.database()?;
        self.with_state(&database, |state, version| state.report(now, version))
    }

    /// Returns the state to persist across a restart, or `None` if the database has no mark.
    pub(crate) fn known_transactions(&self) -> Option<KnownTransactions> {
        let database = self.database()?;
        self.with_state(&database, |state, _| state.known.clone())
    }

    /// Adds the transaction IDs that another member knows. They may predate this member's join.
    pub(crate) fn learn_from_member(&self, known: &KnownTransactions) {
        if let Some(database) = self.database() {
            self.with_state(&database, |state, _| state.learn_from(known));
        }
    }

    /// Starts removing the mark if this server is the leader, and the observer has ended the hold or it is disabled.
    pub(crate) fn end_if_due(self: &Arc<Self>, end: Option<HoldEnd>) {
        let why = match end {
            _ if !self.is_enabled => "OVN_IC_DB_PROTECT_ZONES is false".to_owned(),
            Some(HoldEnd::NothingAdded) => format!(
                "no transit switch is known to be missing, and none was added for {} s",
                FILL_TIME.as_secs()
            ),
            Some(HoldEnd::NothingMissing) => "no transit switch is known to be missing".to_owned(),
            None => return,
        };
        let name = NORTHBOUND.database();
        if let Some((server, database)) = self.server.upgrade().zip(self.database())
            && hold_mark::value(&database.committed().version).is_some()
            && server.databases.get(name).is_some_and(|it| it.leads())
            && !self.is_ending.swap(true, Ordering::AcqRel)
        {
            tokio::spawn(Arc::clone(self).remove_mark(database, why));
        }
    }

    async fn remove_mark(self: Arc<Self>, database: Arc<Database>, why: String) {
        let text = format!("zones of an earlier database are served from now on: {why}");
        let removal = [(hold_mark::KEY.to_owned(), None)].into();
        let params = json!([NORTHBOUND.database(), mutation(hold_mark::TABLE, &removal),
            {"op": "comment", "comment": text}, {"op": "commit", "durable": true}])
        .to_string();
        let version = database.committed().version.clone();
        let results = own_transaction::execute(&database, &version, params).await;
        drop((database, version));
        match results.and_then(|it| own_transaction::first_error(&it)) {
            Ok(None) => tracing::info!(db = NORTHBOUND.short(), "{text}"),
            // A full disk and a lost quorum have their own findings.
            _ => tokio::time::sleep(RETRY_INTERVAL).await,
        }
        self.is_ending.store(false, Ordering::Release);
    }
}
