//! Queues the snapshots that leaders send. While one is being installed, only the newest of the others is kept.

use crate::entry::{Index, ServerId, Term};
use crate::wire::message::InstallSnapshotRequest;
use crate::wire::transport::{ConnectionId, MessageMemory};

/// A snapshot that a leader has sent.
pub(in crate::node) struct ReceivedSnapshot {
    /// The connection on which it was received.
    pub(in crate::node) connection: ConnectionId,
    /// The leader that sent it.
    pub(in crate::node) from: ServerId,
    pub(in crate::node) request: InstallSnapshotRequest,
    pub(in crate::node) _memory: MessageMemory,
}

/// The order of snapshots: by the leader's term, then by the last entry's term and index.
type Key = (Term, Term, Index);

impl ReceivedSnapshot {
    fn key(&self) -> Key {
        let request = &self.request;
        (request.term, request.last_term, request.last_index)
    }
}

/// The queue of snapshots. At most one is being installed, and one waits.
#[derive(Default)]
pub(in crate::node) struct InstallQueue {
    current: Option<Key>,
    next: Option<ReceivedSnapshot>,
}

/// What the receiver does after a snapshot was queued.
pub(in crate::node) enum InstallAction {
    Install(ReceivedSnapshot),
    /// Nothing: the snapshot waits, or was received before.
    Nothing,
    /// Close this connection. Its snapshot was dropped, and closing tells the sender to send a newer one.
    Close(ConnectionId),
}

impl InstallQueue {
    /// Adds a snapshot. If another one waits already, the newer one is kept.
    pub(in crate::node) fn push(&mut self, snapshot: ReceivedSnapshot) -> InstallAction {
        debug_assert!(
            self.current.is_some() || self.next.is_none(),
            "no snapshot waits in vain"
        );
        let key = snapshot.key();
        match (self.current, &self.next) {
            (None, _) => {
                self.current = Some(key);
                InstallAction::Install(snapshot)
            }
            (Some(current), _) if current == key => InstallAction::Nothing,
            (Some(_), Some(next)) if next.key() == key => InstallAction::Nothing,
            (Some(_), Some(next)) if next.key() > key => InstallAction::Close(snapshot.connection),
            (Some(_), _) => match self.next.replace(snapshot) {
                Some(older) => InstallAction::Close(older.connection),
                None => InstallAction::Nothing,
            },
        }
    }

    /// Ends the current installation. Returns the snapshot to install next, if one waits.
    pub(in crate::node) fn finish_current(&mut self) -> Option<ReceivedSnapshot> {
        debug_assert!(self.current.is_some());
        let next = self.next.take();
        self.current = next.as_ref().map(ReceivedSnapshot::key);
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::Servers;
    use uuid::Uuid;

    fn snapshot(connection: u64, term: Term, index: Index) -> ReceivedSnapshot {
        ReceivedSnapshot {
            connection: ConnectionId(connection),
            from: Uuid::from_u128(1),
            request: InstallSnapshotRequest {
                term,
                last_index: index,
                last_term: 1,
                last_servers: Servers::new(),
                last_eid: Uuid::nil(),
                election_timer: 1000,
                data: bytes::Bytes::new(),
            },
            _memory: MessageMemory::default(),
        }
    }

    fn describe(action: InstallAction) -> (&'static str, u64) {
        match action {
            InstallAction::Install(snapshot) => ("install", snapshot.connection.0),
            InstallAction::Nothing => ("nothing", 0),
            InstallAction::Close(connection) => ("close", connection.0),
        }
    }

    #[test]
    fn one_snapshot_is_installed_and_newest_waits() {
        let mut queue = InstallQueue::default();
        let mut push =
            |connection, term, index| describe(queue.push(snapshot(connection, term, index)));
        assert_eq!(push(1, 3, 10), ("install", 1));
        assert_eq!(push(2, 3, 10), ("nothing", 0));
        assert_eq!(push(3, 3, 20), ("nothing", 0));
        assert_eq!(push(4, 3, 20), ("nothing", 0));
        assert_eq!(push(5, 3, 15), ("close", 5));
        // A later leader's snapshot is newer, whatever its last index is.
        assert_eq!(push(6, 4, 12), ("close", 3));
        let next = queue.finish_current();
        assert_eq!(next.map(|next| next.connection), Some(ConnectionId(6)));
        assert!(queue.finish_current().is_none());
        assert_eq!(describe(queue.push(snapshot(7, 4, 30))), ("install", 7));
    }
}
