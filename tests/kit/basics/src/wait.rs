//! Waits for a condition by polling it. This is the only polling loop of the tests.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

/// Time after which a wait fails. It only ends a test that hangs, so it is far longer than any wait on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(120);

const MIN_PAUSE: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// [`DEADLINE`], or the seconds in `TEST_DEADLINE`, which makes a test fail sooner while it is debugged.
static DEFAULT_DEADLINE: LazyLock<Duration> = LazyLock::new(|| {
    std::env::var("TEST_DEADLINE").map_or(DEADLINE, |seconds| {
        Duration::from_secs(seconds.parse().expect("seconds in TEST_DEADLINE"))
    })
});

/// One wait. The functions of this module cover the usual cases.
#[derive(Debug)]
pub struct Wait<'a> {
    what: &'a str,
    start: Instant,
    deadline: Duration,
    interval: Option<Duration>,
}

impl<'a> Wait<'a> {
    /// Starts to wait. A timeout names `what`.
    #[must_use]
    pub fn new(what: &'a str) -> Self {
        Self {
            what,
            start: Instant::now(),
            deadline: *DEFAULT_DEADLINE,
            interval: None,
        }
    }

    /// Sets a longer deadline, for work that takes minutes.
    #[must_use]
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }

    /// Polls at a fixed interval, for a benchmark that measures the wait.
    #[must_use]
    pub fn every(self, interval: Duration) -> Self {
        let interval = Some(interval);
        Self { interval, ..self }
    }

    /// Calls `condition` until it returns a value.
    ///
    /// # Errors
    /// If `condition` fails, or the deadline has passed.
    pub fn until<T>(self, mut condition: impl FnMut() -> Result<Option<T>>) -> Result<T> {
        loop {
            let attempt = Instant::now();
            if let Some(value) = condition()? {
                return Ok(value);
            }
            std::thread::sleep(self.pause_after(attempt)?);
        }
    }

    /// Calls `attempt` until it succeeds.
    ///
    /// # Errors
    /// The last error, when the deadline has passed.
    pub fn until_ok<T>(self, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        let mut last = None;
        let result = self.until(|| Ok(attempt().map_err(|error| last = Some(error)).ok()));
        result.map_err(|timeout| last.expect("a failed attempt").context(timeout))
    }

    /// Returns the pause after the attempt that began at `attempt`, or an error after the deadline.
    fn pause_after(&self, attempt: Instant) -> Result<Duration> {
        let (what, deadline) = (self.what, self.deadline);
        let waited = self.start.elapsed();
        ensure!(
            waited < deadline,
            "timeout after {deadline:?} waiting for: {what}"
        );
        // Polling must leave the CPUs to the programs that it waits for. So the pause grows with the wait, and with the
        // cost of an attempt, which may start a program.
        let pause = (waited / 8).max(attempt.elapsed() * 3);
        Ok(self.interval.unwrap_or(pause.clamp(MIN_PAUSE, MAX_PAUSE)))
    }
}

/// Calls `condition` until it returns a value.
///
/// # Errors
/// If `condition` fails, or the deadline has passed.
pub fn wait_for<T>(what: &str, condition: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    Wait::new(what).until(condition)
}

/// Calls `attempt` until it succeeds.
///
/// # Errors
/// The last error, when the deadline has passed.
pub fn eventually<T>(attempt: impl FnMut() -> Result<T>) -> Result<T> {
    Wait::new("an attempt that succeeds").until_ok(attempt)
}

/// Calls `condition` until it is true.
///
/// # Panics
/// If the deadline has passed.
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    if let Err(timeout) = wait_for(what, || Ok(condition().then_some(()))) {
        panic!("{timeout}");
    }
}

/// Calls `condition` until it is true, and lets other tasks run in between.
///
/// # Panics
/// If the deadline has passed.
pub async fn wait_until_async(what: &str, mut condition: impl FnMut() -> bool) {
    let wait = Wait::new(what);
    loop {
        let attempt = Instant::now();
        if condition() {
            return;
        }
        match wait.pause_after(attempt) {
            Ok(pause) => tokio::time::sleep(pause).await,
            Err(timeout) => panic!("{timeout}"),
        }
    }
}
