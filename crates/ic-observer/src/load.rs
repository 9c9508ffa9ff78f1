//! The history of this server's load over the last hour.

use std::collections::VecDeque;

use ic_view::view::{LoadSeries, Timestamp};

use crate::reports::member::MemberReport;

/// The time that each value covers, in milliseconds.
const INTERVAL: u64 = 60_000;

/// Number of values that are kept: an hour and the current one.
const MAX_VALUES: usize = 61;

/// Names and units of the series.
const SERIES: [(&str, &str); 4] = [
    ("changes", "/s"),
    ("transactions", "/s"),
    ("latency", "ms"),
    ("sync", "ms"),
];

/// The load of the last hour.
#[derive(Debug, Default)]
pub struct LoadHistory {
    /// One value for each of [`SERIES`]; the last one is the current one.
    values: VecDeque<[f64; SERIES.len()]>,
    minute: u64,
}

impl LoadHistory {
    /// Records the load in this server's own report.
    pub fn add(&mut self, now: Timestamp, report: &MemberReport) {
        let changes = report.databases.iter().map(|database| database.changes);
        let values = [
            changes.sum(),
            report.transactions,
            report.latency.unwrap_or(0.0),
            report.sync.unwrap_or(0.0),
        ];
        let minute = now / INTERVAL;
        if minute == self.minute {
            self.values.pop_back();
        }
        // Minutes without a report, as after the machine was suspended, have no load.
        let missing = if self.values.is_empty() {
            0
        } else {
            minute.saturating_sub(self.minute.saturating_add(1))
        };
        for _ in 0..missing.min(MAX_VALUES as u64) {
            self.values.push_back([0.0; SERIES.len()]);
        }
        self.values.push_back(values);
        while self.values.len() > MAX_VALUES {
            self.values.pop_front();
        }
        self.minute = minute;
    }

    pub fn series(&self) -> Vec<LoadSeries> {
        let series = SERIES
            .iter()
            .enumerate()
            .map(|(i, (name, unit))| LoadSeries {
                name: (*name).to_owned(),
                unit: (*unit).to_owned(),
                values: self.values.iter().map(|values| values[i]).collect(),
            });
        series.filter(|series| !series.values.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_minute_of_the_last_hour_has_a_value() {
        let mut load = LoadHistory::default();
        let mut add = |minute: u64, second: u64, transactions| {
            let report = MemberReport {
                transactions,
                ..MemberReport::default()
            };
            load.add(minute * INTERVAL + second * 1000, &report);
            let series = load.series();
            let series = series.iter().find(|series| series.name == "transactions");
            series.expect("the series").values.clone()
        };
        assert_eq!(add(100, 0, 1.0), [1.0]);
        assert_eq!(add(100, 2, 2.0), [2.0]);
        assert_eq!(add(101, 0, 3.0), [2.0, 3.0]);
        // The machine was suspended for two minutes.
        assert_eq!(add(104, 0, 4.0), [2.0, 3.0, 0.0, 0.0, 4.0]);
        let values = add(1000, 0, 5.0);
        assert_eq!((values.len(), values.last()), (MAX_VALUES, Some(&5.0)));
    }
}
