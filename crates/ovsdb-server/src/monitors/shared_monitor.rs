//! A monitor that any number of sessions share, and its recent updates.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::{Changes, Monitor, PastCommit, Version};
use ovsdb_util::blocking::{self, block_if_many_rows};
use parking_lot::Mutex;

use super::{Sight, Viewer};
use crate::database::{Committed, Database};
use crate::memory::{Account, SharedBuffer, metered};

/// Maximum number of cached updates per monitor. A session that is further behind gets a merged update of its
/// own.
const MAX_UPDATES: usize = 1024;
/// Maximum size of the cached updates per monitor, in bytes. Older ones are dropped, except for the last.
const MAX_BYTES: usize = 1 << 20;

/// The update of a monitor for one commit, or for several merged ones.
#[derive(Debug, Clone)]
struct Update {
    /// Sequence number of the version before the changes.
    from: u64,
    /// Sequence number of the version after the changes.
    sequence: u64,
    /// ID of the last transaction.
    id: Uuid,
    /// A `<table-updates>` object. Empty if merged changes cancel out, or if only private rows have changed.
    updates: SharedBuffer,
    /// The owners of the changed rows that the monitor's filter hides.
    owners: BTreeSet<String>,
}

#[derive(Debug)]
struct State {
    /// Commit up to which updates were encoded.
    last: Arc<Committed>,
    /// Sequence number after which all updates are in `recent`.
    since: u64,
    recent: VecDeque<Update>,
    bytes: usize,
    /// Whether there are updates of which subscribers have not been notified yet.
    has_new_updates: bool,
}

impl State {
    /// Passes the updates after a version to `deliver`. Returns false, and passes none, unless all are cached.
    fn deliver_after(&self, sequence: u64, deliver: impl FnMut(&Update)) -> bool {
        let last_seen = self.recent.iter().rposition(|it| it.sequence <= sequence);
        let first = last_seen.map_or(0, |position| position + 1);
        // A merged update may start before that version.
        if sequence < self.since || self.recent.get(first).is_some_and(|it| it.from < sequence) {
            return false;
        }
        let updates = self.recent.range(first..);
        updates
            .filter(|it| !it.updates.bytes.is_empty())
            .for_each(deliver);
        true
    }

    /// Returns whether any private rows visible to `sight` have changed since version `sequence`.
    fn has_private_after(&self, sequence: u64, sight: &Sight) -> bool {
        let updates = self.recent.iter().rev();
        let mut updates = updates.take_while(|it| it.sequence > sequence);
        updates.any(|it| sight.includes_any(&it.owners))
    }

    fn drop_oldest(&mut self) {
        if let Some(oldest) = self.recent.pop_front() {
            self.bytes -= oldest.updates.bytes.len();
            self.since = oldest.sequence;
            debug_assert!(self.bytes == 0 || !self.recent.is_empty());
        }
    }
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
    /// Cached initial data, which sessions that subscribe at the same time share.
    initial: tokio::sync::Mutex<Initial>,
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
                since: sequence,
                recent: VecDeque::new(),
                bytes: 0,
                has_new_updates: false,
            }),
            initial: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn monitor(&self) -> &Arc<Monitor> {
        &self.monitor
    }

    /// Returns whether the monitor was parsed with this schema.
    pub(crate) fn fits(&self, schema: &Arc<Schema>) -> bool {
        Arc::ptr_eq(&self.schema, schema)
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
        let commits = database.with_history(|history| {
            let commits = history.after_sequence(old.sequence())?;
            Some(commits.cloned().collect::<Vec<_>>())
        });
        match commits {
            Some(commits) => {
                let until = new.sequence();
                for commit in commits.iter().take_while(|past| past.sequence <= until) {
                    self.push(state, commit.sequence - 1, commit);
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
                self.push(state, from, &merged);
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

    fn push(&self, state: &mut State, from: u64, commit: &PastCommit) {
        let rows = commit.changes.row_count();
        let encode = || {
            metered(&self.account, |meter| {
                self.monitor.update_within(&commit.changes, meter)
            })
        };
        let Ok(updates) = block_if_many_rows(rows, encode) else {
            // Each session then encodes an update of its own, and is disconnected if that is refused as well.
            state.recent.clear();
            (state.since, state.bytes) = (commit.sequence, 0);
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
        state.bytes += update.updates.bytes.len();
        state.recent.push_back(update);
        while state.recent.len() > MAX_UPDATES || state.bytes > MAX_BYTES && state.recent.len() > 1
        {
            state.drop_oldest();
        }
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
        let is_shared = sight.is_none_or(|sight| !state.has_private_after(sequence, sight));
        if is_shared && state.deliver_after(sequence, |it| deliver(it.id, &it.updates)) {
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
        match self.fits(version.schema()) {
            true => self.monitor.initial_size(version),
            false => 0,
        }
    }

    /// Drops the cached updates and initial data that no session is sending, unless they are locked.
    pub(super) fn shrink(&self) {
        if let Some(mut state) = self.state.try_lock() {
            let is_unused = |update: &Update| !update.updates.is_being_sent();
            while state.recent.front().is_some_and(is_unused) {
                state.drop_oldest();
            }
            state.recent.shrink_to_fit();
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

    /// Drops cached initial data, unless it is being encoded.
    pub(crate) fn forget_initial(&self) {
        if let Ok(mut initial) = self.initial.try_lock() {
            *initial = None;
        }
    }
}

#[cfg(test)]
mod tests;
