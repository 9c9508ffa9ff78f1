//! The hold: hides the northbound database from zones that may have transit switches that it has lost.
//!
//! `ovn-ic` deletes every transit switch that the database lacks, together with the zone's own ports on it, and no
//! backup contains those ports. As long as `ovn-ic` receives no rows, it deletes nothing.
//!
//! [`ic_files::hold_mark`] is the stored state, and [`ic_observer::hold::phase`] names the states. The observer supplies
//! the evidence. This file connects them to the server; the decisions are in `state`.

mod after_repair;
mod at_startup;
pub mod keeping;
mod known;
mod mark_changes;
mod members;
mod sessions;
#[cfg(test)]
mod simulation;
mod state;
mod switches;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ic_observer::hold::HoldReport;
use ic_observer::hold::admission::Reason;
use ic_observer::observer::Observer;
use ic_observer::remembered::SavedState;
use ic_observer::reports::member::KnownTransactions;
use ic_schemas::IcDatabase;
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_engine::Version;
use ovsdb_server::database::Database;
use ovsdb_server::resume_check::{Admission, Library, ResumeRequest};
use ovsdb_util::LogRateLimiter;
use parking_lot::Mutex;

pub(crate) use self::after_repair::mark_after_repair;
pub(crate) use self::members::take_shared_ids;
use self::state::{Attempt, Committed, HoldState};
pub use self::switches::switch_names;
use crate::clock::timestamp;
use crate::observed_server::ObservedServer;
use crate::zones_file::{self, ZonesFile};

const NORTHBOUND: IcDatabase = IcDatabase::Northbound;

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
    let saved = file.parent().and_then(|it| ZonesFile::new(it).read());
    let former = saved.and_then(|it| it.transactions).unwrap_or_default();
    let mut known = KnownTransactions {
        mark: mark.to_owned(),
        unknown: former.unknown,
        deleted_switches: former.deleted_switches,
        is_new: true,
        ..KnownTransactions::default()
    };
    known::learn(&mut known, transactions.iter().copied());
    zones_file::set_transactions(file, known)
}

/// This node's state of the hold.
pub(crate) struct Hold {
    /// Weak, because the server's service owns the hold.
    server: Weak<ObservedServer>,
    is_enabled: bool,
    state: Mutex<HoldState>,
    /// The database that the state has last seen. It is locked after the state.
    loaded: Mutex<Weak<Database>>,
    /// Limits the log lines about the zones that are held for a short time.
    log_limit: LogRateLimiter,
    controller_log_limit: LogRateLimiter,
}

