//! Membership changes: one server is added or removed at a time (Raft dissertation, section 4.1).
//!
//! # Why this is safe
//!
//! A list of members applies as soon as it is in a server's log, so for a while servers count votes by different lists.
//! That does no harm if the lists differ by one server: every majority of one then overlaps every majority of the
//! other. Three rules ensure that they never differ by more:
//!
//! - Each entry adds or removes one server. Replacing a server is two entries, and the removal comes first.
//! - A change waits until the last one is committed. `changing` is held from reading the members until the commit, and
//!   openraft rejects a change while an earlier leader's change is uncommitted.
//! - openraft rejects a change until the leader has committed an entry of its own term. Before that, another server may
//!   hold an uncommitted change that this leader never saw, and the two lists could differ by two servers.
//!
//! The snapshot that precedes an addition is for availability, not for safety. The new server counts toward the quorum
//! at once, so a cluster that needed it could not commit anything during the transfer.
//!
//! A server that has lost its disk has forgotten its votes and the entries that it confirmed. It must not act under its
//! old ID again, so it joins with a new one, and the member at its address is removed. If an operator gives it
//! the old ID anyway, it stays out of elections until it has caught up (`MemberCore::has_lost_log`).

use std::sync::Arc;
use std::time::Duration;

use openraft::EntryPayload;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use ovsdb_net::address::Address;
use ovsdb_net::address::Host;
use ovsdb_net::names::{are_different_names, is_same_socket};

use super::core::membership::{
    AddDecision, ReconfigureError, check_quorum, decide_add_request, members_without, predecessor,
    replaced_member,
};
use super::pending_requests::ReplyKey;
use super::raft_instance::RaftInstance;
use super::{Node, RunningMember};
use crate::entry::{ServerId, Servers};
use crate::failure_test::FailureTest;
use crate::raft::membership_of;
use crate::wire::Body;
use crate::wire::message::{AddServerReply, RemoveServerReply, RemoveServerRequest};
use crate::wire::transport::ConnectionId;

/// Time to wait for a joining server's reply, measured from the last progress in sending its first snapshot.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);
/// [`CATCH_UP_TIMEOUT`] is extended by one second for each of this many snapshot bytes, because a server shows no
/// progress while it parses a snapshot.
const CATCH_UP_BYTES_PER_SECOND: u64 = 1 << 20;
/// Maximum number of servers that are being added. Requests from further servers are dropped; those servers repeat
/// them.
const MAX_JOINING_SERVERS: usize = 32;
/// Maximum number of joining servers that receive their first snapshot at the same time. Others wait.
pub(super) const CATCHING_UP: usize = 4;

/// Name of the fact in an announcement that contains the sender's state.
const STATE_FACT: &str = "standing";
/// State of a server that has decided to join.
const STATE_JOINING: &str = "joining";
const STATE_MEMBER: &str = "member";

/// The start of the comment with which a leader refuses a host. The rest is that host.
const UNLISTED: &str = "host may not join: ";

/// Returns the host that a leader has refused in a reply to a request to join, or `None` for any other comment. Behind
/// NAT, it is not the joining server's own address.
pub fn unlisted_host(comment: &str) -> Option<Host> {
    Host::parse(comment.strip_prefix(UNLISTED)?)
}

/// A server that is being added to the members.
#[derive(Debug, Clone)]
pub(super) struct JoiningServer {
    pub(super) address: String,
    /// Whether the server has installed its first snapshot.
    pub(super) caught_up: bool,
}

