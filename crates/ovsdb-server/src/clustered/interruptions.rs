//! Detects the [interruptions](crate::abandonment) that do not show up as a leadership change.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb_util::ticks;

use super::ClusteredDatabase;

const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// Records pauses of this process, and the times in which the leader is silent, until the member stops.
pub(super) async fn watch(clustered: Arc<ClusteredDatabase>) {
    let ticks = async {
        loop {
            let leader = clustered.leadership.borrow().leader;
            let node = clustered.node.get().zip(leader);
            // A follower keeps reporting a lost leader for one more election timer, or longer if it cannot win a
            // pre-vote.
            let is_missing =
                node.is_some_and(|(node, it)| node.is_silent(it) || !node.is_connected(it));
            clustered
                .interruptions
                .lock()
                .tick(is_missing, Instant::now());
            ticks::pause(TICK_INTERVAL).await;
        }
    };
    clustered.stop.run_until_cancelled(ticks).await;
}
