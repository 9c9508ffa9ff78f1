//! Joining a cluster: the server repeats its request until a leader adds it.
//!
//! The leader first sends a snapshot, and adds the server to the members only after that (Raft dissertation, section
//! 4.2.1). The later entries follow by ordinary replication. The leader's side is in `members`.
//!
//! Before the snapshot, openraft does not run here. The server neither votes nor confirms entries, so it makes no
//! promise that a crash could break, and starts over after one. The snapshot replaces the file in one rename, together
//! with the cluster's ID, and is confirmed only then.
//!
//! After the snapshot the server is a follower that does not campaign until its log lists it. It repeats its request
//! until then, as the leader may fail before it has added the server.
//!
//! A server can also be a member already, if its file was replaced by a joining one with the same server ID. The leader
//! then replicates to it as to any follower, on the connection that the leader has opened.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::oneshot;
use uuid::Uuid;

use super::event_loop::{ExitReason, RETRY};
use super::inbound::is_out_of_range;
use super::members::unlisted_host;
use super::snapshots::split_request;
use super::{Events, RunningMember};
use crate::database_snapshot::DatabaseSnapshot;
use crate::entry::{ServerId, Servers};
use crate::failure_test::FailureTest;
use crate::file::{Store, StoreError};
use crate::wire::message::{
    AddServerReply, AddServerRequest, AppendReply, AppendRequest, AppendResult,
    InstallSnapshotReply, InstallSnapshotRequest,
};
use crate::wire::transport::{ConnectionEvent, ConnectionId, MessageMemory};
use crate::wire::{Body, Message};
use ovsdb_net::address::same_address;
use ovsdb_util::blocking::{run_blocking, spawn_blocking_work};

/// Maximum number of known addresses of members. Further ones are ignored.
const MAX_REMOTE_ADDRESSES: usize = 64;
/// Subject of the issue that a leader refuses this host.
const UNLISTED_ISSUE: &str = "unlisted";

impl RunningMember {
    /// Repeats the join request until the first snapshot has been received and written to the file.
    pub(super) async fn join(
        self: &Arc<Self>,
        store: &Arc<Store>,
        events: &mut Events,
    ) -> Result<(), ExitReason> {
        let remotes = self.report.lock().remotes.join(", ");
        tracing::info!(
            db = self.db(),
            "joining cluster: sending add_server_request to {remotes}"
        );
        let mut confirmed_by = None;
        let mut retry = tokio::time::interval(RETRY);
        loop {
            tokio::select! {
                () = self.stop.cancelled() => return Err(ExitReason::Stopped),
                _ = retry.tick() => self.request_join(),
                event = events.recv() => match event {
                    None => return Err(ExitReason::Stopped),
                    Some(ConnectionEvent::Received { link, message, reservation }) => {
                        if self.on_message_while_joining(store, link, message, reservation, &mut confirmed_by).await? {
                            return Ok(());
                        }
                    }
                    // Requests are only sent on connections that this server has opened: snapshots on others are
                    // ignored.
                    Some(ConnectionEvent::Connected { link, dialled, .. }) if dialled => self.request_join_on(link),
                    Some(event) => self.on_link_event(&event),
                },
            }
        }
    }

    pub(super) fn request_join_on(&self, link: ConnectionId) {
        let request = Body::AddServerRequest(AddServerRequest {
            address: self.identity.local_address.clone(),
        });
        self.send_lossy_on(link, &request, None);
    }

    /// Sends a request to join on every connection that this server has opened.
    pub(super) fn request_join(&self) {
        let links = self.wire.peers.links();
        links
            .iter()
            .filter(|link| link.dialled)
            .for_each(|link| self.request_join_on(link.link));
    }

