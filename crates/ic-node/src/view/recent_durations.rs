//! Computes quantiles over the last few minutes from cumulative histograms.

use std::collections::VecDeque;
use std::time::Duration;

use ic_view::view::Timestamp;
use ovsdb_util::counters::{BUCKET_BOUNDS, HistogramValues};

/// Time between two samples, in milliseconds.
const SAMPLE_INTERVAL: u64 = 60_000;
/// Number of samples. Together they reach back five to six minutes.
const MAX_SAMPLES: usize = 6;

/// Cumulative counts per bucket, and the count of all durations.
type Counts = [u64; BUCKET_BOUNDS.len() + 1];

/// The durations of the last minutes in one or more histograms.
#[derive(Debug, Default)]
pub struct RecentDurations {
    samples: VecDeque<(Timestamp, Counts)>,
}

impl RecentDurations {
    /// Returns the 99th percentile of the last few minutes' durations, in milliseconds, or `None` if there were none.
    pub fn percentile_99(
        &mut self,
        now: Timestamp,
        histograms: impl IntoIterator<Item = HistogramValues>,
    ) -> Option<f64> {
        let mut current: Counts = [0; BUCKET_BOUNDS.len() + 1];
        for values in histograms {
            let counts = values.cumulative_counts.iter().chain([&values.count]);
            for (sum, count) in current.iter_mut().zip(counts) {
                *sum = sum.saturating_add(*count);
            }
        }
        let total = |counts: &Counts| counts[BUCKET_BOUNDS.len()];
        // The histograms restart from 0 when a member is restarted.
        if let Some((_, last)) = self.samples.back()
            && total(last) > total(&current)
        {
            self.samples.clear();
        }
        let oldest = self.samples.front().map(|(_, counts)| *counts);
        let is_due = |(at, _): &(Timestamp, Counts)| now.saturating_sub(*at) >= SAMPLE_INTERVAL;
        if self.samples.back().is_none_or(is_due) {
            self.samples.push_back((now, current));
            if self.samples.len() > MAX_SAMPLES {
                self.samples.pop_front();
            }
        }
        let oldest = oldest.unwrap_or([0; BUCKET_BOUNDS.len() + 1]);
        let mut recent = current;
        for (count, before) in recent.iter_mut().zip(oldest) {
            *count = count.saturating_sub(before);
        }
        quantile(&recent, 99)
    }
}

/// Returns a percentile in milliseconds, interpolating linearly within a bucket.
fn quantile(counts: &Counts, percent: u64) -> Option<f64> {
    let total = counts[BUCKET_BOUNDS.len()];
    if total == 0 {
        return None;
    }
    let rank = total.saturating_mul(percent).div_ceil(100);
    let milliseconds = |bound: Duration| bound.as_secs_f64() * 1000.0;
    let bucket = counts.partition_point(|count| *count < rank);
    let Some(upper) = BUCKET_BOUNDS.get(bucket) else {
        // Longer than the last bound.
        return BUCKET_BOUNDS.last().copied().map(milliseconds);
    };
    let (below, lower) = match bucket {
        0 => (0, Duration::ZERO),
        _ => (counts[bucket - 1], BUCKET_BOUNDS[bucket - 1]),
    };
    let within = counts[bucket].saturating_sub(below).max(1);
    let share =
        Duration::from_secs(rank - below).as_secs_f64() / Duration::from_secs(within).as_secs_f64();
    Some(milliseconds(lower) + share * milliseconds(upper.saturating_sub(lower)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb_util::counters::Histogram;

    #[test]
    fn only_recent_durations_count() {
        let (histogram, mut recent) = (Histogram::default(), RecentDurations::default());
        let mut at = |minute: u64, histogram: &Histogram| {
            recent.percentile_99(minute * SAMPLE_INTERVAL, [histogram.values()])
        };
        assert_eq!(at(0, &histogram), None);
        for _ in 0..1000 {
            histogram.observe(Duration::from_secs(8));
        }
        let slow = at(1, &histogram).expect("durations");
        assert!((5000.0..=10_000.0).contains(&slow), "{slow}");
        for minute in 2..8 {
            histogram.observe(Duration::from_micros(700));
            at(minute, &histogram);
        }
        let fast = at(8, &histogram).expect("durations");
        assert!((0.5..=1.0).contains(&fast), "{fast}");
        // The member has restarted.
        assert_eq!(at(9, &Histogram::default()), None);
    }
}
