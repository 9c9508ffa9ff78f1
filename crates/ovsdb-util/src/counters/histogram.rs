//! Histograms of durations with fixed buckets.

use std::time::Duration;

use crate::counters::Counter;

const fn us(number: u64) -> Duration {
    Duration::from_micros(number)
}

const fn ms(number: u64) -> Duration {
    Duration::from_millis(number)
}

/// The inclusive upper bounds of the buckets. One more bucket has the durations above the last
/// bound.
pub const BUCKET_BOUNDS: [Duration; 20] = [
    us(25),
    us(50),
    us(100),
    us(250),
    us(500),
    ms(1),
    us(2500),
    ms(5),
    ms(10),
    ms(25),
    ms(50),
    ms(100),
    ms(250),
    ms(500),
    ms(1000),
    ms(2500),
    ms(5000),
    ms(10_000),
    ms(30_000),
    ms(60_000),
];

#[derive(Debug, Default)]
pub struct Histogram {
    buckets: [Counter; BUCKET_BOUNDS.len() + 1],
    nanoseconds: Counter,
}

/// The values of a histogram at one time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistogramValues {
    /// The number of durations up to each of [`BUCKET_BOUNDS`], cumulative as in Prometheus.
    pub cumulative_counts: [u64; BUCKET_BOUNDS.len()],
    /// The number of all durations.
    pub count: u64,
    /// The sum of all durations.
    pub sum: Duration,
}

impl Histogram {
    pub fn observe(&self, duration: Duration) {
        let bucket = BUCKET_BOUNDS.partition_point(|bound| *bound < duration);
        self.buckets[bucket].increment();
        self.nanoseconds
            .add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX));
    }

    pub fn values(&self) -> HistogramValues {
        let mut count = 0;
        let mut next = |bucket: &Counter| {
            count += bucket.get();
            count
        };
        let mut cumulative_counts = [0; BUCKET_BOUNDS.len()];
        for (sum, bucket) in cumulative_counts.iter_mut().zip(&self.buckets) {
            *sum = next(bucket);
        }
        next(&self.buckets[BUCKET_BOUNDS.len()]);
        HistogramValues {
            cumulative_counts,
            count,
            sum: Duration::from_nanos(self.nanoseconds.get()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_inclusive() {
        assert!(BUCKET_BOUNDS.is_sorted());
        let histogram = Histogram::default();
        for duration in [us(0), us(25), us(26), ms(60_000), ms(60_001)] {
            histogram.observe(duration);
        }
        let values = histogram.values();
        assert_eq!(values.cumulative_counts[..3], [2, 3, 3]);
        assert_eq!(values.cumulative_counts[18..], [3, 4]);
        assert_eq!(values.count, 5);
        assert_eq!(values.sum, us(51) + ms(120_001));
    }
}
