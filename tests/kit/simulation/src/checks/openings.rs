//! Checks the messages with which followers hand sessions over.

use std::collections::BTreeSet;

use ovsdb_raft::wire::extension::HAND_OVER;
use ovsdb_raft::wire::message::ExtensionMessage;
use serde_json::Value;

use crate::trace::Trace;

/// Knows which members have the hand-over of 0.12.0.
#[derive(Default)]
pub(super) struct Openings {
    plain: BTreeSet<usize>,
}

impl Openings {
    pub(super) fn add_plain(&mut self, member: usize) {
        self.plain.insert(member);
    }

    /// Checks that an opening carries nothing but a monitor of `_Server`, and that only if both members support it.
    pub(super) fn check(&self, from: usize, to: usize, opening: &ExtensionMessage, trace: &Trace) {
        let (is_from_plain, is_to_plain) = (self.plain.contains(&from), self.plain.contains(&to));
        if opening.kind == HAND_OVER {
            return trace.count(match (is_from_plain, is_to_plain) {
                (true, _) => "openings of a follower of 0.12.0",
                (false, true) => "openings at a leader of 0.12.0",
                (false, false) => "openings that leave all requests for later",
            });
        }
        trace.count("openings with a role request");
        if is_from_plain || is_to_plain {
            trace.fault(format!(
                "member {from} opens a session at {to} with a request, which one of them has not announced"
            ));
        }
        let data: Vec<Value> = serde_json::from_slice(&opening.data).unwrap_or_default();
        let is_role =
            |request: &Value| request["method"] == "monitor" && request["params"][0] == "_Server";
        if !matches!(&data[..], [_client, request] if is_role(request)) {
            trace.fault(format!(
                "member {from} sends more than the role request before the confirmation: {data:?}"
            ));
        }
    }
}
