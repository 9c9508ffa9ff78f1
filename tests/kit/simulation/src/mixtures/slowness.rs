//! Slow disks, delays and pauses that last for a whole scenario, but are mild enough that they must not cause an
//! election.

use std::time::Duration;

use ovsdb_file::testing::Random;

use crate::scenario::{Action, Scenario};

/// The longest sync that counts as slow, whatever the election timer is.
const MAX_SYNC: Duration = Duration::from_secs(5);
/// The length of a pause is at most this fraction of the election timer. Two pauses can follow each other.
const PAUSES_PER_TIMER: u64 = 8;
/// The usual delay of a message is at most this fraction of the election timer. Some messages take 20 times as long.
const DELAYS_PER_TIMER: u64 = 50;

/// Gives some or all members slow disks, and fits the delays and pauses to the election timer.
pub(super) fn make_slow(scenario: &mut Scenario, random: &mut Random) {
    let timer = scenario.election_timer;
    let limit = u64::try_from(MAX_SYNC.as_millis()).map_or(0, |max| max.min(2 * timer));
    let sync = [limit / 3, limit * 2 / 3, limit, limit][random.index(4)];
    let slow_member = random.index(scenario.members);
    let are_all_slow = random.below(3) == 0;
    scenario.slow_syncs = (0..scenario.members)
        .map(|member| {
            let is_slow = are_all_slow || member == slow_member || random.coin();
            if is_slow { sync } else { 0 }
        })
        .collect();
    if random.coin() {
        scenario.network = timer * 1000 / DELAYS_PER_TIMER;
    }
    for step in &mut scenario.steps {
        // Slower disks need a longer scenario for the same number of writes and elections.
        step.at += step.at * sync / 2_000;
        if let Action::Stall { time, .. } = &mut step.action {
            *time %= timer / PAUSES_PER_TIMER;
        }
    }
}
