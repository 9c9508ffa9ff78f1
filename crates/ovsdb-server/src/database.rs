//! A served database: one writer works on the newest version, all readers use the committed one.

mod blocked;
mod execution;
mod leadership;
mod old_versions;
mod replacing;
mod replicated;

pub use leadership::{CommitOutcome, ExecutedTransaction};

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{self, AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use arc_swap::ArcSwap;
use ovsdb::{Error, Uuid};
use ovsdb_engine::{Changes, Commit, History, RowFilter, Version};
use ovsdb_util::blocking::block_if_many_rows;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use self::blocked::Blocked;
use self::old_versions::OldVersions;
use crate::abandonment::SharedInterruptions;
use crate::commit_log::{CommitCallback, CommitLog, DeferredIo};
use crate::counters::TransactionCounters;
use crate::job::{Job, JobKey};
use crate::locks::SessionId;
use crate::memory::SharedReservation;
use crate::policy::Policy;
use crate::report::{Rate, Recent};
use crate::table_log::TableLog;

/// Maximum number of transaction IDs that a database keeps. The oldest ones are dropped.
pub const MAX_TRANSACTION_IDS: usize = 2_048;

/// Callback for each new committed version.
pub type Watcher = Box<dyn Fn() + Send + Sync>;

/// The committed version. The changes of the last transaction are not included: they would keep all deleted
/// rows in memory until the next transaction, which may take days.
#[derive(Debug)]
pub struct Committed {
    pub version: Version,
    /// Memory that only this version holds, once a newer one has been committed.
    memory: OnceLock<Arc<SharedReservation>>,
    private_owners: OnceLock<BTreeSet<String>>,
}

impl Committed {
    fn new(version: Version) -> Arc<Committed> {
        Arc::new(Committed {
            version,
            memory: OnceLock::new(),
            private_owners: OnceLock::new(),
        })
    }

    /// Returns the owners of the private rows. The first call scans the table and caches the result, so every caller
    /// must pass a filter from the database's policy.
    pub(crate) fn private_owners(&self, filter: &RowFilter) -> &BTreeSet<String> {
        self.private_owners.get_or_init(|| {
            let count = filter.tables().map(|it| self.version.table(it).len()).sum();
            let rows = |table| self.version.table(table).rows().map(|row| &**row);
            block_if_many_rows(count, || filter.owners_among(rows))
        })
    }
}

/// A database that is being served.
pub struct Database {
    queue: Mutex<Queue>,
    writer: Mutex<Writer>,
    committed: ArcSwap<Committed>,
    /// `None` if the database has no clients.
    old_versions: Mutex<Option<OldVersions>>,
    history: Mutex<History>,
    /// See [`Database::take_transaction_ids`].
    untaken_ids: Mutex<VecDeque<Uuid>>,
    first_sequence: u64,
    commit_log: Box<dyn CommitLog>,
    watcher: Watcher,
    policy: OnceLock<Arc<dyn Policy>>,
    /// One more than the last failed epoch, or 0 if none has failed. One failure often affects many proposals, but
    /// needs only one rollback.
    failed_epochs: AtomicU64,
    /// Whether a task is scheduled that continues with the queue.
    is_continuation_scheduled: AtomicBool,
    counters: TransactionCounters,
    /// Rate of the commits with changes.
    changes: Rate,
    table_log: TableLog,
    /// The runtime in which the database was created, or `None` if there was none. The log's thread has no runtime.
    runtime: Option<Handle>,
    weak_self: Weak<Database>,
}

/// Jobs waiting to be executed, keyed by their order.
#[derive(Default)]
struct Queue {
    jobs: BTreeMap<u64, Job>,
    /// Number of jobs queued so far, which is also the order of the last one.
    count: u64,
}

impl Queue {
    fn push(&mut self, mut job: Job) {
        self.count += 1;
        job.order = self.count;
        self.jobs.insert(job.order, job);
    }
}

/// The server that executes jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExecutionSite {
    Local,
    /// Jobs are forwarded to the leader, or to the source of a relay.
    Forward,
    /// No leader is known: jobs wait in the queue.
    Unknown,
    /// This server has stopped serving the database: the outcome of all jobs is unknown.
    Closed,
}

