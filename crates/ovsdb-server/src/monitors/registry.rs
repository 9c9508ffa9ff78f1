//! All shared monitors of a database, and the task that notifies their sessions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ovsdb::{Schema, TableId};
use ovsdb_engine::Monitor;
use ovsdb_util::ticks;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tokio::sync::Notify;

use super::SharedMonitor;
use crate::database::Database;
use crate::locks::SessionId;
use crate::mailbox::Mailbox;
use crate::memory::{Account, Cache};

/// Interval at which caches are trimmed and idle sessions release the old versions that they hold.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct MonitorEntry {
    shared: Arc<SharedMonitor>,
    subscribers: BTreeMap<(SessionId, u64), Arc<Mailbox>>,
}

type Entries = FxHashMap<Arc<Monitor>, MonitorEntry>;

fn tables_of(monitor: &Monitor) -> Vec<TableId> {
    monitor.tables().collect()
}

/// The shared monitors of one database.
#[derive(Debug)]
pub(crate) struct MonitorRegistry {
    /// Account for the updates and initial data, which sessions share.
    pub(crate) account: Arc<Account>,
    /// Grouped by their tables, so that a commit skips the monitors of other tables together. No group is empty.
    groups: Mutex<FxHashMap<Vec<TableId>, Entries>>,
    commit_notify: Notify,
}

impl Cache for MonitorRegistry {
    fn shrink(&self) {
        if let Some(groups) = self.groups.try_lock() {
            let entries = groups.values().flat_map(Entries::values);
            entries.for_each(|entry| entry.shared.shrink());
        }
    }
}

impl MonitorRegistry {
    pub(crate) fn new(account: Arc<Account>) -> Arc<MonitorRegistry> {
        let registry = Arc::new(MonitorRegistry {
            account,
            groups: Mutex::default(),
            commit_notify: Notify::new(),
        });
        let cache = Arc::downgrade(&registry);
        registry.account.memory().add_cache(cache);
        registry
    }

    /// Notifies the registry of a new committed version.
    pub(crate) fn notify(&self) {
        // A session that subscribes after this check starts with the new version.
        if self.groups.try_lock().is_none_or(|all| !all.is_empty()) {
            self.commit_notify.notify_one();
        }
    }

    /// Subscribes a session to a monitor of a schema. `number` identifies the subscription within the session.
    pub(crate) fn subscribe(
        self: &Arc<Self>,
        monitor: Monitor,
        schema: &Arc<Schema>,
        database: &Database,
        session: SessionId,
        number: u64,
        mailbox: &Arc<Mailbox>,
    ) -> Subscription {
        let mut groups = self.groups.lock();
        let entries = groups.entry(tables_of(&monitor)).or_default();
        let monitor = Arc::new(monitor);
        let new_entry = || MonitorEntry {
            shared: Arc::new(SharedMonitor::new(
                monitor.clone(),
                schema.clone(),
                database.committed(),
                self.account.clone(),
            )),
            subscribers: BTreeMap::default(),
        };
        let entry = entries.entry(monitor.clone()).or_insert_with(new_entry);
        // An equal monitor for the previous schema is replaced. Its sessions are notified of the conversion
        // anyway.
        if !entry.shared.fits(schema) {
            *entry = new_entry();
        }
        let key = (session, number);
        entry.subscribers.insert(key, mailbox.clone());
        entry.shared.set_subscriber_count(entry.subscribers.len());
        Subscription {
            shared: entry.shared.clone(),
            registry: self.clone(),
            key,
        }
    }

    pub(crate) fn subscription_count(&self) -> usize {
        let groups = self.groups.lock();
        let entries = groups.values().flat_map(Entries::values);
        entries.map(|m| m.subscribers.len()).sum()
    }

    /// Returns the number of different monitors, and the number of their cached updates.
    pub(crate) fn cached(&self) -> (usize, usize) {
        let monitors = self.select(|_| true, |_| true);
        let cached_updates = monitors.iter().map(|shared| shared.cached_updates()).sum();
        (monitors.len(), cached_updates)
    }

    /// Returns the number of monitors of each session, and the tables that they cover.
    pub(crate) fn watched(&self) -> FxHashMap<SessionId, (usize, BTreeSet<TableId>)> {
        let mut watched = FxHashMap::default();
        for (monitor, entry) in self.groups.lock().values().flatten() {
            for (session, _) in entry.subscribers.keys() {
                let (count, tables): &mut (usize, BTreeSet<TableId>) =
                    watched.entry(*session).or_default();
                *count += 1;
                tables.extend(monitor.tables());
            }
        }
        watched
    }