impl RunningMember {
    /// Handles a server's request to become a member.
    pub(super) fn on_add_server_request(
        self: &Arc<Self>,
        instance: &Arc<RaftInstance>,
        link: ConnectionId,
        from: ServerId,
        address: String,
    ) {
        if let Err(error) = address.parse::<Address>() {
            return self.warn_limited(|| format!("adding server {from} failed: {error}"));
        }
        let members = instance.members();
        let is_undecided = self.is_undecided(from);
        match decide_add_request(instance.is_leader(), &members, from, is_undecided) {
            AddDecision::NotLeader => {
                let leader = self.leader_addresses(instance);
                self.reply_to_joining_server(link, false, leader, "not leader");
            }
            AddDecision::NotJoining => {
                self.reply_to_joining_server(link, false, addresses(&members), "not joining yet");
            }
            AddDecision::AlreadyMember => {
                self.reply_to_joining_server(link, true, addresses(&members), "already a member");
            }
            AddDecision::Add if self.core.lock().leadership.is_suspended => {
                self.warn_limited(|| {
                    format!(
                        "{address}: not added: this cluster has stopped serving for another one"
                    )
                });
                self.reply_to_joining_server(link, false, addresses(&members), "not serving");
            }
            // The connection stays open, as the server would otherwise know of no cluster, and might create a second one.
            AddDecision::Add => match self.wire.peers.refused_host(link, &address) {
                Ok(None) => self.start_adding(instance, link, from, address),
                Ok(Some(host)) => {
                    let comment = format!("{UNLISTED}{host}");
                    self.reply_to_joining_server(link, false, addresses(&members), &comment);
                }
                // The server repeats its request on its next connection.
                Err(_) => {}
            },
        }
    }

    /// Adds a server in a new task, which also sends the reply. A repeated request has no effect while that task runs.
    fn start_adding(
        self: &Arc<Self>,
        instance: &Arc<RaftInstance>,
        link: ConnectionId,
        from: ServerId,
        address: String,
    ) {
        let mut adding = self.adding.lock();
        if adding.len() >= MAX_JOINING_SERVERS || adding.contains_key(&from) {
            return;
        }
        let joining = JoiningServer {
            address: address.clone(),
            caught_up: false,
        };
        adding.insert(from, joining);
        let task = self
            .clone()
            .add_and_reply(instance.clone(), link, from, address);
        tokio::spawn(task);
        self.wire.failing.replace(
            FailureTest::TransferLeadershipAfterStartingToAdd,
            FailureTest::TransferLeadership,
        );
    }

    fn reply_to_joining_server(
        &self,
        link: ConnectionId,
        success: bool,
        remote_addresses: Vec<String>,
        comment: &str,
    ) {
        let reply = Body::AddServerReply(AddServerReply {
            success,
            remote_addresses,
        });
        self.send_lossy_on(link, &reply, Some(comment));
    }

    async fn add_and_reply(
        self: Arc<Self>,
        instance: Arc<RaftInstance>,
        link: ConnectionId,
        from: ServerId,
        address: String,
    ) {
        let result = self.add_server(&instance, from, &address).await;
        let joining = self.adding.lock().remove(&from);
        debug_assert!(joining.is_some(), "one task for each joining server");
        match result {
            Ok(()) => {
                let members = addresses(&instance.members());
                self.reply_to_joining_server(link, true, members, "server added");
            }
            Err(ReconfigureError::NotLeader) => {
                let leader = self.leader_addresses(&instance);
                self.reply_to_joining_server(link, false, leader, "not leader");
            }
            Err(error) => {
                self.warn_limited(|| format!("adding server {from} at {address} failed: {error}"))
            }
        }
    }

    /// Returns whether an ovn-ic-db server has not decided yet to join this cluster. Such a server sends
    /// add_server_request to learn about clusters.
    fn is_undecided(&self, server: ServerId) -> bool {
        let announcement = self.wire.peers.announcement(server);
        let state = announcement
            .as_ref()
            .and_then(|announcement| announcement.fact(STATE_FACT));
        // A server announces that it is a member as soon as it has installed its first snapshot.
        state.is_some_and(|state| state != STATE_JOINING && state != STATE_MEMBER)
    }

    async fn add_server(
        &self,
        instance: &RaftInstance,
        server: ServerId,
        address: &str,
    ) -> Result<(), ReconfigureError> {
        self.catch_up(instance, server).await?;
        if let Some(joining) = self.adding.lock().get_mut(&server) {
            joining.caught_up = true;
        }
        let _guard = self.changing.lock().await;
        let mut members = instance.members();
        if members.contains_key(&server) {
            return Ok(());
        }
        let own_id = self.identity.server_id;
        let known = known_spelling(address, &members, server);
        if let Some(old) = replaced_member(&members, known, own_id, |old| self.is_alive(old))? {
            members.remove(&old);
            let answers = |id| self.is_alive(id) && self.wire.peers.is_connected(id);
            check_quorum(&members, |id| id == own_id || answers(id))?;
            tracing::info!(
                db = self.db(),
                "replacing server {old} at {address} by {server}"
            );
            change_membership(instance, &members).await?;
        }
        // When a second member is added, openraft rejects proposals until that member's first response. Transactions
        // build on each other, so a rejected one must not be followed by an accepted one: all proposals wait meanwhile.
        let paused_proposals = match members.len() {
            1 => Some(self.proposing.write().await),
            _ => None,
        };
        members.insert(server, address.to_owned());
        change_membership(instance, &members).await?;
        drop(paused_proposals);
        tracing::info!(
            db = self.db(),
            "server {server} at {address} added to configuration"
        );
        Ok(())
    }

