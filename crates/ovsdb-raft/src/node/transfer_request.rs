//! The message with which a follower asks its leader to transfer leadership, when an operator runs the command on the
//! follower.

use std::sync::Arc;

use ovsdb::json::Document;

use super::RunningMember;
use super::raft_instance::RaftInstance;
use crate::entry::{ServerId, Term};
use crate::wire::Body;
use crate::wire::message::ExtensionMessage;

/// Kind of the extension message. Its data is `[TERM, SERVER_ID]`.
const TRANSFER_REQUEST: &str = "transfer-leadership";

/// Returns whether an extension message asks for a transfer of the leadership.
pub(super) fn is_transfer_request(message: &ExtensionMessage) -> bool {
    message.kind == TRANSFER_REQUEST
}

impl RunningMember {
    /// Asks the leader to transfer its leadership to the member `to`. Does nothing if no leader is known.
    pub(super) fn ask_to_transfer(&self, instance: &RaftInstance, to: ServerId) {
        let vote = instance.vote();
        if vote.committed {
            let request = Body::Extension(ExtensionMessage {
                kind: TRANSFER_REQUEST.to_owned(),
                data: format!(r#"[{},"{to}"]"#, vote.leader_id.term).into(),
            });
            self.send_lossy(vote.leader_id.server, &request, None);
        }
    }

    /// Handles a member's request. The term keeps a delayed request from deposing the leader in a later term.
    pub(super) async fn on_transfer_request(
        self: Arc<Self>,
        instance: Arc<RaftInstance>,
        from: ServerId,
        message: ExtensionMessage,
    ) {
        if let Some((term, to)) = parse(&message)
            && self.wire.peers.is_member(from)
            && instance.leads_in() == Some(term)
        {
            self.transfer_and_stay(&instance, Some(to)).await;
        }
    }
}

fn parse(message: &ExtensionMessage) -> Option<(Term, ServerId)> {
    let document = Document::parse(message.data.clone()).ok()?;
    let root = document.root();
    let term = root.element(0)?.integer()?.try_into().ok()?;
    Some((term, root.element(1)?.string()?.parse().ok()?))
}
