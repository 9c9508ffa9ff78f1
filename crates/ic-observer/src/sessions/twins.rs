//! Detects two clusters that are registered under the same name. Each `ovn-ic` replaces the other's rows with its own,
//! 140 to 300 times a second.

use std::time::Duration;

use ic_view::view::Timestamp;

use crate::reports::member::Sighting;
use crate::time::Time;

/// Length of the detection window, in seconds.
const WINDOW: u32 = 10;

/// Number of seconds in the window in which each of the two must have written.
const MIN_BUSY_SECONDS: u32 = 7;

/// A session that has not written for this long is no longer a rival. This is shorter than [`MIN_BUSY_SECONDS`], so
/// that an `ovn-ic` that takes over from another is not mistaken for a second cluster.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// Returns the sessions that overwrite each other's rows of a zone, the longest connected first. Empty if there is one
/// writer.
pub fn twins<'a>(
    now: Timestamp,
    sightings: impl Iterator<Item = &'a Sighting>,
) -> Vec<&'a Sighting> {
    let window = (1 << WINDOW) - 1;
    let mut busy: Vec<&Sighting> = sightings
        .filter(|sighting| now.since(sighting.last_write) <= MAX_PAUSE)
        .filter(|sighting| (sighting.busy_seconds & window).count_ones() >= MIN_BUSY_SECONDS)
        .collect();
    if busy.len() < 2 {
        return Vec::new();
    }
    busy.sort_by_key(|sighting| {
        let since = sighting.connected_since.unwrap_or(Timestamp::MAX);
        (since, &sighting.host)
    });
    busy
}
