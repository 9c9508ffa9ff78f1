//! Runs log writers as tasks, with a simulated disk's delay before each round of writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ovsdb_file::testing::{Faults, SimulatedDisk};
use ovsdb_file::{LogScheduler, ScheduledLog, WakeCallback};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::draws::{delay, draws};

/// Schedules the log writers of one member.
#[derive(Debug)]
pub struct DelayedLogScheduler {
    seed: u64,
    member: u64,
    /// The number of tasks so far. Each has its own random numbers.
    started: AtomicU64,
    disk_delay: Arc<DiskDelay>,
}

/// The write delay of a disk.
#[derive(Debug)]
pub struct DiskDelay {
    /// The usual maximum in microseconds, see [`delay`].
    max_delay: AtomicU64,
    /// The time that each round of writes takes in addition, in milliseconds.
    slow_sync: AtomicU64,
    /// The end of the last stall. The disk writes nothing before.
    stalled_until: Mutex<Instant>,
    /// The disk and its faults for the next round of writes only, or `None` if no such failure is planned.
    failure: Mutex<Option<(SimulatedDisk, Faults)>>,
}

impl DiskDelay {
    /// Creates the delay of a disk that usually takes up to `max_delay` microseconds for a write.
    pub fn new(max_delay: u64) -> Arc<DiskDelay> {
        Arc::new(DiskDelay {
            max_delay: AtomicU64::new(max_delay),
            slow_sync: AtomicU64::new(0),
            stalled_until: Mutex::new(Instant::now()),
            failure: Mutex::default(),
        })
    }

    /// Sets the usual maximum delay in microseconds.
    pub fn set_max_delay(&self, max: u64) {
        self.max_delay.store(max, Ordering::Relaxed);
    }

    /// Sets the time that each round of writes takes in addition, in milliseconds.
    pub fn set_slow_sync(&self, time: u64) {
        self.slow_sync.store(time, Ordering::Relaxed);
    }

    /// Stops all writes for some time.
    pub fn stall(&self, time: Duration) {
        let mut until = self.stalled_until.lock();
        *until = until.max(Instant::now() + time);
    }

    /// Gives the disk faults for the next round of writes only.
    pub fn fail_once(&self, disk: SimulatedDisk, faults: Faults) {
        *self.failure.lock() = Some((disk, faults));
    }

    /// Cancels a failure that has not happened yet.
    pub fn cancel_failure(&self) {
        *self.failure.lock() = None;
    }

    /// Runs a round of writes. Returns whether the log is still open.
    fn run_round(&self, log: &dyn ScheduledLog) -> bool {
        let Some((disk, faults)) = self.failure.lock().take() else {
            return log.step();
        };
        disk.set_faults(faults);
        let is_open = log.step();
        disk.set_faults(Faults::default());
        is_open
    }

    async fn wait(&self, seed: u64, purpose: &[u64]) {
        let max = self.max_delay.load(Ordering::Relaxed);
        let sync = Duration::from_millis(self.slow_sync.load(Ordering::Relaxed));
        sleep(sync + delay(&mut draws(seed, purpose), max)).await;
        let until = *self.stalled_until.lock();
        sleep_until(until).await;
    }
}

impl DelayedLogScheduler {
    /// Creates the scheduler of a member's log writers.
    pub fn new(seed: u64, member: usize, disk_delay: Arc<DiskDelay>) -> Arc<DelayedLogScheduler> {
        Arc::new(DelayedLogScheduler {
            seed,
            member: member as u64,
            started: AtomicU64::new(0),
            disk_delay,
        })
    }

    fn next_task(&self) -> u64 {
        self.started.fetch_add(1, Ordering::Relaxed)
    }
}

impl LogScheduler for DelayedLogScheduler {
    fn start(&self, steps: Box<dyn ScheduledLog>) -> WakeCallback {
        let work = Arc::new(Notify::new());
        let wake = work.clone();
        let (seed, member, log, disk_delay) = (
            self.seed,
            self.member,
            self.next_task(),
            self.disk_delay.clone(),
        );
        tokio::spawn(async move {
            for round in 0.. {
                match steps.idle_timeout() {
                    Some(idle) => drop(timeout(idle, work.notified()).await),
                    None => work.notified().await,
                }
                disk_delay.wait(seed, &[member, log, round]).await;
                if !disk_delay.run_round(&*steps) {
                    return;
                }
            }
        });
        Box::new(move || wake.notify_one())
    }

    fn spawn(&self, work: Box<dyn FnOnce() + Send>) {
        let (seed, member, log, disk_delay) = (
            self.seed,
            self.member,
            self.next_task(),
            self.disk_delay.clone(),
        );
        tokio::spawn(async move {
            disk_delay.wait(seed, &[member, log]).await;
            work();
        });
    }
}
