//! The monotonic clock of the view and the hold, which starts at the wall-clock time.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ic_observer::clock_step::ClockStep;
use ic_view::view::Timestamp;
use ovsdb_daemon::control::Commands;
pub use ovsdb_server::report::milliseconds;

/// The control command that advances this clock by a number of milliseconds. It is hidden: tests use it to skip the
/// delays before findings appear.
const SKIP_TIME: &str = "ovn-ic-db/skip-time";
/// Clock steps up to this many milliseconds are ignored. Otherwise rounding would keep shifting all times.
const TOLERANCE: i64 = 10;

/// The first reading of the monotonic clock, and the time of day at that moment.
static START: LazyLock<(Instant, Timestamp)> = LazyLock::new(|| (Instant::now(), time_of_day()));
/// The milliseconds that [`SKIP_TIME`] has added.
static SKIPPED: AtomicU64 = AtomicU64::new(0);

/// Returns the current time.
pub fn timestamp() -> Timestamp {
    timestamp_of(Instant::now())
}

/// Converts an instant to a timestamp, with the same result on every call.
pub fn timestamp_of(instant: Instant) -> Timestamp {
    let (start, time) = *START;
    let skipped = SKIPPED.load(Ordering::Relaxed);
    time.saturating_add(milliseconds(instant.saturating_duration_since(start)) + skipped)
}

/// Returns the time that tests have skipped.
pub fn skipped() -> Duration {
    Duration::from_millis(SKIPPED.load(Ordering::Relaxed))
}

/// Returns the time of the system clock, which can step.
pub fn time_of_day() -> Timestamp {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.map_or(0, milliseconds)
}

/// Returns the total step of the system clock since startup: `known`, unless the clock has stepped again.
pub fn step(known: ClockStep) -> ClockStep {
    step_between(known, [timestamp(), time_of_day(), timestamp()])
}

/// The thread can be preempted between readings, so the monotonic readings before and after the wall-clock reading only
/// give bounds for the step.
fn step_between(known: ClockStep, readings: [Timestamp; 3]) -> ClockStep {
    let [before, of_day, after] = readings.map(|time| i64::try_from(time).unwrap_or(i64::MAX));
    let (least, most) = (of_day - after, of_day - before);
    if (least - TOLERANCE..=most.saturating_add(TOLERANCE)).contains(&known.0) {
        known
    } else {
        ClockStep(most)
    }
}

/// Registers the control command that sets this clock ahead.
pub fn register_skip_time(commands: &mut Commands) {
    commands.register(SKIP_TIME, None, 1, 1, |arguments| {
        let time = arguments.concat().parse::<u32>();
        let skipped = time.map(|time| SKIPPED.fetch_add(time.into(), Ordering::Relaxed));
        let reply = skipped.map(|_| String::new());
        std::future::ready(reply.map_err(|_| "not a number of milliseconds".to_owned()))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_rounding_nor_an_interruption_is_a_step() {
        let step = |known, readings| step_between(ClockStep(known), readings).0;
        assert_eq!(step(0, [5_000, 5_001, 5_000]), 0);
        assert_eq!(step(0, [5_000, 7_000, 9_000]), 0);
        assert_eq!(step(0, [5_000, 7_000, 5_000]), 2_000);
        assert_eq!(step(2_000, [6_000, 7_999, 6_000]), 2_000);
        assert_eq!(step(2_000, [6_000, 1_000, 6_000]), -5_000);
    }
}