    /// Sends a snapshot to a joining server and waits until the server has installed it. Only then is the server added,
    /// as it counts for the quorum from that moment on.
    async fn catch_up(
        &self,
        instance: &RaftInstance,
        server: ServerId,
    ) -> Result<(), ReconfigureError> {
        let failed = |why: String| ReconfigureError::Failed(why);
        let log_start = instance.store.ends().0.index;
        if self.core.lock().first_snapshots.suffices(server, log_start) {
            return Ok(());
        }
        let snapshot = match instance.raft.get_snapshot().await {
            Ok(Some(snapshot)) => snapshot.snapshot,
            Ok(None) => return Err(failed("there is no snapshot to send".to_owned())),
            Err(error) => return Err(failed(crate::raft::error_text(&error))),
        };
        // A server that does not reply keeps its permit until the timeout.
        let Ok(_permit) = self.catching_up.acquire().await else {
            return Err(failed("the server is stopping".to_owned()));
        };
        // The store's term may already be that of the next leader.
        let term = instance.leads_in().ok_or(ReconfigureError::NotLeader)?;
        let index = snapshot.meta.index;
        let key = ReplyKey::Snapshot {
            index,
            term: snapshot.meta.term,
        };
        let body = self.wire.snapshot_message(term, snapshot).await;
        let bytes = match &body {
            Body::InstallSnapshotRequest(request) => request.data.len() as u64,
            _ => 0,
        };
        let timeout = CATCH_UP_TIMEOUT + Duration::from_secs(bytes / CATCH_UP_BYTES_PER_SECOND);
        let reply = self.wire.call(server, key, body, timeout).await;
        match reply.map_err(|failure| failed(failure.to_string()))? {
            Body::InstallSnapshotReply(reply) if reply.term > term => {
                instance.take_term(reply.term).await;
                Err(ReconfigureError::NotLeader)
            }
            _ => {
                self.core.lock().first_snapshots.installed(server, index);
                Ok(())
            }
        }
    }

    /// Returns the leader's address, or those of all members if no leader is known.
    fn leader_addresses(&self, instance: &RaftInstance) -> Vec<String> {
        let members = instance.members();
        let leader = instance.raft.metrics().borrow_watched().current_leader;
        match leader.and_then(|leader| members.get(&leader)) {
            Some(address) => vec![address.clone()],
            None => addresses(&members),
        }
    }

    /// Handles a server's request to remove a member, which may be the requester itself.
    pub(super) async fn on_remove_server_request(
        self: Arc<Self>,
        instance: Arc<RaftInstance>,
        from: ServerId,
        target: ServerId,
    ) {
        let result = self.remove_server(&instance, target).await;
        let success = matches!(result, Ok(()) | Err(ReconfigureError::NoSuchServer));
        let comment = match &result {
            Ok(()) => "server removed".to_owned(),
            Err(error) => error.to_string(),
        };
        if from != target {
            let reply = Body::RemoveServerReply(RemoveServerReply {
                success,
                target_server: Some(target),
            });
            self.send_lossy(from, &reply, Some(&comment));
        }
        if from == target || success {
            self.notify_removed_server(target, success, &comment);
        }
    }

    /// Notifies a server of the result of its removal. Prefers a connection that the server itself has opened, because
    /// members do not connect to a removed server.
    fn notify_removed_server(&self, target: ServerId, success: bool, comment: &str) {
        let reply = Body::RemoveServerReply(RemoveServerReply {
            success,
            target_server: None,
        });
        let links = self.wire.peers.links();
        let opened_by_target = links
            .iter()
            .find(|link| link.server == Some(target) && !link.dialled);
        match opened_by_target {
            Some(link) => self.send_lossy_on(link.link, &reply, Some(comment)),
            None => self.send_lossy(target, &reply, Some(comment)),
        }
    }

