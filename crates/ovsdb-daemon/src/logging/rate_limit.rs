//! The rate limit of warnings and errors, with the limits and the message of `ovsdb-server`.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ovsdb_util::TokenBucket;
use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::{Level, Metadata};

use crate::logging::modules;
use crate::logging::modules::COUNT;

/// Maximum number of lines that one call site can log at once. More lines are dropped and counted.
const MAX_BURST: u32 = 60;
/// Time after which a call site can log one more line.
const REFILL_INTERVAL: Duration = Duration::from_secs(1);

/// Whether a line is written.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RateDecision {
    /// The line is written.
    Write,
    /// The line is written, after this message about the dropped ones before it.
    After(String),
    /// The line is dropped.
    Drop,
}

/// The token buckets of all call sites.
pub(crate) struct LineRateLimit {
    /// Modules without a limit.
    unlimited: [AtomicBool; COUNT],
    /// The buckets of the call sites that have logged a warning or an error. Their number is limited by the code.
    buckets: Mutex<HashMap<Identifier, Bucket>>,
}

/// The limit of one call site, and the lines that it has dropped.
struct Bucket {
    tokens: TokenBucket,
    /// The number of lines dropped since the last one that was written.
    dropped: u64,
    first_dropped: Instant,
    last_dropped: Instant,
}

impl LineRateLimit {
    pub(crate) fn new() -> LineRateLimit {
        LineRateLimit {
            unlimited: [const { AtomicBool::new(false) }; COUNT],
            buckets: Mutex::default(),
        }
    }

    /// Turns the limit on or off for a module, or for all modules (`None`).
    pub(crate) fn set_limited(&self, module: Option<&str>, limited: bool) {
        let only = module.map(modules::index_of);
        for (index, slot) in self.unlimited.iter().enumerate() {
            if only.is_none_or(|only| only == Some(index)) {
                slot.store(!limited, Ordering::Relaxed);
            }
        }
    }

    /// Returns whether the limit applies to a module.
    pub(crate) fn is_limited(&self, module: usize) -> bool {
        !self.unlimited[module].load(Ordering::Relaxed)
    }

    /// Returns whether an event is written. Events below level warning have no limit.
    pub(crate) fn check(
        &self,
        metadata: &Metadata<'_>,
        module: usize,
        now: Instant,
    ) -> RateDecision {
        if *metadata.level() > Level::WARN || !self.is_limited(module) {
            return RateDecision::Write;
        }
        let mut buckets = self.buckets.lock();
        let bucket = buckets.entry(metadata.callsite());
        bucket.or_insert_with(|| Bucket::new(now)).check(now)
    }
}

impl Bucket {
    fn new(now: Instant) -> Bucket {
        Bucket {
            tokens: TokenBucket::new(MAX_BURST, REFILL_INTERVAL, now),
            dropped: 0,
            first_dropped: now,
            last_dropped: now,
        }
    }

    fn check(&mut self, now: Instant) -> RateDecision {
        if !self.tokens.take(now) {
            if self.dropped == 0 {
                self.first_dropped = now;
            }
            self.last_dropped = now;
            self.dropped += 1;
            return RateDecision::Drop;
        }
        let seconds = |since: Instant| now.saturating_duration_since(since).as_secs();
        let (first, last) = (seconds(self.first_dropped), seconds(self.last_dropped));
        match std::mem::take(&mut self.dropped) {
            0 => RateDecision::Write,
            dropped => RateDecision::After(format!(
                "Dropped {dropped} log messages in last {first} seconds (most recently, {last} seconds ago) due to excessive rate"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_lines_are_reported_with_next_line() {
        let begin = Instant::now();
        let mut bucket = Bucket::new(begin);
        for _ in 0..MAX_BURST {
            assert_eq!(bucket.check(begin), RateDecision::Write);
        }
        assert_eq!(bucket.check(begin), RateDecision::Drop);
        assert_eq!(bucket.check(begin), RateDecision::Drop);
        let report = "Dropped 2 log messages in last 5 seconds (most recently, 5 seconds ago) due to excessive rate";
        let later = begin + 5 * REFILL_INTERVAL;
        assert_eq!(bucket.check(later), RateDecision::After(report.to_owned()));
        assert_eq!(bucket.check(later), RateDecision::Write);
    }
}
