//! Shows the other members that this one runs while it waits for a slow disk. Once the disk hangs, it stops doing so.

use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use ovsdb_file::STALL_TIME;

use super::RunningMember;
use super::append_client::AppendClient;
use super::core::election_timer::MAX_HANDLING_TIMERS;
use super::raft_instance::RaftInstance;
use crate::entry::ServerId;
use crate::wire::transport::RECEIPT_INTERVAL;

/// Time after which the receipts for one request end although no call of the disk hangs, unless the election timer is
/// long. A request can wait for several slow syncs in a row: those of a compaction, a term and its own entries.
const MAX_RECEIPT_TIME: Duration = STALL_TIME.saturating_mul(3);
/// Time for which a request must have waited before a hanging call of the disk counts as the cause. The call may be that
/// of a compaction, which delays no request.
const MIN_HANGING_WAIT: Duration = Duration::from_secs(1);

impl RunningMember {
    /// Sends receipts to the leader while its request waits for the disk, as the replies to its heartbeats wait too. A
    /// receipt confirms nothing. It only keeps the leader from counting this member as lost, and from repeating itself.
    pub(super) async fn with_receipts<T>(
        &self,
        leader: ServerId,
        work: impl Future<Output = T>,
    ) -> T {
        let began = Instant::now();
        let limit = MAX_RECEIPT_TIME.max(self.wire.election_timer() * MAX_HANDLING_TIMERS);
        let mut has_hung = false;
        tokio::pin!(work);
        loop {
            if let Ok(result) = tokio::time::timeout(RECEIPT_INTERVAL, &mut work).await {
                if has_hung {
                    self.core.lock().leadership.is_disk_hanging = false;
                }
                return result;
            }
            let waited = began.elapsed();
            has_hung |=
                waited >= limit || (waited >= MIN_HANGING_WAIT && self.counters.file.is_stalled());
            if has_hung {
                self.core.lock().leadership.is_disk_hanging = true;
            } else {
                self.wire.peers.send_receipt(leader);
            }
        }
    }

    /// Returns whether openraft sends no heartbeats for as long as a slow disk takes: that of this leader, which gets more
    /// entries than it can queue, or that of the successor in a leadership transfer.
    pub(super) fn are_heartbeats_blocked(&self, instance: &RaftInstance) -> bool {
        instance.log.activity().is_queue_full || self.core.lock().leadership.is_transferring
    }

    /// Sends heartbeats in openraft's place.
    pub(super) fn send_heartbeats_directly(&self, instance: &RaftInstance) {
        // A leadership transfer needs openraft too. So if the disk hangs, only silence gets the cluster another leader.
        if self.counters.file.is_stalled() || instance.leads_in() != Some(instance.store.term()) {
            return;
        }
        let (vote, committed) = (instance.vote(), instance.store.commit_index());
        let matched = instance.raft.metrics().borrow_watched().replication.clone();
        let followers = matched.into_iter().flatten();
        for (server, prev_log_id) in followers.filter(|(id, _)| *id != self.identity.server_id) {
            let client = AppendClient::new(self.wire.clone(), server, committed);
            let request = AppendEntriesRequest {
                vote,
                prev_log_id,
                entries: Vec::new(),
                leader_commit: None,
            };
            // The reply counts for the quorum when it arrives. Anything else in it is repeated in later replies.
            tokio::spawn(async move { client.heartbeat(request).await });
        }
    }
}
