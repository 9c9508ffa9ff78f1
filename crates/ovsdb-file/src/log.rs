//! A running log. Its thread, or a writer with a [`CommitPermit`], commits all queued batches with one write and one
//! sync.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tracing::Span;

use crate::commit_permit::CommitPermit;
use crate::committer::{Committer, LogStats};
use crate::probe::remove_probe;
use crate::queue::Queue;
use crate::queue_item::{Batch, Compaction, CompactionStats, QueueItem, SubmitError};
use crate::unthreaded;
use crate::{Appender, Counters, FileSystem, LogError, RecordWriter, STALL_TIME};

/// Time between two attempts to start the log's thread.
const THREAD_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The event that a batch's `done` callback waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncPolicy {
    /// Every batch waits for the sync.
    Always,
    /// Durable batches, and those after them in the same round, wait for the sync. Other batches
    /// only wait for the write. Their sync starts a second after the write, or when 1 MiB is unsynced.
    OnRequest,
    /// As [`OnRequest`](Self::OnRequest), but the other batches are synced only with the next durable one. This is for
    /// records that nobody relies on: syncing them separately would delay the next durable batch.
    DurableOnly,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// When batches are acknowledged.
    pub sync: SyncPolicy,
    /// Maximum total `size_hint` of the queued batches, in bytes. A batch that would exceed it is rejected with
    /// [`SubmitError::Full`]. The queue can fill again while a round is being committed, so memory use can reach twice
    /// this limit.
    pub max_bytes: usize,
    /// Maximum number of queued batches.
    pub max_batches: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            sync: SyncPolicy::Always,
            max_bytes: 16 << 20,
            max_batches: 8192,
        }
    }
}

/// The state of a log.
#[derive(Clone, Debug)]
pub struct Status {
    /// The file's length in bytes.
    pub size: u64,
    /// The file's length after the last compaction, in bytes.
    pub base: u64,
    /// The number of records read and written since the file was opened.
    pub records: u64,
    pub compacting: bool,
    /// The reason why writes are blocked: the disk has stalled, the records are in no named file, or a batch has failed
    /// and [`Log::resume`] has not been called since. `None` if the log is healthy.
    pub failed: Option<Arc<LogError>>,
    /// Set to [`LogError::Displaced`] while the log writes to a different file name.
    pub displaced: Option<Arc<LogError>>,
}

/// How long a batch that nobody waits for is kept back, so that it can share a write.
const BATCHING_DELAY: Duration = Duration::from_micros(200);

/// A running log. Dropping it commits and syncs the queued batches and releases the lock.
pub struct Log {
    path: PathBuf,
    fs: Arc<dyn FileSystem>,
    queue: Arc<Queue<Committer>>,
    stats: Arc<LogStats>,
    compacting: Arc<AtomicBool>,
    counters: Arc<Counters>,
    /// Whether the disk was stalled at the last check.
    was_stalled: AtomicBool,
    thread: Mutex<Option<JoinHandle<Result<(), LogError>>>>,
    span: Span,
}

impl std::fmt::Debug for Log {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Log")
            .field("path", &self.path)
            .field("status", &self.status())
            .finish()
    }
}

/// Starts the log's thread, and waits while the system has none left. A running server opens a file when it joins a
/// cluster, and a failure would end the whole process.
fn spawn_thread(
    committer: Box<Committer>,
    queue: &Arc<Queue<Committer>>,
    path: &Path,
) -> io::Result<JoinHandle<Result<(), LogError>>> {
    let mut has_warned = false;
    loop {
        // A failed attempt drops its closure, so the thread gets the committer only when it runs.
        let ((sender, receiver), queue) = (mpsc::channel(), queue.clone());
        let spawned = std::thread::Builder::new()
            .name("ovsdb-log".to_owned())
            .spawn(move || receiver.recv().map_or(Ok(()), |it| run(it, &queue)));
        match spawned {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(
                        "{}: cannot start a thread: {error}; waiting for a free process ID",
                        path.display()
                    );
                }
                std::thread::sleep(THREAD_RETRY_INTERVAL);
            }
            spawned => return spawned.inspect(|_| drop(sender.send(committer))),
        }
    }
}

impl Log {
    /// Starts the log's thread. Its log lines belong to the current [`Span`].
    pub fn start(mut appender: Appender, options: Options) -> Result<Log, LogError> {
        let span = Span::current();
        appender.set_span(span.clone());
        appender.watch();
        let (path, fs) = (appender.path().to_path_buf(), appender.fs.clone());
        remove_probe(&*fs, &path);
        let counters = appender.counters.clone();
        let scheduler = appender.fs.scheduler();
        let batching_delay = match options.sync {
            SyncPolicy::Always | SyncPolicy::OnRequest => Duration::ZERO,
            SyncPolicy::DurableOnly => BATCHING_DELAY,
        };
        let queue = Arc::new(Queue::new(
            options.max_bytes,
            options.max_batches,
            batching_delay,
        ));
        let (stats, compacting) = (
            Arc::new(LogStats::default()),
            Arc::new(AtomicBool::new(false)),
        );
        let committer = Committer::new(
            appender,
            options.sync,
            queue.clone(),
            stats.clone(),
            compacting.clone(),
        );
        let thread = match scheduler {
            Some(scheduler) => {
                let wake = unthreaded::start(&*scheduler, &queue, &counters);
                queue.schedule(committer, wake);
                None
            }
            None => {
                let spawned = spawn_thread(committer, &queue, &path);
                let failed = |error| LogError::Thread {
                    file: path.clone(),
                    error,
                };
                Some(spawned.map_err(failed)?)
            }
        };
        Ok(Log {
            path,
            fs,
            queue,
            stats,
            compacting,
            counters,
            was_stalled: AtomicBool::new(false),
            thread: Mutex::new(thread),
            span,
        })
    }