    /// Encodes updates and notifies the sessions, until the database is dropped.
    pub(crate) async fn run(self: Arc<Self>, database: Weak<Database>) {
        let (mut handled, mut refreshed) = (0, 0);
        let mut ticks = ticks::every(REFRESH_INTERVAL);
        loop {
            let is_tick = tokio::select! {
                () = self.commit_notify.notified() => false,
                _ = ticks.tick() => true,
            };
            let Some(database) = database.upgrade() else {
                return;
            };
            let now = database.committed();
            let sequence = now.version.sequence();
            if is_tick {
                for shared in self.select(|_| true, |_| true) {
                    shared.tick();
                    if sequence != refreshed {
                        self.wake(&shared);
                    }
                }
                refreshed = sequence;
                continue;
            }
            let changed: Option<BTreeSet<TableId>> = database.with_history(|history| {
                let tables = history
                    .after_sequence(handled)?
                    .flat_map(|commit| &commit.changes.tables);
                Some(tables.map(|changes| changes.table).collect())
            });
            handled = sequence;
            let is_changed = |table: &_| changed.as_ref().is_none_or(|all| all.contains(table));
            // If no session is ready for updates, they are encoded later, all at once.
            let is_due = |entry: &MonitorEntry| {
                let mut mailboxes = entry.subscribers.values();
                mailboxes.any(|mailbox| !mailbox.is_notified_of_updates())
            };
            for shared in self.select(|tables| tables.iter().any(is_changed), is_due) {
                // Sessions may have ended meanwhile, such as one that was evicted for its thousands of monitors.
                let has_subscribers = Arc::strong_count(&shared) > 1;
                if has_subscribers && shared.advance(&database, &now) {
                    self.wake(&shared);
                    // Let the woken sessions run before the next monitor is encoded.
                    tokio::task::yield_now().await;
                }
            }
        }
    }

    fn select(
        &self,
        tables: impl Fn(&[TableId]) -> bool,
        which: impl Fn(&MonitorEntry) -> bool,
    ) -> Vec<Arc<SharedMonitor>> {
        let groups = self.groups.lock();
        let groups = groups.iter().filter(|(key, _)| tables(key));
        groups
            .flat_map(|(_, entries)| entries.values())
            .filter(|entry| which(entry))
            .map(|entry| entry.shared.clone())
            .collect()
    }

    fn wake(&self, shared: &SharedMonitor) {
        if let Some(entries) = self.groups.lock().get(&tables_of(shared.monitor()))
            && let Some(entry) = entries.get(shared.monitor())
        {
            notify_in_order(entry.subscribers.values());
        }
    }
}

/// Notifies sessions of updates so that a single worker runs them in the given order, the oldest first.
///
/// That is the order of `ovsdb-server`. From OVN 26.09 on, an `ovn-ic` misses tunnel keys far more often if its newer
/// session gets an update first. Several workers keep no order.
fn notify_in_order<'a>(mailboxes: impl ExactSizeIterator<Item = &'a Arc<Mailbox>>) {
    let are_several = mailboxes.len() > 1;
    for mailbox in mailboxes {
        mailbox.notify_updates();
    }
    // tokio runs the task that was woken last before those in its queue, so an empty task takes that place. Waking the
    // oldest session last would not do: it is often the writer, which is already running.
    if are_several {
        tokio::spawn(async {});
    }
}

/// A session's subscription to a shared monitor, which ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Subscription {
    shared: Arc<SharedMonitor>,
    registry: Arc<MonitorRegistry>,
    key: (SessionId, u64),
}

impl Subscription {
    pub(crate) fn shared(&self) -> &Arc<SharedMonitor> {
        &self.shared
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let (monitor, mut groups) = (self.shared.monitor(), self.registry.groups.lock());
        if let Some(entries) = groups.get_mut(&tables_of(monitor))
            && let Some(entry) = entries.get_mut(monitor)
            && Arc::ptr_eq(&entry.shared, &self.shared)
        {
            entry.subscribers.remove(&self.key);
            entry.shared.set_subscriber_count(entry.subscribers.len());
            if entry.subscribers.is_empty() {
                entries.remove(monitor);
            }
            if entries.is_empty() {
                groups.remove(&tables_of(monitor));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn one_worker_runs_the_oldest_session_first() {
        // The body of a test does not run on the worker, as the registry's task does.
        let test = tokio::spawn(async {
            let new = |_| Mailbox::new(&Arc::default(), "client", &tracing::Span::none());
            let mailboxes: Vec<Arc<Mailbox>> = (0..4).map(new).collect();
            let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
            let order = Arc::new(Mutex::new(Vec::new()));
            let mut sessions = Vec::new();
            for (number, mailbox) in mailboxes.iter().cloned().enumerate() {
                let (sender, order) = (sender.clone(), order.clone());
                sessions.push(tokio::spawn(async move {
                    sender.send(()).expect("the test waits");
                    mailbox.woken().await;
                    order.lock().push(number);
                }));
                receiver.recv().await;
            }
            let running = new(0);
            let all = Vec::from_iter([&running].into_iter().chain(&mailboxes));
            notify_in_order(all.into_iter());
            for session in sessions {
                session.await.expect("a session");
            }
            assert_eq!(*order.lock(), [0, 1, 2, 3]);
        });
        test.await.expect("the order");
    }
}
