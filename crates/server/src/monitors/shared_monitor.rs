//! A monitor that any number of sessions share, and its recent updates.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::{Changes, Monitor, PastCommit, Version};
use ovsdb_runtime::blocking::{self, block_if_many_rows};
use parking_lot::Mutex;

use crate::database::{Committed, Database};

/// Maximum number of cached updates per monitor. A session that is further behind gets a merged update of its
/// own.
const MAX_UPDATES: usize = 1024;
/// Maximum size of the cached updates per monitor, in bytes. Older ones are dropped, except for the last.
const MAX_BYTES: usize = 1 << 20;

/// The update of a monitor for one commit, or for several merged ones.
#[derive(Debug, Clone)]
pub(crate) struct Update {
    /// Sequence number of the version before the changes.
    from: u64,
    /// Sequence number of the version after the changes.
    sequence: u64,
    /// ID of the last transaction.
    pub(crate) id: Uuid,
    /// A `<table-updates>` object. Empty if merged changes cancel out.
    pub(crate) updates: Bytes,
}

#[derive(Debug)]
struct State {
    /// Commit up to which updates were encoded.
    last: Arc<Committed>,
    /// Sequence number after which all updates are in `recent`.
    since: u64,
    recent: VecDeque<Update>,
    bytes: usize,
    /// Whether there are updates of which subscribers were not notified.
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
            .filter(|it| !it.updates.is_empty())
            .for_each(deliver);
        true
    }
}

/// The initial data of a monitor at a commit.
type Initial = Option<(Arc<Committed>, Bytes)>;

/// A monitor that several sessions share.
#[derive(Debug)]
pub(crate) struct SharedMonitor {
    monitor: Arc<Monitor>,
    /// Schema that the monitor was parsed with. It is not valid for versions with another schema.
    schema: Arc<Schema>,
    state: Mutex<State>,
    /// Cached initial data, which sessions that subscribe at the same time share.
    initial: tokio::sync::Mutex<Initial>,
}

impl SharedMonitor {
    pub(crate) fn new(
        monitor: Arc<Monitor>,
        schema: Arc<Schema>,
        now: Arc<Committed>,
    ) -> SharedMonitor {
        let sequence = now.version.sequence();
        SharedMonitor {
            monitor,
            schema,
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
        let updates = block_if_many_rows(rows, || self.monitor.update(&commit.changes));
        // Merged changes can cancel out, but not for a session that has started between them.
        let is_merged = from + 1 < commit.sequence;
        let Some(updates) = updates.or(is_merged.then(Vec::new)) else {
            return;
        };
        let update = Update {
            from,
            sequence: commit.sequence,
            id: commit.id,
            updates: updates.into(),
        };
        state.has_new_updates = true;
        state.bytes += update.updates.len();
        state.recent.push_back(update);
        while state.recent.len() > MAX_UPDATES || state.bytes > MAX_BYTES && state.recent.len() > 1
        {
            if let Some(oldest) = state.recent.pop_front() {
                state.bytes -= oldest.updates.len();
                state.since = oldest.sequence;
            }
        }
    }

    /// Passes all updates since `seen` to `deliver`. Returns the commit up to which the session is then up to
    /// date: `now` or a later one.
    pub(crate) fn catch_up(
        &self,
        database: &Database,
        seen: &Arc<Committed>,
        now: &Arc<Committed>,
        mut deliver: impl FnMut(&Update),
    ) -> Arc<Committed> {
        let mut state = blocking::lock(&self.state);
        self.advance_to(&mut state, database, now);
        let sequence = seen.version.sequence();
        let last = state.last.clone();
        if !self.fits(last.version.schema()) || sequence >= last.version.sequence() {
            return seen.clone();
        }
        if state.deliver_after(sequence, &mut deliver) {
            return last;
        }
        drop(state);
        let changes = self.changes(&seen.version, &last.version);
        if let Some(updates) =
            block_if_many_rows(changes.row_count(), || self.monitor.update(&changes))
        {
            deliver(&Update {
                from: sequence,
                sequence: last.version.sequence(),
                id: last.version.id(),
                updates: updates.into(),
            });
        }
        last
    }

    /// Like [`catch_up`](Self::catch_up), but returns `None` rather than encode updates or wait for that.
    pub(crate) fn catch_up_from_cache(
        &self,
        seen: &Committed,
        now: &Committed,
        deliver: impl FnMut(&Update),
    ) -> Option<Arc<Committed>> {
        let state = self.state.try_lock_for(Duration::from_micros(50))?;
        let (seen, last) = (seen.version.sequence(), &state.last.version);
        let is_current = last.sequence() >= now.version.sequence() && self.fits(last.schema());
        (is_current && state.deliver_after(seen, deliver)).then(|| state.last.clone())
    }

    /// Returns the initial data at a commit that is at least as new as this call, or `None` if the schema has
    /// changed.
    pub(crate) async fn initial(&self, database: &Database) -> Initial {
        let requested = database.committed();
        let mut initial = self.initial.lock().await;
        if let Some((commit, _)) = &*initial
            && commit.version.sequence() >= requested.version.sequence()
        {
            return initial.clone();
        }
        let now = database.committed();
        if !self.fits(now.version.schema()) {
            return None;
        }
        let rows = self.row_count(&now.version);
        let contents: Bytes =
            block_if_many_rows(rows, || self.monitor.initial(&now.version)).into();
        *initial = Some((now, contents));
        initial.clone()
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
