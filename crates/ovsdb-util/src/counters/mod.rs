//! Counters, gauges and histograms of a running server.
//!
//! They are atomics: an update takes a few nanoseconds, never blocks, and needs no lookup by name.
//! The programs that export them define their names and formats. Values that are read one after the
//! other may belong to slightly different times.

mod histogram;
mod labeled;

use std::sync::atomic::{AtomicU64, Ordering};

pub use histogram::{BUCKET_BOUNDS, Histogram, HistogramValues};
pub use labeled::{CounterLabel, LabeledCounters};

/// A number that only increases.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Creates a counter at 0.
    pub const fn new() -> Counter {
        Counter(AtomicU64::new(0))
    }

    pub fn increment(&self) {
        self.add(1);
    }

    pub fn add(&self, number: u64) {
        self.0.fetch_add(number, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The sum of a value that several contributors have, such as the bytes that each session uses.
#[derive(Debug, Default)]
pub struct Gauge(AtomicU64);

impl Gauge {
    /// Replaces one contributor's previous value `before` by `after`.
    pub fn change(&self, before: u64, after: u64) {
        if before != after {
            self.0
                .fetch_add(after.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// Returns the sum of all contributors' values.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counter_adds_up_and_gauge_follows_changes() {
        let counter = Counter::new();
        counter.increment();
        counter.add(4);
        assert_eq!(counter.get(), 5);
        let gauge = Gauge::default();
        gauge.change(0, 7);
        gauge.change(0, 5);
        gauge.change(7, 2);
        gauge.change(5, 0);
        assert_eq!(gauge.get(), 2);
    }
}
