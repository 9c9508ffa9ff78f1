//! Sends forwarded transactions and their replies, with the crashes that a [`FailureTest`] asks for.

use ovsdb::Uuid;
use ovsdb_raft::failure_test::FailureTest;
use ovsdb_raft::node::Node;
use ovsdb_raft::wire::Body;
use ovsdb_raft::wire::transport::{ConnectionId, SendError};

use super::ClusteredDatabase;

impl ClusteredDatabase {
    /// Sends a request with transactions to the leader.
    pub(super) fn send_request(
        &self,
        node: &Node,
        link: ConnectionId,
        body: &Body,
    ) -> Result<(), SendError> {
        node.crash_before(FailureTest::CrashBeforeSendingExecuteCommandRequest);
        let sent = node.send_on(link, body);
        node.crash_after(FailureTest::CrashAfterSendingExecuteCommandRequest);
        sent
    }

    /// Sends a reply with results to a follower.
    pub(super) fn send_reply(&self, node: &Node, to: Uuid, body: &Body) -> Result<(), SendError> {
        node.crash_before(FailureTest::CrashBeforeSendingExecuteCommandReply);
        let sent = node.send(to, body);
        node.crash_after(FailureTest::CrashAfterSendingExecuteCommandReply);
        sent
    }
}
