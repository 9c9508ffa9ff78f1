//! Installation of snapshots that a leader sends.
//!
//! A snapshot replaces the data and may replace the whole log. That loses nothing, because:
//!
//! - It is installed only if it ends after this server's commit index, and its sender is not a stale leader from an
//!   earlier term. A late or repeated snapshot cannot roll the data back.
//! - It contains only committed entries. If the log has another entry at its last index, that entry and all later ones
//!   can never be committed. If the log has the same entry, the later ones are kept: this server may have confirmed
//!   them, and the leader may have counted that.
//! - It is parsed before openraft gets it. Invalid data closes the connection and changes nothing, whereas an error in
//!   the state machine would stop openraft.
//! - It is in the file before the replica gets it, and on disk before it is confirmed. The leader counts a confirmed
//!   snapshot like confirmed entries.

use std::sync::Arc;
use std::time::Instant;

use ovsdb_util::blocking::spawn_blocking_work;

use super::core::install_queue::{InstallAction, ReceivedSnapshot};
use super::raft_instance::RaftInstance;
use super::{RunningMember, jitter};
use crate::database_snapshot::DatabaseSnapshot;
use crate::entry::ServerId;
use crate::failure_test::FailureTest;
use crate::file::SnapshotMeta;
use crate::raft::Vote;
use crate::raft::state_machine::snapshot_of;
use crate::wire::Body;
use crate::wire::message::{InstallSnapshotReply, InstallSnapshotRequest};
use crate::wire::transport::{ConnectionId, MessageMemory};

impl RunningMember {
    /// Queues a snapshot for installation. At most one is installed at a time.
    pub(super) fn queue_snapshot(
        self: &Arc<Self>,
        instance: &Arc<RaftInstance>,
        link: ConnectionId,
        from: ServerId,
        request: InstallSnapshotRequest,
        memory: MessageMemory,
    ) {
        let test = FailureTest::CrashBeforeSendingInstallSnapshotReply;
        self.wire.failing.crash_if(test);
        let snapshot = ReceivedSnapshot {
            connection: link,
            from,
            request,
            _memory: memory,
        };
        let action = instance.installing.lock().push(snapshot);
        match action {
            InstallAction::Install(first) => {
                tokio::spawn(self.clone().install_queued(instance.clone(), first));
            }
            InstallAction::Nothing => {}
            InstallAction::Close(link) => self.wire.peers.close(link),
        }
    }

    async fn install_queued(self: Arc<Self>, instance: Arc<RaftInstance>, first: ReceivedSnapshot) {
        let mut next = Some(first);
        while let Some(snapshot) = next {
            let (from, link) = (snapshot.from, snapshot.connection);
            let key = (snapshot.request.last_index, snapshot.request.last_term);
            let result = match self.install(&instance, from, snapshot.request).await {
                Ok(()) => self.confirm_snapshot(&instance, from, key).await,
                failed => failed,
            };
            if let Err(why) = result {
                self.warn_limited(|| format!("rejecting snapshot from {from}: {why}"));
                // The protocol has no reply for a failure. Close the connection, or the leader would wait for minutes.
                self.wire.peers.close(link);
            }
            next = instance.installing.lock().finish_current();
        }
    }

    /// Confirms a snapshot after syncing the disk, because the leader counts a confirmed snapshot as durable.
    async fn confirm_snapshot(
        &self,
        instance: &RaftInstance,
        to: ServerId,
        (last_index, last_term): (u64, u64),
    ) -> Result<(), String> {
        let term = instance.store.term();
        if !self.with_receipts(to, instance.synced()).await {
            return Err("cannot sync the log to disk".to_owned());
        }
        let reply = Body::InstallSnapshotReply(InstallSnapshotReply {
            term,
            last_index,
            last_term,
        });
        let sent = self.wire.peers.send(to, &reply, None);
        sent.map_err(|error| format!("cannot send the reply: {error}"))
    }

    /// Installs a snapshot, unless its sender is an old leader or this server has all of its entries. Returns the
    /// reason if the snapshot is invalid.
    async fn install(
        &self,
        instance: &RaftInstance,
        from: ServerId,
        request: InstallSnapshotRequest,
    ) -> Result<(), String> {
        if request.term < instance.store.term() {
            // The reply contains the later term, which makes the sender step down.
            return Ok(());
        }
        self.core.lock().timer.heard(Instant::now(), jitter());
        let committed = instance.store.commit_index();
        if request.last_term > request.term {
            return Err("its last entry has a later term than its leader".to_owned());
        }
        if request.last_index <= committed {
            // All entries of the snapshot are present and committed, so their terms must be the same.
            return match instance.store.term_at(request.last_index) {
                Some(term) if term != request.last_term => {
                    Err("it conflicts with a committed entry".to_owned())
                }
                _ => Ok(()),
            };
        }
        let vote = Vote::new_committed(request.term, from);
        let (meta, data) = split_request(request);
        self.warn_limited(|| {
            let (index, bytes) = (meta.index, data.len());
            format!("installing snapshot from {from}: index {index}, {bytes} bytes")
        });
        let reading = spawn_blocking_work(move || DatabaseSnapshot::read(meta, data));
        let snapshot = match reading.await {
            Ok(read) => read.map_err(|error| error.to_string())?,
            Err(error) => return Err(error.to_string()),
        };
        let snapshot = snapshot_of(Arc::new(snapshot), None).map_err(|error| error.to_string())?;
        let installing = instance.raft.install_full_snapshot(vote, snapshot);
        self.with_receipts(from, installing)
            .await
            .map(|_| ())
            .map_err(|error| crate::raft::error_text(&error))
    }
}

/// Splits a snapshot's message into metadata and data.
pub(super) fn split_request(request: InstallSnapshotRequest) -> (SnapshotMeta, bytes::Bytes) {
    let meta = SnapshotMeta {
        index: request.last_index,
        term: request.last_term,
        eid: request.last_eid,
        servers: request.last_servers,
        election_timer: Some(request.election_timer),
    };
    (meta, request.data)
}
