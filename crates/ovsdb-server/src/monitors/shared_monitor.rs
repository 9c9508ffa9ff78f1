//! A monitor that any number of sessions share, and its recent updates.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::{Changes, Monitor, PastCommit, Version};
use ovsdb_util::blocking::{self, block_if_many_rows};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::update_cache::{Update, UpdateCache};
use super::{Sight, Viewer};
use crate::database::{Committed, Database};
use crate::memory::{Account, Limit, SharedBuffer, metered};

/// Number of subscribers from which on updates are also merged into blocks. That encodes each row a second time, which
/// costs little compared with sending it to so many.
const MANY_SUBSCRIBERS: usize = 8;
/// Size of the cache during a burst as a multiple of the size of the monitored tables. As JSON, rows take up to twice
/// their size, and each is cached twice. More updates than that would take longer to send than all rows.
const BURST_FACTOR: usize = 4;

#[derive(Debug)]
struct State {
    /// Commit up to which updates were encoded.
    last: Arc<Committed>,
    recent: UpdateCache,
    /// Whether there are updates of which subscribers have not been notified yet.
    has_new_updates: bool,
}

/// The initial data of a monitor at a commit.
type Initial = Option<(Arc<Committed>, SharedBuffer)>;

/// A monitor that several sessions share.
#[derive(Debug)]
pub(crate) struct SharedMonitor {
    monitor: Arc<Monitor>,
    /// Schema that the monitor was parsed with. It is not valid for versions with another schema.
    schema: Arc<Schema>,
    /// Account for the updates and the initial data.
    account: Arc<Account>,
    state: Mutex<State>,
    /// Whether the holder of `state` is encoding updates, which can take long.
    is_encoding: AtomicBool,
    encoded: Notify,
    has_many_subscribers: AtomicBool,
    /// Cached initial data, which sessions that subscribe at the same time share.
    initial: tokio::sync::Mutex<Initial>,
}

/// Marks a monitor as encoding updates until it is dropped.
struct Encoding<'a>(&'a SharedMonitor);

impl Encoding<'_> {
    fn begin(shared: &SharedMonitor) -> Encoding<'_> {
        shared.is_encoding.store(true, Ordering::SeqCst);
        Encoding(shared)
    }
}

impl Drop for Encoding<'_> {
    fn drop(&mut self) {
        self.0.is_encoding.store(false, Ordering::SeqCst);
        self.0.encoded.notify_waiters();
    }
}

