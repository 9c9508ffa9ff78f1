//! Injects the failures that tests trigger in a member. See [`FailureTest`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::raft_instance::RaftInstance;
use super::rpc::RpcClient;
use super::{Node, RunningMember, jitter};
use crate::failure_test::{self, FailureTest};

/// Maximum time to wait for the send queues to become empty before a crash. The process then exits anyway.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval at which the send queues are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

impl RpcClient {
    /// Triggers the failures that follow the sending of new entries. Must be called when entries were queued for a
    /// peer.
    pub(super) fn entries_sent(self: &Arc<Self>) {
        self.crash_after_sending_if(FailureTest::CrashAfterSendingAppendRequest);
        self.failing.replace(
            FailureTest::TransferLeadershipAfterSendingAppendRequest,
            FailureTest::TransferLeadership,
        );
    }

    /// Exits the process after all queued messages were sent, if this failure is set.
    pub(super) fn crash_after_sending_if(self: &Arc<Self>, test: FailureTest) {
        if !self.failing.is(test) {
            return;
        }
        let wire = self.clone();
        tokio::spawn(async move {
            let deadline = tokio::time::Instant::now() + FLUSH_TIMEOUT;
            while tokio::time::Instant::now() < deadline {
                tokio::time::sleep(POLL_INTERVAL).await;
                let connections = wire.peers.links();
                if connections
                    .iter()
                    .all(|connection| connection.waiting_messages == 0)
                {
                    break;
                }
            }
            failure_test::crash(test);
        });
    }
}

impl RunningMember {
    /// Transfers the leadership if that failure is set.
    pub(super) fn transfer_if_requested(self: &Arc<Self>, instance: &Arc<RaftInstance>) {
        if instance.is_leader() && self.wire.failing.take(FailureTest::TransferLeadership) {
            let (member, instance) = (self.clone(), instance.clone());
            tokio::spawn(async move { member.transfer_and_stay(&instance, None).await });
        }
    }
}

impl Node {
    /// Sets or clears the failure. Must be called in a runtime.
    pub fn fail(&self, test: Option<FailureTest>) {
        let member = &self.member;
        let wire = &member.wire;
        wire.failing.set(test);
        wire.peers
            .set_halted(test == Some(FailureTest::StopRaftRpc));
        let delayed = test == Some(FailureTest::DelayElection);
        member
            .core
            .lock()
            .timer
            .set_delayed(delayed, Instant::now(), jitter());
        let Some(instance) = member.instance() else {
            return;
        };
        member.transfer_if_requested(&instance);
        if wire.failing.take(FailureTest::ForceElection) && !instance.is_leader() {
            let member = member.clone();
            let action = member.decide(&instance, |core, raft, now| {
                core.campaign(raft, now, jitter())
            });
            tokio::spawn(async move { member.on_timer(&instance, action).await });
        }
    }

    /// Exits the process if this failure is set. Must be called before the message is sent.
    pub fn crash_before(&self, test: FailureTest) {
        self.member.wire.failing.crash_if(test);
    }

    /// Exits the process after all queued messages were sent, if this failure is set.
    pub fn crash_after(&self, test: FailureTest) {
        self.member.wire.crash_after_sending_if(test);
    }
}
