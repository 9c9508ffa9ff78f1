//! Sends a follower's transactions to the leader, and receives the results.

use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb_raft::node::Node;
use ovsdb_raft::wire::Body;
use ovsdb_raft::wire::extension::GUARD;
use ovsdb_raft::wire::message::ExtensionMessage;
use ovsdb_raft::wire::transport::{ConnectionId, SendError};
use ovsdb_util::blocking::block_if_large;

use super::ClusteredDatabase;
use super::core::sending::{LeaderConnection, SendStep};
use super::legacy_leader;
use super::protocol::{ForwardOutcome, ForwardReply, ForwardRequest, TRANSACTIONS};

impl ClusteredDatabase {
    /// Sends all transactions that can be sent now. Returns whether the rest has to be tried again after a delay.
    pub(super) fn send_to_leader(&self) -> bool {
        let (Some(node), Some(database)) = (self.node.get(), self.database.get()) else {
            return false;
        };
        loop {
            let mut core = self.core();
            let Some((leader, _)) = core.role.leader() else {
                return false;
            };
            // The leader rejects everything that a joining server forwards, and the retries would delay that server's
            // replies.
            let is_member = node.is_member(node.identity().server_id);
            let committed = database.committed();
            let unsupported = database
                .policy()
                .filter(|_| !self.has_feature(leader, GUARD));
            let leader = LeaderConnection {
                lacks_policy: unsupported.is_some_and(|it| it.is_enforced(&committed.version)),
                is_legacy: !self.has_extensions(leader),
                link: node.link_to(leader).filter(|_| is_member),
            };
            match core.next_send_step(leader, committed.version.schema(), Instant::now()) {
                SendStep::QueueForLegacy(jobs) => {
                    for job in jobs {
                        core.legacy.push(job);
                    }
                }
                SendStep::QueueForForwarding(jobs) => {
                    for job in jobs {
                        core.forwarding.push(job, Uuid::new_v4());
                    }
                }
                SendStep::Execute(job) => {
                    if let Some(transaction) =
                        legacy_leader::execute(database, &self.forwarded, *job)
                    {
                        core.legacy.executed(transaction);
                    }
                }
                SendStep::SendChanges(link, request) => {
                    drop(core);
                    let message = Body::ExecuteCommandRequest(request);
                    if let Err(error) = self.send_request(node, link, &message) {
                        let db = &*self.name;
                        tracing::debug!(db, "{db}: cannot send execute_command_request: {error}");
                        self.core().legacy.send_again();
                        return true;
                    }
                }
                SendStep::Forward(link, mut request, resolutions) => {
                    self.resolve_all(resolutions);
                    drop(core);
                    if let (Some(request), Some(_)) = (&mut request, unsupported) {
                        request
                            .all
                            .iter_mut()
                            .for_each(|one| one.permissions.sender = None);
                    }
                    if request.is_some_and(|request| !self.send_transactions(node, link, &request))
                    {
                        self.core().forwarding.send_again();
                        return true;
                    }
                }
                SendStep::Retry => return true,
                SendStep::Wait => return false,
            }
        }
    }

    /// Sends a request. Returns false if it has to be sent again.
    fn send_transactions(&self, node: &Node, link: ConnectionId, request: &ForwardRequest) -> bool {
        let message = Body::Extension(ExtensionMessage {
            kind: TRANSACTIONS.to_owned(),
            data: block_if_large(request.length(), || request.write()),
        });
        match self.send_request(node, link, &message) {
            Err(SendError::TooLong(length)) => {
                self.resolve_all(self.core().forwarding.too_long(request, length));
                true
            }
            result => result.is_ok(),
        }
    }

    /// Handles the leader's results for forwarded transactions.
    pub(super) fn receive_answers(&self, from: Uuid, data: &Bytes) {
        let Some(reply) = ForwardReply::read(data) else {
            return self.warn_limited(|| format!("ignoring malformed results from server {from}"));
        };
        let last_index = reply.all.iter().map(|result| result.index).max();
        if let (Some(last_index), Some(node)) = (last_index, self.node.get()) {
            node.note_committed(from, reply.term, last_index);
        }
        let mut core = self.core();
        if reply.all.is_empty() {
            core.forwarding.reply_rejected(reply.incarnation);
        }
        for result in reply.all {
            let results = match result.verdict {
                ForwardOutcome::Results(results) => Some(results.to_vec()),
                ForwardOutcome::NotExecuted => None,
            };
            let (incarnation, term) = (reply.incarnation, reply.term);
            let queue = &mut core.forwarding;
            queue.answer(incarnation, term, result.number, result.index, results);
        }
        // The entries that these results depend on may already be applied.
        let applied = self.applied.load(Ordering::Acquire);
        self.resolve_all(core.forwarding.take_resolved(applied));
        self.continue_work(&core);
    }
}
