//! Collects samples and writes them in Prometheus's text format.

use std::collections::BTreeMap;

use ovsdb_util::counters::{BUCKET_BOUNDS, Histogram};
use prometheus::proto::{self, MetricFamily, MetricType};
use prometheus::{Result, TextEncoder};

use super::catalogue::{Metric, MetricKind};

/// The collected samples, by the name of their metric.
#[derive(Debug, Default)]
pub struct Exposition(BTreeMap<&'static str, MetricFamily>);

impl Exposition {
    /// Adds a sample of a counter or a gauge. `labels` are the values of the metric's labels, in their order.
    pub fn add(&mut self, metric: &Metric, labels: &[&str], value: f64) {
        let mut sample = proto::Metric::from_label(pairs(metric, labels));
        if metric.kind == MetricKind::Counter {
            let mut counter = proto::Counter::default();
            counter.set_value(value);
            sample.set_counter(counter);
        } else {
            let mut gauge = proto::Gauge::default();
            gauge.set_value(value);
            sample.set_gauge(gauge);
        }
        self.push(metric, sample);
    }

    /// Adds a sample of a counter or a gauge with an integer value.
    pub fn number(&mut self, metric: &Metric, labels: &[&str], value: u64) {
        self.add(metric, labels, float(value));
    }

    /// Adds a sample of a gauge with the value 1 for true and 0 for false.
    pub fn flag(&mut self, metric: &Metric, labels: &[&str], value: bool) {
        self.number(metric, labels, u64::from(value));
    }

    pub fn histogram(&mut self, metric: &Metric, labels: &[&str], histogram: &Histogram) {
        let values = histogram.values();
        let buckets = BUCKET_BOUNDS
            .iter()
            .zip(values.cumulative_counts)
            .map(|(bound, count)| {
                let mut bucket = proto::Bucket::default();
                bucket.set_upper_bound(bound.as_secs_f64());
                bucket.set_cumulative_count(count);
                bucket
            });
        let mut histogram = proto::Histogram::default();
        histogram.set_bucket(buckets.collect());
        histogram.set_sample_count(values.count);
        histogram.set_sample_sum(values.sum.as_secs_f64());
        let mut sample = proto::Metric::from_label(pairs(metric, labels));
        sample.set_histogram(histogram);
        self.push(metric, sample);
    }

    fn push(&mut self, metric: &Metric, sample: proto::Metric) {
        let family = self.0.entry(metric.name).or_insert_with(|| {
            let mut family = MetricFamily::default();
            family.set_name(metric.name.to_owned());
            family.set_help(metric.help.to_owned());
            family.set_field_type(match metric.kind {
                MetricKind::Counter => MetricType::COUNTER,
                MetricKind::Gauge => MetricType::GAUGE,
                MetricKind::Histogram => MetricType::HISTOGRAM,
            });
            family
        });
        family.mut_metric().push(sample);
    }

    /// Returns the samples in Prometheus's text format, sorted by metric.
    ///
    /// # Errors
    /// If a metric is invalid.
    pub fn text(self) -> Result<String> {
        let families: Vec<MetricFamily> = self.0.into_values().collect();
        TextEncoder::new().encode_to_string(&families)
    }
}

fn pairs(metric: &Metric, labels: &[&str]) -> Vec<proto::LabelPair> {
    debug_assert_eq!(metric.labels.len(), labels.len(), "{}", metric.name);
    let pairs = metric.labels.iter().zip(labels).map(|(name, value)| {
        let mut pair = proto::LabelPair::default();
        pair.set_name((*name).to_owned());
        pair.set_value((*value).to_owned());
        pair
    });
    pairs.collect()
}

/// Converts an integer to a Prometheus value. Values above 2^53 are rounded.
#[allow(clippy::cast_precision_loss)]
pub fn float(number: u64) -> f64 {
    number as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::metrics::catalogue::{ERRORS, FSYNC_DURATION, SESSIONS};
    use std::time::Duration;

    #[test]
    fn samples_are_grouped_by_metric() {
        let mut exposition = Exposition::default();
        exposition.number(&SESSIONS, &["N"], 3);
        exposition.number(&ERRORS, &["N", "timed out"], 1);
        exposition.number(&SESSIONS, &["S\"\\"], 1 << 40);
        let text = exposition.text().expect("text");
        let expected = "\
# HELP ovn_ic_db_errors_total Errors returned to clients, by OVSDB error name or `other`.
# TYPE ovn_ic_db_errors_total counter
ovn_ic_db_errors_total{database=\"N\",error=\"timed out\"} 1
# HELP ovn_ic_db_sessions Open client connections.
# TYPE ovn_ic_db_sessions gauge
ovn_ic_db_sessions{database=\"N\"} 3
ovn_ic_db_sessions{database=\"S\\\"\\\\\"} 1099511627776
";
        assert_eq!(text, expected);
    }

    #[test]
    fn histogram_buckets_are_in_seconds() {
        let histogram = Histogram::default();
        histogram.observe(Duration::from_micros(30));
        histogram.observe(Duration::from_secs(90));
        let mut exposition = Exposition::default();
        exposition.histogram(&FSYNC_DURATION, &["N"], &histogram);
        let text = exposition.text().expect("text");
        for line in [
            "ovn_ic_db_fsync_duration_seconds_bucket{database=\"N\",le=\"0.000025\"} 0",
            "ovn_ic_db_fsync_duration_seconds_bucket{database=\"N\",le=\"0.00005\"} 1",
            "ovn_ic_db_fsync_duration_seconds_bucket{database=\"N\",le=\"60\"} 1",
            "ovn_ic_db_fsync_duration_seconds_bucket{database=\"N\",le=\"+Inf\"} 2",
            "ovn_ic_db_fsync_duration_seconds_sum{database=\"N\"} 90.00003",
            "ovn_ic_db_fsync_duration_seconds_count{database=\"N\"} 2",
        ] {
            assert!(text.lines().any(|other| other == line), "{line}\n{text}");
        }
    }
}