    async fn remove_server(
        &self,
        instance: &RaftInstance,
        target: ServerId,
    ) -> Result<(), ReconfigureError> {
        if !instance.is_leader() {
            return Err(ReconfigureError::NotLeader);
        }
        let Ok(_guard) = self.changing.try_lock() else {
            return Err(ReconfigureError::InProgress);
        };
        let members = members_without(&instance.members(), target)?;
        change_membership(instance, &members).await?;
        tracing::info!(db = self.db(), "server {target} removed from configuration");
        Ok(())
    }

    /// Removes the member that this server has replaced, if an `ovsdb-server` leader has not removed it.
    pub(super) async fn remove_predecessor(&self, instance: &RaftInstance) {
        let own_address = &self.identity.local_address;
        let (members, own_id) = (instance.members(), self.identity.server_id);
        let own_address = known_spelling(own_address, &members, own_id);
        let old = predecessor(&members, own_id, own_address, |old| self.is_alive(old));
        let Some(old) = old else {
            return;
        };
        if instance.is_leader() {
            // The event loop calls this again, so a failure needs no handling.
            let _ = self.remove_server(instance, old).await;
        } else if let Some(leader) = instance.raft.metrics().borrow_watched().current_leader {
            let request = Body::RemoveServerRequest(RemoveServerRequest { server_id: old });
            self.send_lossy(leader, &request, None);
        }
    }
}

async fn change_membership(
    instance: &RaftInstance,
    members: &Servers,
) -> Result<(), ReconfigureError> {
    let failed = |error: &dyn std::fmt::Display| ReconfigureError::Failed(error.to_string());
    let membership = membership_of(members).map_err(|error| failed(&error))?;
    let changed = instance
        .raft
        .append_membership(membership, EntryPayload::Blank, []);
    match changed.await {
        Ok(_) => Ok(()),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
            Err(ReconfigureError::NotLeader)
        }
        Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::InProgress(_),
        ))) => Err(ReconfigureError::InProgress),
        Err(error) => Err(failed(&crate::raft::error_text(&error))),
    }
}

fn addresses(members: &Servers) -> Vec<String> {
    members.values().cloned().collect()
}

impl Node {
    /// Removes another member. Fails if this server is not the leader.
    pub async fn kick(&self, server: ServerId) -> Result<(), ReconfigureError> {
        let Some(instance) = self.member.instance() else {
            return Err(ReconfigureError::NotLeader);
        };
        if !instance.members().contains_key(&server) {
            return Err(ReconfigureError::NoSuchServer);
        }
        self.member.remove_server(&instance, server).await?;
        self.member
            .notify_removed_server(server, true, "server removed");
        Ok(())
    }

    /// Asks the leader to remove another member. Returns whether the request was sent, which requires that another
    /// server is the leader.
    pub fn ask_to_remove(&self, server: ServerId) -> bool {
        let member = &self.member;
        let leader = member.instance().and_then(|instance| {
            member.decide(&instance, |core, raft, now| {
                raft.leader
                    .filter(|_| !raft.is_leader && core.has_leader(raft, now))
            })
        });
        let request = Body::RemoveServerRequest(RemoveServerRequest { server_id: server });
        leader.is_some_and(|leader| member.wire.peers.send(leader, &request, None).is_ok())
    }
}

/// Returns another member's spelling of `address` if both refer to the same socket, and `address` otherwise. A node
/// that has lost its disk may come back under its IP address instead of its name, or the reverse, or with another
/// transport. The caller removes that member, so another name never matches.
fn known_spelling<'a>(address: &'a str, members: &'a Servers, server: ServerId) -> &'a str {
    let Some(host) = Host::of_address(address) else {
        return address;
    };
    let is_same = |known: &&String| {
        Host::of_address(known).is_some_and(|it| !are_different_names(&it, &host))
            && lead_to_same_socket(known, address)
    };
    let others = members.iter().filter(|(id, _)| **id != server);
    let same = others.map(|(_, known)| known).filter(is_same);
    // An equal host comes first, as that match does not depend on the name server.
    let found = same.min_by_key(|known| Host::of_address(known).as_ref() != Some(&host));
    found.map_or(address, String::as_str)
}

pub(super) fn lead_to_same_socket(a: &str, b: &str) -> bool {
    matches!((a.parse(), b.parse()), (Ok(a), Ok(b)) if is_same_socket(&a, &b))
}