impl Hold {
    /// Installs the hold on the northbound server, which must not have accepted clients yet.
    pub(crate) fn install(
        server: &Arc<ObservedServer>,
        is_enabled: bool,
        saved: Option<&SavedState>,
    ) -> Arc<Hold> {
        let known = saved.and_then(|it| it.transactions.clone());
        let hold = Arc::new(Hold {
            server: Arc::downgrade(server),
            is_enabled,
            loaded: Mutex::default(),
            state: Mutex::new(HoldState::new(timestamp(), known.unwrap_or_default())),
            log_limit: LogRateLimiter::with(3, Duration::from_secs(60)),
            controller_log_limit: LogRateLimiter::with(1, Duration::from_secs(60)),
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

    fn is_leader(&self) -> bool {
        let server = self.server.upgrade();
        let handle = server.and_then(|it| it.databases.get(NORTHBOUND.database()));
        handle.is_some_and(|it| it.leads())
    }

    /// Brings the state up to date with the committed version, and calls `read` with both.
    fn with_state<T>(
        &self,
        database: &Arc<Database>,
        read: impl FnOnce(&mut HoldState, &Version) -> T,
    ) -> T {
        let is_leader = self.is_leader();
        let mut state = self.state.lock();
        let former = std::mem::replace(&mut *self.loaded.lock(), Arc::downgrade(database));
        let is_newly_loaded = former.as_ptr() != Arc::as_ptr(database);
        let version = &database.committed().version;
        let new_ids = database.take_transaction_ids();
        let is_standalone = !database.is_replicated();
        database.with_history(|history| {
            state.catch_up(
                timestamp(),
                Committed {
                    version,
                    history,
                    new_ids,
                    is_standalone,
                    is_leader,
                    is_newly_loaded,
                },
            );
        });
        read(&mut state, version)
    }

    fn admits(self: &Arc<Self>, request: ResumeRequest<'_>) -> Admission {
        if request.library == Library::Libovsdb {
            return self.admits_libovsdb(&request);
        }
        let monitors = |table| request.tables.iter().any(|it| it == table);
        if !monitors("Transit_Switch") {
            return Admission::Served(None);
        }
        let attempt = Attempt {
            host: &request.host,
            // The guard hides no northbound rows, so clients see the database's real transaction IDs.
            since: request.since,
            is_daemon: request.is_daemon,
            // The OVN release that added this table is also the first that writes nothing while it is held.
            is_opaque: monitors("Transit_Router"),
        };
        let verdict = self.with_state(request.database, |state, _| {
            let verdict = state.admit(timestamp(), &attempt);
            self.mark_if_due(state);
            verdict
        });
        if let Some(reason) = verdict.reason.filter(|_| request.is_daemon) {
            self.log(attempt.host, reason, verdict.is_first);
        }
        verdict.admission
    }

    /// Only the controller of Kube-OVN v1.17 monitors nothing but the switches. Other clients, such as Incus, are needed
    /// for the repair.
    fn admits_libovsdb(&self, request: &ResumeRequest<'_>) -> Admission {
        let host = &request.host;
        let admit = |state: &mut HoldState, _: &Version| state.admit_controller(timestamp(), host);
        if request.tables != ["Transit_Switch"] || self.with_state(request.database, admit) {
            return Admission::Served(None);
        }
        if self.controller_log_limit.allow().is_some() {
            tracing::info!(
                db = NORTHBOUND.short(),
                "{host}: Kube-OVN's controller waits for the transit switches until this database is known to have \
                 those of its zone"
            );
        }
        Admission::Waiting
    }

    fn log(&self, host: &str, reason: Reason, is_first: bool) {
        let db = NORTHBOUND.short();
        match reason {
            Reason::OtherData if is_first => tracing::warn!(
                db,
                "{host}: ovn-ic held back: it has the transit switches of an earlier database, and this one was \
                 created empty or from older data; see `ovn-ic-db doctor`"
            ),
            Reason::Loss if is_first => tracing::warn!(
                db,
                "{host}: ovn-ic held back: its zone may have a transit switch that this database has lost; see \
                 `ovn-ic-db doctor`"
            ),
            Reason::Founding if is_first => tracing::warn!(
                db,
                "{host}: ovn-ic held back: this cluster was created empty, and its members have never been a majority \
                 of NODE_IPS; see `ovn-ic-db doctor`"
            ),
            Reason::Repair if self.log_limit.allow().is_some() => tracing::warn!(
                db,
                "{host}: ovn-ic held back, and its session closed: this member's file was damaged or repaired, and it \
                 needs a quorum to tell whether the zone has seen newer data"
            ),
            Reason::FirstContact if self.log_limit.allow().is_some() => tracing::info!(
                db,
                "{host}: ovn-ic waits a few seconds, in which running zones show whether this database lacks a \
                 transit switch"
            ),
            _ => {}
        }
    }

    /// Returns what the observer needs to know, or `None` if the database is not loaded or the hold has nothing to do.
    pub(crate) fn report(&self, now: Timestamp) -> Option<HoldReport> {
        let database = self.database()?;
        let report = self.with_state(&database, |state, version| {
            database.with_history(|history| state.report(now, version, history))
        });
        (self.is_enabled || report.is_marked()).then_some(report)
    }

    /// Takes what the observer has found in its last tick. `has_all_rows` tells whether it had both databases.
    pub(crate) fn learn_from_observer(&self, observer: &Observer, has_all_rows: bool) {
        self.state
            .lock()
            .learn_from_observer(observer, has_all_rows);
    }

    /// Returns whether the state has a change that a restart must not lose.
    pub(crate) fn has_news(&self) -> bool {
        self.state.lock().has_news()
    }

    /// Returns the state to persist across a restart, or `None` if the database is not served.
    pub(crate) fn state_to_save(&self) -> Option<KnownTransactions> {
        let database = self.database()?;
        Some(self.with_state(&database, HoldState::state_to_save))
    }

    /// Returns the state for the other members, or `None` if the database is not loaded or the hold is turned off.
    pub(crate) fn state_to_share(&self) -> Option<KnownTransactions> {
        let database = self.database().filter(|_| self.is_enabled)?;
        Some(self.with_state(&database, |state, _| state.state_to_share(timestamp())))
    }

    /// Sets the hosts of the other members.
    pub(crate) fn set_members(&self, hosts: BTreeSet<String>) {
        self.state.lock().set_members(timestamp(), hosts);
    }

    /// Adds what another member knows, or `None` if it shares nothing. Its transaction IDs may predate this member's join.
    pub(crate) fn learn_from_member(&self, host: &str, other: Option<KnownTransactions>) {
        if let Some(database) = self.database() {
            self.with_state(&database, |state, _| {
                state.learn_from_member(timestamp(), host, other);
            });
        }
    }
}
