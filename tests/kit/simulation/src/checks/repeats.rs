//! Checks that a leader sends no data twice. This holds only while members drop no requests, so not with failing disks.

use std::collections::BTreeMap;

use ovsdb_raft::entry::{Index, ServerId, Term};
use ovsdb_raft::wire::{Body, Message};

use super::synced_log::SyncedLog;

/// The data that leaders have sent.
#[derive(Default)]
pub struct SentData {
    /// The last index that was sent in entries or in a snapshot, by direction of a connection and term.
    last: BTreeMap<(u64, Term), Index>,
    /// The same by receiver and term, on any connection.
    last_to: BTreeMap<(Option<ServerId>, Term), Index>,
}

impl SentData {
    /// Records a message. Returns the fault if it repeats data. `receiver` is the log on the receiver's disk.
    pub fn check(
        &mut self,
        connection: u64,
        message: &Message,
        receiver: Option<&SyncedLog>,
    ) -> Option<String> {
        let (term, (first, first_term), last) = match &message.body {
            Body::AppendRequest(request) => {
                let first = request.log.iter().next()?;
                let last = request.prev_log_index + request.log.len() as u64;
                (request.term, (first.index, first.term), last)
            }
            Body::InstallSnapshotRequest(request) => {
                let last = request.last_index;
                (request.term, (last, request.last_term), last)
            }
            _ => return None,
        };
        let on_connection = self.last.insert((connection, term), last);
        if on_connection.is_some_and(|before| first <= before) {
            return Some(format!("entry {first} is sent twice on one connection"));
        }
        // Data of a closed connection can reach the disk after the leader has asked for it.
        let before = self.last_to.insert((message.head.to, term), last);
        let is_entry = matches!(message.body, Body::AppendRequest(_));
        let was_in_flight = on_connection.is_none() && before.is_some_and(|before| first <= before);
        let has_it = receiver.is_some_and(|log| log.has(first, first_term));
        (is_entry && has_it && !was_in_flight)
            .then(|| format!("entry {first} is sent to a member that has it"))
    }
}
