//! Tells the other members that this one is alive while it waits for a slow disk. Stops doing so once the disk has
//! stalled.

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

/// Maximum time to send receipts for one request, even if no single disk operation stalls. A long election timer raises
/// this limit. A request can wait for several slow syncs in a row: for a compaction, for a term and for its own
/// entries.
const MAX_RECEIPT_TIME: Duration = STALL_TIME.saturating_mul(3);
/// How long a request must have waited before a stalled disk operation counts as the cause. That operation may belong
/// to a compaction, which does not delay requests.
const MIN_HANGING_WAIT: Duration = Duration::from_secs(1);

impl RunningMember {
    /// Sends receipts to the leader while its request waits for the disk, because heartbeat replies are blocked too. A
    /// receipt acknowledges no entries. It only keeps the leader from counting this member as lost and from resending.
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

    /// Returns whether a slow disk is keeping openraft from sending heartbeats. That happens when this leader's write
    /// queue is full, and while a leadership transfer waits for the successor's disk.
    pub(super) fn are_heartbeats_blocked(&self, instance: &RaftInstance) -> bool {
        instance.log.activity().is_queue_full || self.core.lock().leadership.is_transferring
    }

    /// Sends heartbeats in openraft's place.
    pub(super) fn send_heartbeats_directly(&self, instance: &RaftInstance) {
        // A leadership transfer also needs openraft. So if the disk has stalled, the only way to get a new leader is to
        // stop sending heartbeats.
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
            // The reply counts toward the quorum when it arrives. Its content can be ignored, because later replies
            // repeat it.
            tokio::spawn(async move { client.heartbeat(request).await });
        }
    }
}
