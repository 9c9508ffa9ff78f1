//! Execution times: `ovsdb-server/perf-counters-show` and `ovsdb-server/perf-counters-clear`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::control::Commands;

/// Number of executions and their total time, by name.
pub type Timings = BTreeMap<String, (u64, Duration)>;

pub fn register(commands: &mut Commands, source: impl Fn() -> Timings + Send + Sync + 'static) {
    let source = Arc::new(source);
    // Values at the last `perf-counters-clear`, which are subtracted.
    let cleared = Arc::new(Mutex::new(Timings::new()));
    let (source_now, cleared_now) = (Arc::clone(&source), Arc::clone(&cleared));
    let show = move |_| {
        let text = show(&source_now(), &cleared_now.lock());
        std::future::ready(Ok(text))
    };
    commands.register("ovsdb-server/perf-counters-show", Some(""), 0, 0, show);
    let clear = move |_| {
        *cleared.lock() = source();
        std::future::ready(Ok(String::new()))
    };
    commands.register("ovsdb-server/perf-counters-clear", Some(""), 0, 0, clear);
}

/// Returns the columns of `ovsdb-server`: name, number of executions, total, average. The unit is nanoseconds,
/// not instructions as in `ovsdb-server`.
fn show(timings: &Timings, cleared: &Timings) -> String {
    if timings.is_empty() {
        return "performance counter has never been hit\n".to_owned();
    }
    let line = |(name, (number, time)): (&String, &(u64, Duration))| {
        let (before, spent) = cleared.get(name).copied().unwrap_or_default();
        let number = number.saturating_sub(before);
        let time = time.saturating_sub(spent).as_nanos();
        let each = match number {
            0 => 0.0,
            number => time as f64 / number as f64,
        };
        format!("{name:<40} {number:12} {time:12} {each:12.1}\n")
    };
    timings.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleared_values_are_subtracted() {
        let ms = Duration::from_millis;
        let timings = Timings::from([("sync".to_owned(), (5, ms(30)))]);
        let before = Timings::from([("sync".to_owned(), (2, ms(10)))]);
        assert_eq!(
            show(&timings, &before),
            format!(
                "{:<40} {:12} {:12} {:12.1}\n",
                "sync", 3, 20_000_000, 6666666.7
            )
        );
        let none = format!("{:<40} {:12} {:12} {:12.1}\n", "sync", 0, 0, 0.0);
        assert_eq!(show(&timings, &timings), none);
        let hit = show(&Timings::new(), &before);
        assert_eq!(hit, "performance counter has never been hit\n");
    }
}