    /// Handles a message before the first snapshot is installed. Returns true if the message was that snapshot and it
    /// is now installed.
    ///
    /// `confirmed_by` is the last leader that has replied that this server is a member already.
    async fn on_message_while_joining(
        &self,
        store: &Arc<Store>,
        link: ConnectionId,
        message: Message,
        memory: MessageMemory,
        confirmed_by: &mut Option<ServerId>,
    ) -> Result<bool, ExitReason> {
        let from = message.head.from;
        // Any server can connect to this one and send data of another cluster. Snapshots, entries and addresses are
        // therefore only accepted on connections that this server has opened, or from a leader that already counts this
        // server as a member.
        let opened_here = self.wire.peers.is_dialled(link);
        let is_trusted =
            (opened_here || *confirmed_by == Some(from)) && !is_out_of_range(&message.body);
        match message.body {
            Body::InstallSnapshotRequest(request) => {
                if !is_trusted {
                    // Otherwise a leader would wait for minutes before it sends the snapshot again.
                    self.wire.peers.close(link);
                }
                if !is_trusted || !self.accept_cluster(store, message.head.cluster) {
                    return Ok(false);
                }
                let test = FailureTest::CrashBeforeSendingInstallSnapshotReply;
                self.wire.failing.crash_if(test);
                self.install_first_snapshot(store, from, request).await
            }
            Body::AppendRequest(request) => {
                if is_trusted && self.accept_cluster(store, message.head.cluster) {
                    self.reject_append(link, &request);
                }
                Ok(false)
            }
            Body::AddServerReply(reply) => {
                // An `ovsdb-server` replies to a member on its own connection. The reply is addressed to this server's
                // ID, so it is not meant for an earlier server at this address.
                if reply.success && self.accept_cluster(store, message.head.cluster) {
                    *confirmed_by = Some(from);
                    self.note_lost_log();
                }
                if opened_here {
                    self.on_add_server_reply(reply, message.head.comment.as_deref());
                }
                Ok(false)
            }
            Body::Extension(_) => {
                self.inbox.received(from, message.body, memory);
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    fn note_lost_log(&self) {
        if !std::mem::replace(&mut self.core.lock().has_lost_log, true) {
            tracing::warn!(
                db = self.db(),
                "this server is a member already, but has no log; not voting until it has caught up"
            );
        }
    }

    /// Checks that a message is from the cluster that this server joins. If the cluster is not known yet, the message
    /// determines it.
    fn accept_cluster(&self, store: &Store, cluster: Option<Uuid>) -> bool {
        let Some(cluster) = cluster else {
            return false;
        };
        let accepted = store.set_cluster_id(cluster);
        if accepted {
            self.wire.peers.set_cluster(cluster);
        }
        accepted
    }

    /// Rejects entries, as the log does not contain the preceding ones. The leader then sends a snapshot.
    fn reject_append(&self, link: ConnectionId, request: &AppendRequest) {
        let reply = Body::AppendReply(AppendReply {
            term: request.term,
            log_end: 1,
            prev_log_index: request.prev_log_index,
            prev_log_term: request.prev_log_term,
            n_entries: request.log.len() as u64,
            result: AppendResult::Inconsistency,
        });
        self.send_lossy_on(link, &reply, None);
    }

    /// Writes the first snapshot to the file and installs it in the replica. Returns `false` if it is invalid or
    /// contains another database.
    async fn install_first_snapshot(
        &self,
        store: &Arc<Store>,
        from: ServerId,
        request: InstallSnapshotRequest,
    ) -> Result<bool, ExitReason> {
        debug_assert!(store.snapshot().is_none());
        self.report.lock().troubles.remove(UNLISTED_ISSUE);
        let term = request.term;
        let (meta, data) = split_request(request);
        let (index, last_term) = (meta.index, meta.term);
        tracing::info!(
            db = self.db(),
            "received first snapshot from {from}: index {index}, {} bytes",
            data.len()
        );
        let text = data.clone();
        let read_meta = meta.clone();
        let reading = spawn_blocking_work(move || DatabaseSnapshot::read(read_meta, data)).await;
        let snapshot = match reading.map(|read| read.map_err(|error| error.to_string())) {
            Ok(Ok(snapshot)) => snapshot,
            Ok(Err(why)) => {
                tracing::error!(db = self.db(), "rejecting snapshot from {from}: {why}");
                return Ok(false);
            }
            Err(error) => return Err(ExitReason::Failed(error.to_string())),
        };
        if *snapshot.version.schema().name != *self.identity.name {
            let name = snapshot.version.schema().name.clone();
            let expected = &self.identity.name;
            let issue = format!("server {from} serves database {name}, expected {expected}");
            tracing::error!(db = self.db(), "{issue}");
            self.report_issue("database", issue);
            return Ok(false);
        }
        if meta.servers.contains_key(&self.identity.server_id) {
            self.note_lost_log();
        }
        let (sender, receiver) = oneshot::channel();
        let installed = store.install_first(
            term,
            meta,
            Box::new(move |out| out.extend_from_slice(&text)),
            Box::new(move |result| {
                let _ = sender.send(result);
            }),
        );
        match installed {
            Ok(()) => {}
            Err(StoreError::Failed(error)) => return Err(ExitReason::Failed(error.to_string())),
            Err(reason) => return Err(ExitReason::Failed(reason.to_string())),
        }
        match self.with_receipts(from, receiver).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return Err(ExitReason::Failed(error.to_string())),
            Err(_) => return Err(ExitReason::Failed("the log has stopped".to_owned())),
        }
        debug_assert_eq!(store.commit_index(), index);
        let replica = self.replica.upgrade().ok_or(ExitReason::Stopped)?;
        run_blocking(|| replica.install(&snapshot));
        let reply = Body::InstallSnapshotReply(InstallSnapshotReply {
            term,
            last_index: index,
            last_term,
        });
        self.send_lossy(from, &reply, None);
        Ok(true)
    }

    /// Adds the addresses in a negative reply to the ones that this server connects to: one of them may be the
    /// leader's.
    pub(super) fn on_add_server_reply(&self, reply: AddServerReply, comment: Option<&str>) {
        if reply.success {
            self.report.lock().troubles.remove(UNLISTED_ISSUE);
            return;
        }
        let why = comment.unwrap_or("no reason given");
        tracing::debug!(db = self.db(), "add_server_reply: {why}");
        let mut report = self.report.lock();
        if let Some(host) = unlisted_host(why) {
            let text = format!("the cluster does not let {host} join");
            report.troubles.insert(UNLISTED_ISSUE, text);
        }
        for address in reply.remote_addresses {
            let is_own = same_address(&address, &self.identity.local_address);
            let is_known = report
                .remotes
                .iter()
                .any(|known| same_address(known, &address));
            if !is_own && !is_known && report.remotes.len() < MAX_REMOTE_ADDRESSES {
                report.remotes.push(address);
            }
        }
        let remotes = report.remotes.clone();
        drop(report);
        let members = self
            .instance()
            .map_or_else(Servers::new, |instance| instance.members());
        self.wire.peers.set_members(&members, &remotes);
        let known: BTreeSet<&str> = remotes.iter().map(String::as_str).collect();
        let known = Vec::from_iter(known).join(", ");
        tracing::trace!(db = self.db(), "known cluster addresses: {known}");
    }

    /// Reports an issue in the status. It replaces an earlier issue with the same subject.
    pub(super) fn report_issue(&self, subject: &str, text: String) {
        self.report.lock().troubles.insert(subject, text);
    }
}