/// The state that the writer's lock protects.
struct Writer {
    head: Version,
    /// Number of the current epoch. A failed proposal starts a new epoch, in which the writer continues from
    /// the committed version.
    epoch: u64,
    blocked: Blocked,
    site: ExecutionSite,
    /// Term in which this server executes jobs; 0 if the database is not replicated.
    term: u64,
    /// Whether a conversion is in progress. Jobs wait in the queue until it ends.
    converting: bool,
    /// Callbacks of the compactions that share the result of the conversion in progress.
    compactions: Vec<CommitCallback>,
    /// Whether the database is a backup of another server's, which clients may only read.
    read_only: bool,
}

impl Database {
    pub fn new(
        version: Version,
        commit_log: Box<dyn CommitLog>,
        watcher: Watcher,
    ) -> Arc<Database> {
        let writer = Writer {
            head: version.clone(),
            epoch: 0,
            blocked: Blocked::default(),
            site: if commit_log.is_replicated() {
                ExecutionSite::Unknown
            } else {
                ExecutionSite::Local
            },
            term: 0,
            converting: false,
            compactions: Vec::new(),
            read_only: false,
        };
        Arc::new_cyclic(|weak_self| Database {
            queue: Mutex::default(),
            writer: Mutex::new(writer),
            first_sequence: version.sequence(),
            committed: ArcSwap::new(Committed::new(version)),
            old_versions: Mutex::default(),
            history: Mutex::new(commit_log.history()),
            untaken_ids: Mutex::default(),
            commit_log,
            watcher,
            policy: OnceLock::new(),
            failed_epochs: AtomicU64::new(0),
            is_continuation_scheduled: AtomicBool::new(false),
            counters: TransactionCounters::default(),
            changes: Rate::new(),
            table_log: TableLog::default(),
            runtime: Handle::try_current().ok(),
            weak_self: weak_self.clone(),
        })
    }

    /// Returns the newest committed version.
    pub fn committed(&self) -> Arc<Committed> {
        self.committed.load_full()
    }

    /// Returns the record of interruptions in contact with the leader, or `None` if the database never waits for one.
    pub(crate) fn interruptions(&self) -> Option<SharedInterruptions> {
        self.commit_log.interruptions()
    }

    /// See [`CommitLog::refresh_index`].
    pub(crate) fn refresh_index(&self) -> bool {
        self.commit_log.refresh_index()
    }

    pub fn counters(&self) -> &TransactionCounters {
        &self.counters
    }

    /// Returns the number of recent commits.
    pub fn recent_changes(&self) -> Recent {
        self.changes.recent()
    }

    /// Returns the tables whose changes are logged.
    pub fn table_log(&self) -> &TableLog {
        &self.table_log
    }

    /// Calls `read` with the history of recent commits.
    pub fn with_history<T>(&self, read: impl FnOnce(&History) -> T) -> T {
        read(&self.history.lock())
    }

    /// Returns the IDs of the versions that were committed since the last call, oldest first, up to the last
    /// [`MAX_TRANSACTION_IDS`]. The history cannot replace this, as it is short and a conversion clears it.
    pub fn take_transaction_ids(&self) -> VecDeque<Uuid> {
        std::mem::take(&mut self.untaken_ids.lock())
    }

    fn keep_transaction_id(&self, id: Uuid) {
        let mut ids = self.untaken_ids.lock();
        if ids.len() == MAX_TRANSACTION_IDS {
            ids.pop_front();
        }
        ids.push_back(id);
    }

    /// Returns the sequence number of the database's initial version. Commits in the history up to this number were
    /// read from the file.
    pub fn first_sequence(&self) -> u64 {
        self.first_sequence
    }

    /// Queues a job. A caller that finds the writer's lock free executes the queued jobs. Without contention,
    /// no other thread is involved.
    pub fn submit(&self, job: Job) {
        self.enqueue(job);
        self.run_queue();
    }

    /// Queues a job like [`submit`](Self::submit), for a caller that can do I/O. The caller must run the
    /// returned I/O, if any, at once and without holding a lock.
    pub fn submit_inline(&self, job: Job) -> Option<DeferredIo> {
        self.enqueue(job);
        self.execute_queue(true)
    }

    fn enqueue(&self, mut job: Job) {
        job.oversight.policy = self.policy().cloned();
        self.queue.lock().push(job);
    }

    pub(crate) fn policy(&self) -> Option<&Arc<dyn Policy>> {
        self.policy.get()
    }

    /// Sets the policy, before the first job.
    pub(crate) fn set_policy(&self, policy: Arc<dyn Policy>) {
        let _ = self.policy.set(policy);
    }

