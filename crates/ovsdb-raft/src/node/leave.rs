//! Leaving the cluster. `core::removal` decides when this server has left.

use std::time::Instant;

use tokio::sync::oneshot;

use super::event_loop::ExitReason;
use super::raft_instance::RaftInstance;
use super::{Node, ReconfigureError, RunningMember};
use crate::entry::ServerId;
use crate::file::record::LEFT;
use crate::wire::Body;
use crate::wire::message::{RemoveServerReply, RemoveServerRequest};

impl Node {
    /// Starts to leave the cluster (`cluster/leave`). Does not wait until this server is removed.
    pub async fn leave(&self) -> Result<(), ReconfigureError> {
        let Some(instance) = self.member.instance() else {
            return Err(ReconfigureError::Failed("not yet a member".to_owned()));
        };
        if instance.members().len() <= 1 {
            return Err(ReconfigureError::OnlyMember);
        }
        self.member.core.lock().removal.is_leaving = true;
        self.member.ask_to_leave(&instance).await;
        Ok(())
    }
}

impl RunningMember {
    /// Handles the leader's reply about the removal of a member.
    pub(super) fn on_remove_server_reply(
        &self,
        instance: &RaftInstance,
        from: ServerId,
        reply: &RemoveServerReply,
    ) {
        let term = instance.store.term();
        let outcome = if reply.success { "success" } else { "failure" };
        tracing::debug!(
            db = self.db(),
            "term {term}: remove_server_reply from {from}: {outcome}"
        );
        // Without a target, the reply is about its receiver.
        let is_this_server = reply
            .target_server
            .is_none_or(|target| target == self.identity.server_id);
        if reply.success && is_this_server {
            self.decide(instance, |core, raft, now| {
                core.on_removal_reply(raft, from, now)
            });
        }
    }

    /// Repeats the request to leave the cluster. If this server was elected in the meantime, it transfers leadership
    /// again, but not at once and not during a membership change: if the other members are leaving too, some leader has
    /// to remove them.
    pub(super) async fn ask_again_to_leave(&self, instance: &RaftInstance) {
        let may_transfer = self.core.lock().has_had_time_to_remove(Instant::now())
            && self.changing.try_lock().is_ok();
        if !instance.is_leader() || may_transfer {
            self.ask_to_leave(instance).await;
        }
    }

    /// Asks the leader to remove this server. If this server is the leader, it transfers leadership first.
    async fn ask_to_leave(&self, instance: &RaftInstance) {
        if instance.is_leader() {
            self.transfer_and_stay(instance, None).await;
        }
        let own = self.identity.server_id;
        let request = Body::RemoveServerRequest(RemoveServerRequest { server_id: own });
        // The leader may have stepped down during the removal, and its successor does not contact this server.
        let leader = self.decide(instance, |core, raft, now| {
            raft.leader
                .filter(|_| raft.is_leader || core.has_leader(raft, now))
        });
        match leader {
            Some(leader) if leader != own => self.send_lossy(leader, &request, None),
            // No other member has been elected yet.
            Some(_) => {}
            // The members may have removed this server already. It then receives no heartbeats, so it asks all of them.
            None => {
                for other in instance.members().keys().filter(|other| **other != own) {
                    self.send_lossy(*other, &request, None);
                }
            }
        }
    }

    /// Records in the file that this server has left its cluster, so that the file cannot be used to run a member
    /// again.
    pub(super) async fn note_left(&self, instance: &RaftInstance) -> ExitReason {
        let (sender, receiver) = oneshot::channel();
        let noted = instance.store.note(
            LEFT,
            None,
            Box::new(move |result| {
                let _ = sender.send(result);
            }),
        );
        if let Err(rejected) = noted {
            return ExitReason::Failed(rejected.reason.to_string());
        }
        match receiver.await {
            Ok(Ok(())) => ExitReason::Left,
            Ok(Err(error)) => ExitReason::Failed(error.to_string()),
            Err(_) => ExitReason::Failed("the log has stopped".to_owned()),
        }
    }
}
