//! A replica that has applied entries that its file lacks, because other members committed them while this server's
//! disk was full.

use std::sync::Arc;

use futures_util::stream;
use openraft::RaftSnapshotBuilder;
use openraft::storage::RaftStateMachine;
use ovsdb::Error;
use ovsdb_engine::Version;
use ovsdb_fixtures::raft::files::uuid;
use ovsdb_raft::database_snapshot::DatabaseSnapshot;
use ovsdb_raft::entry::{Entry, Index, ServerId};
use ovsdb_raft::raft::state_machine::{SharedState, Snapshot};
use ovsdb_raft::raft::{StateMachine, to_raft};
use ovsdb_raft::replica::{Leadership, Replica};
use ovsdb_raft::wire::message::{ExecuteCommandReply, ExecuteCommandRequest, ExtensionMessage};
use ovsdb_raft::wire::transport::MessageMemory;

use super::in_use::{SNAPSHOT, append, rows, start};

/// A replica that never changes.
struct FixedReplica(Index, Version);

impl Replica for FixedReplica {
    fn apply(&self, _: &[Entry]) -> Result<(), Error> {
        Ok(())
    }

    fn install(&self, _: &DatabaseSnapshot) {}

    fn version(&self) -> Option<(Index, Version)> {
        Some((self.0, self.1.clone()))
    }

    fn leadership_changed(&self, _: &Leadership) {}
    fn received(&self, _: ServerId, _: ExtensionMessage, _: MessageMemory) {}
    fn disconnected(&self, _: ServerId) {}
    fn command(&self, _: ServerId, _: ExecuteCommandRequest) {}
    fn command_reply(&self, _: ServerId, _: ExecuteCommandReply) {}
}

#[tokio::test]
async fn snapshot_in_file_is_used_until_log_catches_up() {
    let dir = tempfile::tempdir().expect("a dir");
    let store = Arc::new(start(&dir.path().join("a.db")));
    let snapshot = store.snapshot().expect("a snapshot");
    let first = snapshot.index;
    let in_file =
        DatabaseSnapshot::read(snapshot.clone(), SNAPSHOT.into()).expect("a valid snapshot");
    let ahead = in_file.version.clone().with_id(uuid(1000 + first + 2));
    let replica = Arc::new(FixedReplica(first + 2, ahead));
    let shared = Arc::new(SharedState::new(&snapshot));
    let file_snapshot = Some(Arc::new(in_file));
    let mut machine = StateMachine::new(replica, store.clone(), shared, file_snapshot);

    // The disk was full when the leader replaced these entries, which were never committed.
    append(&store, &rows(snapshot.term, first + 1..=first + 3));
    assert_eq!(current_index(&mut machine).await, first);
    let mut builder = machine.get_snapshot_builder().await;
    assert_eq!(
        index_of(&builder.build_snapshot().await.expect("a snapshot")),
        first
    );

    let committed = rows(snapshot.term + 1, first + 1..=first + 2);
    let committed = committed.iter().map(|entry| {
        let entry = to_raft(Entry::clone(entry)).expect("an entry of openraft");
        Ok((entry, None))
    });
    machine
        .apply(stream::iter(committed))
        .await
        .expect("applied");
    assert_eq!(current_index(&mut machine).await, first + 2);
}

async fn current_index(machine: &mut StateMachine) -> Index {
    let current = machine.get_current_snapshot().await.expect("no failure");
    index_of(&current.expect("a snapshot"))
}

fn index_of(snapshot: &Snapshot) -> Index {
    let last = snapshot.meta.last_log_id.expect("an index");
    assert_eq!(last.index, snapshot.snapshot.meta.index);
    last.index
}