    /// Executes a blocked job again because it has timed out.
    pub fn retry(&self, key: JobKey) {
        let mut writer = self.writer();
        // A successful conversion cancels the job; a failed one executes all blocked jobs again.
        if !writer.converting {
            writer.blocked.release_job(key);
            self.execute_released(&mut writer);
        }
    }

    /// Removes blocked jobs without a reply. Returns whether there were any.
    pub fn forget(&self, mut which: impl FnMut(JobKey) -> bool) -> bool {
        let mut writer = self.writer();
        let forgotten = writer.blocked.forget(&mut which);
        self.commit_log.forget(&mut which) || forgotten
    }

    /// Removes the jobs of a session that has ended, blocked or forwarded, without a reply.
    pub fn leave(&self, session: SessionId) {
        self.forget(|key| key.session == session);
        self.commit_log.leave(session);
        // Without a leader nothing takes jobs from the queue, and clients that come and go would fill it.
        let now = Instant::now();
        let mut queue = self.queue.lock();
        for (_, job) in queue.jobs.extract_if(.., |_, job| job.is_abandoned(now)) {
            job.answer.unknown();
        }
    }

    /// Makes a commit visible. `session` is the client's session that requested it, see
    /// [`PastCommit`](ovsdb_engine::PastCommit).
    fn publish(&self, commit: Arc<Commit>, session: Option<SessionId>) {
        self.publish_quietly(&commit, session);
        (self.watcher)();
    }

    fn publish_quietly(&self, commit: &Commit, session: Option<SessionId>) {
        // In a cluster, the log determines the order, and other servers write to it too.
        debug_assert!(
            self.is_replicated() || commit.version.sequence() > self.committed().version.sequence(),
            "commits are published in the order of their execution"
        );
        // A reader that sees the commit must find it in the history.
        self.history.lock().push(commit, session);
        self.table_log.log_changes(&commit.changes);
        let replaced = commit.changes.replaced_size();
        self.set_committed(commit.version.clone(), Some(replaced));
        self.changes.count();
    }

    /// Resets the head to the committed version after a failure, once per epoch.
    fn roll_back_later(&self, epoch: u64) {
        let failed = &self.failed_epochs;
        if failed.fetch_max(epoch + 1, atomic::Ordering::AcqRel) > epoch {
            return;
        }
        let Some(database) = self.weak_self.upgrade() else {
            return;
        };
        // The calling thread may hold the writer's lock, so take the lock on another thread.
        self.spawn_blocking(move || {
            let mut writer = database.writer();
            // The converted rows include the failed write, and may not have reached the log yet. It refuses them only
            // until it is resumed, so the conversion rolls back at its end.
            if !writer.converting && database.roll_back_if_failed(&mut writer) {
                database.try_blocked(&mut writer);
            }
        });
    }

    /// Starts a new epoch from the committed version if the current one has failed. Returns whether it has.
    fn roll_back_if_failed(&self, writer: &mut Writer) -> bool {
        let has_failed = self.failed_epochs.load(atomic::Ordering::Acquire) > writer.epoch;
        if has_failed {
            writer.epoch += 1;
            writer.head = self.committed().version.clone();
            self.commit_log.resume();
        }
        has_failed
    }

    /// Starts work on another thread. A server's runtime has one even if the system cannot create any.
    fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        match &self.runtime {
            Some(runtime) => drop(runtime.spawn_blocking(work)),
            None => drop(std::thread::spawn(work)),
        }
    }

    /// Applies an internal change that clients are not allowed to make, as to rows of `_Server`.
    pub fn apply(
        &self,
        change: impl FnOnce(&Version) -> Result<(Version, Changes), Error>,
    ) -> Result<(), Error> {
        self.apply_quietly(change)?;
        (self.watcher)();
        Ok(())
    }

    /// Applies an internal change, but wakes no session. The next [`apply`](Self::apply) does, even if it changes nothing.
    pub(crate) fn apply_quietly(
        &self,
        change: impl FnOnce(&Version) -> Result<(Version, Changes), Error>,
    ) -> Result<(), Error> {
        let mut writer = self.writer();
        let (version, changes) = change(&writer.head)?;
        if !changes.is_empty() {
            self.publish_quietly(&writer.advance(version, changes), None);
            self.execute_released(&mut writer);
        }
        Ok(())
    }
}
