//! Event counters: `coverage/show` and `coverage/read-counter` (ovs-appctl(8)).

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ovsdb_util::panics::restart_after_panic;
use parking_lot::Mutex;
use rustc_hash::FxHasher;

use crate::control::Commands;

/// Totals of events by name. All snapshots have the same names.
pub type Totals = BTreeMap<String, u64>;

/// Function that returns the current totals.
type Source = Box<dyn Fn() -> Totals + Send + Sync>;

const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(5);
const SNAPSHOTS_PER_MINUTE: usize = 12;
const MINUTES_PER_HOUR: usize = 60;

/// Snapshots of the last hour.
#[derive(Default)]
struct CoverageHistory {
    /// Snapshots of the last minute, oldest first.
    snapshots: VecDeque<Totals>,
    /// Snapshots of the last hour, one per minute, oldest first.
    minutes: VecDeque<Totals>,
    /// Number of snapshots since the last one in `minutes`.
    since: usize,
}

struct Coverage {
    source: Source,
    past: Mutex<CoverageHistory>,
}

/// Adds the commands. Must be called inside a tokio runtime, which takes the snapshots.
pub fn register(commands: &mut Commands, source: impl Fn() -> Totals + Send + Sync + 'static) {
    let source: Source = Box::new(source);
    let now = source();
    let past = CoverageHistory {
        snapshots: VecDeque::from([now.clone()]),
        minutes: VecDeque::from([now]),
        since: 0,
    };
    let coverage = Arc::new(Coverage {
        source,
        past: Mutex::new(past),
    });
    let watched = Arc::downgrade(&coverage);
    tokio::spawn(restart_after_panic(move || watch(Weak::clone(&watched))));
    let shown = Arc::clone(&coverage);
    commands.register("coverage/show", Some(""), 0, 0, move |_| {
        let totals = (shown.source)();
        std::future::ready(Ok(shown.past.lock().show(&totals)))
    });
    let usage = Some("COUNTER");
    commands.register("coverage/read-counter", usage, 1, 1, move |names| {
        let total = (coverage.source)().get(&names.concat()).copied();
        let total = total.ok_or_else(|| "No such counter".to_owned());
        std::future::ready(total.map(|total| format!("{total}\n")))
    });
}

async fn watch(coverage: Weak<Coverage>) {
    let mut interval = tokio::time::interval_at(
        tokio::time::Instant::now() + SNAPSHOT_INTERVAL,
        SNAPSHOT_INTERVAL,
    );
    loop {
        interval.tick().await;
        let Some(coverage) = coverage.upgrade() else {
            return;
        };
        let now = (coverage.source)();
        coverage.past.lock().keep(now);
    }
}

impl CoverageHistory {
    fn keep(&mut self, now: Totals) {
        self.since += 1;
        if self.since == SNAPSHOTS_PER_MINUTE {
            self.since = 0;
            keep(&mut self.minutes, MINUTES_PER_HOUR, now.clone());
        }
        keep(&mut self.snapshots, SNAPSHOTS_PER_MINUTE, now);
    }

    fn show(&self, totals: &Totals) -> String {
        let mut text = format!(
            "Event coverage, avg rate over last: {} seconds, last minute, last hour,  hash={:08x}:\n",
            SNAPSHOT_INTERVAL.as_secs(),
            fingerprint(totals)
        );
        let newest = self.snapshots.back();
        let before = self.snapshots.iter().nth_back(1).or(newest);
        let mut never = 0;
        for (name, total) in totals {
            if *total == 0 {
                never += 1;
                continue;
            }
            let at = |totals: Option<&Totals>| {
                totals
                    .and_then(|totals| totals.get(name))
                    .copied()
                    .unwrap_or(0)
            };
            let rate = |from, seconds: f64| at(newest).saturating_sub(at(from)) as f64 / seconds;
            let second = rate(before, SNAPSHOT_INTERVAL.as_secs_f64());
            let minute = rate(self.snapshots.front(), 60.0);
            let hour = rate(self.minutes.front(), 3600.0);
            // Writing to a string cannot fail.
            let _ = writeln!(
                text,
                "{name:<24} {second:5.1}/sec {minute:9.3}/sec {hour:13.4}/sec   total: {total}"
            );
        }
        let _ = writeln!(text, "{never} events never hit");
        text
    }
}

/// Adds a snapshot and drops those older than `limit` intervals.
fn keep(snapshots: &mut VecDeque<Totals>, limit: usize, now: Totals) {
    snapshots.push_back(now);
    while snapshots.len() > limit + 1 {
        snapshots.pop_front();
    }
}

/// Returns a hash that is equal for programs with similar totals.
fn fingerprint(totals: &Totals) -> u32 {
    let mut hasher = FxHasher::default();
    for (name, total) in totals {
        (name, total.checked_ilog2()).hash(&mut hasher);
    }
    (hasher.finish() >> 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn totals(all: &[(&str, u64)]) -> Totals {
        let all = all.iter();
        all.map(|(name, total)| ((*name).to_owned(), *total))
            .collect()
    }

    #[test]
    fn rates_cover_whole_intervals() {
        let mut past = CoverageHistory::default();
        for interval in 0..=u64::try_from(SNAPSHOTS_PER_MINUTE).unwrap_or(0) {
            past.keep(totals(&[("happens", 100 + 10 * interval), ("never", 0)]));
        }
        let text = past.show(&totals(&[("happens", 1000), ("never", 0)]));
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].starts_with(
            "Event coverage, avg rate over last: 5 seconds, last minute, last hour,  hash="
        ));
        assert_eq!(
            lines[1..],
            [
                "happens                    2.0/sec     2.000/sec        0.0028/sec   total: 1000",
                "1 events never hit"
            ]
        );
    }
}