impl SharedMonitor {
    pub(crate) fn new(
        monitor: Arc<Monitor>,
        schema: Arc<Schema>,
        now: Arc<Committed>,
        account: Arc<Account>,
    ) -> SharedMonitor {
        let sequence = now.version.sequence();
        SharedMonitor {
            monitor,
            schema,
            account,
            state: Mutex::new(State {
                last: now,
                recent: UpdateCache::after(sequence),
                has_new_updates: false,
            }),
            is_encoding: AtomicBool::new(false),
            encoded: Notify::new(),
            has_many_subscribers: AtomicBool::new(false),
            initial: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn monitor(&self) -> &Arc<Monitor> {
        &self.monitor
    }

    pub(super) fn set_subscriber_count(&self, count: usize) {
        self.has_many_subscribers
            .store(count >= MANY_SUBSCRIBERS, Ordering::Relaxed);
    }

    /// Returns whether the monitor was parsed with this schema.
    pub(crate) fn fits(&self, schema: &Arc<Schema>) -> bool {
        Arc::ptr_eq(&self.schema, schema)
    }

    /// Returns whether [`catch_up`](Self::catch_up) would now have to wait while another task encodes updates.
    pub(crate) fn is_encoding(&self) -> bool {
        self.is_encoding.load(Ordering::SeqCst)
    }

    /// Waits without a thread until the updates that are being encoded are done. It does not wait for later ones, which
    /// may follow without a pause.
    pub(crate) async fn wait_for_encoding(&self) {
        let encoded = self.encoded.notified();
        if self.is_encoding() {
            encoded.await;
        }
    }

    /// Encodes the updates up to `now`. Returns whether subscribers must be notified of any.
    pub(crate) fn advance(&self, database: &Database, now: &Arc<Committed>) -> bool {
        let mut state = blocking::lock(&self.state);
        self.advance_to(&mut state, database, now);
        std::mem::take(&mut state.has_new_updates)
    }

    fn advance_to(&self, state: &mut State, database: &Database, now: &Arc<Committed>) {
        let (old, new) = (&state.last.version, &now.version);
        // After a conversion there are no updates: the sessions detect the conversion themselves.
        if old.sequence() >= new.sequence() || !self.fits(new.schema()) {
            return;
        }
        // Versions share the tables that no commit between them has changed.
        let is_unchanged = |table| std::ptr::eq(old.table(table), new.table(table));
        if self.monitor.tables().all(is_unchanged) {
            state.last = now.clone();
            return;
        }
        let _encoding = Encoding::begin(self);
        let commits = database.with_history(|history| {
            let commits = history.after_sequence(old.sequence())?;
            Some(commits.cloned().collect::<Vec<_>>())
        });
        match commits {
            Some(commits) => {
                let until = new.sequence();
                for commit in commits.iter().take_while(|past| past.sequence <= until) {
                    self.push(state, commit.sequence - 1, commit, new);
                }
            }
            None => {
                let from = old.sequence();
                let merged = PastCommit {
                    sequence: new.sequence(),
                    id: new.id(),
                    changes: self.changes(old, new).into(),
                    session: None,
                };
                self.push(state, from, &merged, new);
            }
        }
        state.last = now.clone();
    }

    fn row_count(&self, version: &Version) -> usize {
        let tables = self.monitor.tables();
        tables.map(|table| version.table(table).len()).sum()
    }

    fn changes(&self, old: &Version, new: &Version) -> Changes {
        let rows = self.row_count(old).max(self.row_count(new));
        block_if_many_rows(rows, || old.changes_in(self.monitor.tables(), new))
    }

    /// Encodes an update for all subscribers. Returns `None` if the changes do not concern the monitor.
    fn encode(&self, changes: &Changes) -> Result<Option<Vec<u8>>, Error> {
        let encode = || {
            metered(&self.account, |meter| {
                self.monitor.update_within(changes, meter)
            })
        };
        block_if_many_rows(changes.row_count(), encode)
    }

    fn encode_block(&self, run: &[Arc<Changes>]) -> Option<SharedBuffer> {
        let merged: Changes = Changes::merge(self.schema.clone(), run.iter().map(Arc::as_ref));
        let updates: Vec<u8> = self.encode(&merged).ok()?.unwrap_or_default();
        Some(SharedBuffer::new(updates, &self.account))
    }

    /// Caches the update for the changes from version `from` to `commit`. `newest` is the last committed version.
    fn push(&self, state: &mut State, from: u64, commit: &PastCommit, newest: &Version) {
        let Ok(updates) = self.encode(&commit.changes) else {
            // Each session then encodes an update of its own, and is disconnected if that is refused as well.
            state.recent = UpdateCache::after(commit.sequence);
            state.has_new_updates = true;
            return;
        };
        // Merged changes can cancel out, but not for a session that has started between them.
        let is_merged = from + 1 < commit.sequence;
        let owners = self.private_owners(&commit.changes);
        let Some(updates) = updates.or((is_merged || !owners.is_empty()).then(Vec::new)) else {
            return;
        };
        let update = Update {
            from,
            sequence: commit.sequence,
            id: commit.id,
            updates: SharedBuffer::new(updates, &self.account),
            owners,
        };
        state.has_new_updates = true;
        if self.has_many_subscribers.load(Ordering::Relaxed) {
            let size = self.burst_bytes(newest);
            let encode = |run: &[Arc<Changes>]| self.encode_block(run);
            state
                .recent
                .push_and_merge(update, &commit.changes, size, encode);
        } else {
            state.recent.push(update);
        }
    }

    /// Returns the size to which the cache may grow during a burst. It must stay clear of the clients' limit, because it
    /// cannot be shrunk while it is locked to grow.
    fn burst_bytes(&self, newest: &Version) -> usize {
        let memory = self.account.memory();
        let limit = memory.limit(Limit::Total);
        if memory.used() > limit / 2 {
            return 0;
        }
        let tables = self.monitor.initial_size(newest);
        tables.saturating_mul(BURST_FACTOR).min(limit / 8)
    }

    fn private_owners(&self, changes: &Changes) -> BTreeSet<String> {
        let filter = self.monitor.filter();
        let rows = |table| {
            let rows = changes
                .table(table)
                .into_iter()
                .flat_map(|it| it.rows.iter());
            rows.flat_map(|change| [change.old.as_deref(), change.new.as_deref()])
                .flatten()
        };
        let owners = filter.map(|filter| filter.owners_among(rows));
        owners.unwrap_or_default()
    }

    /// Passes all updates since `seen` to `deliver`, each with its transaction's ID. Returns the commit up to which the
    /// session is then up to date: `now` or a later one, unless `viewer` is outdated. Fails if `session` is denied the
    /// memory for an update.
    pub(crate) fn catch_up(
        &self,
        database: &Database,
        seen: &Arc<Committed>,
        now: &Arc<Committed>,
        session: &Arc<Account>,
        viewer: Option<&mut Viewer>,
        mut deliver: impl FnMut(Uuid, &SharedBuffer),
    ) -> Result<Arc<Committed>, Error> {
        let mut state = blocking::lock(&self.state);
        self.advance_to(&mut state, database, now);
        let sequence = seen.version.sequence();
        let last = state.last.clone();
        debug_assert!(
            last.version.sequence() >= now.version.sequence() || !self.fits(now.version.schema()),
            "the updates of a commit precede its reply"
        );
        if !self.fits(last.version.schema()) || sequence >= last.version.sequence() {
            return Ok(seen.clone());
        }
        let sight = match viewer.map(|viewer| viewer.advance(seen, &last)) {
            Some(None) => return Ok(seen.clone()),
            sight => sight.flatten(),
        };
        let sight = sight.as_deref();
        let mut deliver = |id, updates: &SharedBuffer| {
            deliver(sight.map_or(id, |sight| sight.translate(id)), updates)
        };
        let is_shared = sight.is_none_or(|sight| !state.recent.has_private_after(sequence, sight));
        if is_shared && state.recent.deliver_after(sequence, &mut deliver) {
            return Ok(last);
        }
        drop(state);
        let changes = self.changes(&seen.version, &last.version);
        if let Some(updates) = self.encode_for(session, sight, &changes)? {
            deliver(last.version.id(), &updates);
        }
        Ok(last)
    }

    /// Encodes an update that only one session needs. Returns `None` if the changes do not concern the monitor.
    pub(crate) fn encode_for(
        &self,
        session: &Arc<Account>,
        sight: Option<&Sight>,
        changes: &Changes,
    ) -> Result<Option<SharedBuffer>, Error> {
        let own = sight.map(|sight| sight.applied_to(&self.monitor));
        let monitor = own.as_ref().unwrap_or(&self.monitor);
        let encode = || metered(session, |meter| monitor.update_within(changes, meter));
        let updates = block_if_many_rows(changes.row_count(), encode)?;
        Ok(updates.map(|updates| SharedBuffer::new(updates, &self.account)))
    }

    /// Returns the initial data at a commit that is at least as new as this call, or `None` if the schema has changed.
    /// Fails if `session` is denied the memory.
    pub(crate) async fn initial(
        &self,
        database: &Database,
        session: &Arc<Account>,
    ) -> Result<Initial, Error> {
        let requested = database.committed().version.sequence();
        let mut initial = self.initial.lock().await;
        if let Some((commit, _)) = &*initial
            && commit.version.sequence() >= requested
        {
            return Ok(initial.clone());
        }
        *initial = None;
        let size = self.initial_size(database);
        let _turn = session.memory().wait_for_turn(size).await;
        let now = database.committed();
        if !self.fits(now.version.schema()) {
            return Ok(None);
        }
        let contents = self.encode_initial(&self.monitor, &now.version, session)?;
        *initial = Some((now, contents));
        Ok(initial.clone())
    }

    /// Returns the initial data for a session that sees private rows. Fails if the session is denied the memory.
    pub(crate) async fn own_initial(
        &self,
        sight: &Sight,
        version: &Version,
        session: &Arc<Account>,
    ) -> Result<SharedBuffer, Error> {
        let size = self.monitor.initial_size(version);
        let _turn = session.memory().wait_for_turn(size).await;
        self.encode_initial(&sight.applied_to(&self.monitor), version, session)
    }

    fn encode_initial(
        &self,
        monitor: &Monitor,
        version: &Version,
        session: &Arc<Account>,
    ) -> Result<SharedBuffer, Error> {
        let encode = || metered(session, |meter| monitor.initial_within(version, meter));
        let contents = block_if_many_rows(self.row_count(version), encode)?;
        Ok(SharedBuffer::new(contents, &self.account))
    }

    /// Returns the size in bytes of the monitored tables, or 0 if the schema has changed.
    fn initial_size(&self, database: &Database) -> usize {
        let version = &database.committed().version;
        if self.fits(version.schema()) {
            self.monitor.initial_size(version)
        } else {
            0
        }
    }

    /// Drops the cached updates and initial data that no session is sending, unless they are locked.
    pub(super) fn shrink(&self) {
        if let Some(mut state) = self.state.try_lock() {
            state.recent.shrink();
        }
        if let Ok(mut initial) = self.initial.try_lock() {
            initial.take_if(|(_, contents)| !contents.is_being_sent());
        }
    }

    /// Returns the number of cached updates, including initial data.
    pub(crate) fn cached_updates(&self) -> usize {
        let initial = self
            .initial
            .try_lock()
            .is_ok_and(|initial| initial.is_some());
        blocking::lock(&self.state).recent.len() + usize::from(initial)
    }

    /// Drops the cached initial data and what is left of a burst of commits, unless they are locked.
    pub(super) fn tick(&self) {
        if let Some(mut state) = self.state.try_lock() {
            state.recent.tick();
        }
        if let Ok(mut initial) = self.initial.try_lock() {
            *initial = None;
        }
    }
}

#[cfg(test)]
mod tests;