    /// Returns the file's absolute path with links resolved.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn file_system(&self) -> &dyn FileSystem {
        &*self.fs
    }

    pub fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    /// Submits a batch without waiting.
    pub fn try_submit(&self, batch: Batch) -> Result<(), SubmitError> {
        self.queue.submit(batch)
    }

    /// Submits a batch for a caller that can block on I/O. If committing on this thread is faster
    /// than waking the log's thread, returns a permit, which the caller must use at once.
    pub fn submit_inline(&self, batch: Batch) -> Result<Option<CommitPermit>, SubmitError> {
        let committer = self.queue.submit_inline(batch)?;
        Ok(committer.map(|committer| CommitPermit::new(self.queue.clone(), committer)))
    }

    /// Calls `waker` once when a batch of that size may fit into the queue: immediately, or from
    /// the log's thread.
    pub fn on_space(&self, size_hint: usize, waker: Box<dyn FnOnce() + Send>) {
        self.queue.on_space(size_hint, waker);
    }

    /// Accepts batches again after a failure. Call it when the `done` callbacks of all submitted
    /// batches have run, and the caller's state is back at the last successful batch. The next
    /// batch repairs the file, and fails if that is not yet possible.
    pub fn resume(&self) {
        self.queue.resume();
    }

    /// Replaces the file by the records of `snapshot`, which runs on another thread, and everything
    /// that is submitted from now on. The snapshot must be the state after exactly the batches
    /// submitted so far. If one of them fails, the compaction fails, too. `done` is called on one
    /// of the log's threads.
    ///
    /// A schema conversion becomes durable the same way. The caller must then hold back later
    /// batches until `done` is called.
    pub fn begin_compaction(
        &self,
        snapshot: impl FnOnce(&mut RecordWriter) -> Result<(), LogError> + Send + 'static,
        done: impl FnOnce(Result<CompactionStats, Arc<LogError>>) + Send + 'static,
    ) -> Result<(), Arc<LogError>> {
        if self.compacting.swap(true, Ordering::AcqRel) {
            return Err(Arc::new(LogError::CompactionRunning {
                file: self.path.clone(),
            }));
        }
        let (began, counters) = (Instant::now(), self.counters.clone());
        let compaction = Compaction {
            snapshot: Box::new(snapshot),
            done: Box::new(move |result| {
                counters.count_rewriting(began, &result);
                done(result);
            }),
        };
        self.queue
            .push(QueueItem::Compact(compaction), false)
            .map_err(|returned| {
                self.compacting.store(false, Ordering::Release);
                returned.1.unwrap_or_else(|| {
                    Arc::new(LogError::Closed {
                        file: self.path.clone(),
                    })
                })
            })
    }

    /// Returns the failure that blocks new batches until [`Log::resume`] is called, or `None` if there is none.
    pub fn failure(&self) -> Option<Arc<LogError>> {
        self.queue.failed()
    }

    /// Asks the log's thread to check whether the file was deleted or replaced, and logs the start and end of a disk
    /// stall. Call it about once a second. Does not block.
    pub fn check(&self) {
        // Skip the check on a simulated disk: nothing deletes files there, and each extra round takes time.
        if !self.queue.is_scheduled() {
            self.queue.push_check();
        }
        let (path, is_stalled) = (self.path.display(), self.counters.is_stalled());
        match (
            self.was_stalled.swap(is_stalled, Ordering::Relaxed),
            is_stalled,
        ) {
            (false, true) => {
                let (file, seconds) = (self.path.clone(), STALL_TIME.as_secs());
                tracing::error!(parent: &self.span, "{}", LogError::Stalled { file, seconds });
            }
            (true, false) => tracing::info!(parent: &self.span, "{path}: the disk responds again"),
            _ => {}
        }
    }

    /// Returns the log's sizes and state.
    pub fn status(&self) -> Status {
        Status {
            size: self.stats.size.load(Ordering::Acquire),
            base: self.stats.base.load(Ordering::Acquire),
            records: self.stats.records.load(Ordering::Acquire),
            compacting: self.compacting.load(Ordering::Acquire),
            failed: self
                .counters
                .obstacle(&self.path)
                .or_else(|| self.queue.failed()),
            displaced: self.counters.displacement(&self.path).map(Arc::new),
        }
    }

    /// Commits and syncs the queued batches and stops the log. A compaction in progress is
    /// cancelled once its snapshot has been written, so a snapshot must not own the log.
    pub fn close(&self) -> Result<(), LogError> {
        self.queue.close();
        if self.queue.is_scheduled() {
            return unthreaded::finish(&self.queue);
        }
        // A `done` callback has dropped the log. It runs on the thread that commits, which cannot
        // wait for itself.
        if self.queue.is_committing_on_this_thread() {
            return Ok(());
        }
        let thread = self
            .thread
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        match thread {
            // The log's own thread cannot join itself either.
            Some(thread) if thread.thread().id() == std::thread::current().id() => Ok(()),
            Some(thread) => thread.join().unwrap_or_else(|_| {
                Err(LogError::Closed {
                    file: self.path.clone(),
                })
            }),
            None => Ok(()),
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::error!(parent: &self.span, "{error}");
        }
    }
}

/// Runs the log's thread, which commits all batches that are not committed with a [`CommitPermit`].
fn run(mut committer: Box<Committer>, queue: &Queue<Committer>) -> Result<(), LogError> {
    let _span = committer.span().clone().entered();
    let mut items = VecDeque::new();
    loop {
        let is_open;
        (committer, is_open) = queue.take(committer, &mut items);
        if !is_open {
            return committer.finish();
        }
        committer.run_round(&mut items);
    }
}
