//! The leader's part: it starts a session for each client that a member vouches for.

use std::sync::{Arc, Weak};
use std::time::Instant;

use ovsdb::Uuid;
use ovsdb_net::peer::client_host;
use ovsdb_net::stream::Connection;
use ovsdb_raft::node::Node;
use ovsdb_raft::replica::Leadership;
use ovsdb_raft::wire::transport::HandOverRequest;
use ovsdb_util::descriptors::ClientDescriptor;
use ovsdb_util::ticks;
use tokio::sync::mpsc;

use super::followers::{CHECK_INTERVAL, Contact, Followers};
use super::moves::{MovableSession, MoveDecision, OtherMembers};
use super::route::followed_leader;
use super::{HandOver, Introduction};
use crate::remote_context::RemoteContext;
use crate::service::{LEADER_TIMEOUT, Service};
use crate::session::ClientIdentity;

/// The leader's link with the follower that has handed a session over.
pub(crate) struct FollowerLink {
    node: Weak<Node>,
    follower: Uuid,
    /// The input that has arrived with the opening, until the session takes it.
    pub(crate) first_input: Vec<u8>,
}

impl FollowerLink {
    /// Returns whether input that arrives now may have been delayed by an outage.
    pub(crate) fn is_interrupted(&self) -> bool {
        let node = self.node.upgrade();
        node.is_some_and(|it| it.is_silent(self.follower) || it.may_be_delayed(self.follower))
    }
}

impl HandOver {
    /// Accepts the sessions that members hand over, until this member stops.
    pub(super) async fn take_sessions(
        self: Arc<Self>,
        service: Arc<Service>,
        mut requests: mpsc::Receiver<HandOverRequest>,
    ) {
        let mut followers = Followers::default();
        let mut checks = ticks::every(CHECK_INTERVAL);
        loop {
            let request = tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                _ = checks.tick(), if !followers.is_empty() => {
                    self.check_followers(&service, &mut followers);
                    continue;
                }
                request = requests.recv() => request,
            };
            let Some(request) = request else { return };
            followers.add(request.from, request.member.clone());
            let admitted = Introduction::parse(&request.opening).and_then(|introduction| {
                match ClientDescriptor::try_reserve(introduction.client.address.is_none()) {
                    Some(descriptor) => Ok((introduction, descriptor)),
                    None => Err("limit of clients reached; raise the limit of open files"),
                }
            });
            match admitted {
                Ok((introduction, descriptor)) => {
                    let (member, service) = (Arc::clone(&self), Arc::clone(&service));
                    tokio::spawn(member.take_session(service, request, introduction, descriptor));
                }
                Err(why) if self.failure_log_limit.allow().is_some() => {
                    tracing::warn!(parent: &service.span, "{}: hand-over rejected: {why}", request.member);
                }
                Err(_) => {}
            }
        }
    }

    /// Decides whether a session that is due is told to move now.
    pub(crate) fn decide_move(&self, session: &mut MovableSession) -> MoveDecision {
        // The sessions of a former leader end anyway.
        let Some(node) = self.node.upgrade().filter(|_| self.is_leading()) else {
            return MoveDecision::Stay;
        };
        let mut members = node.members();
        members.remove(&node.identity().server_id);
        let is_silent = |&id: &Uuid| !node.is_connected(id) || node.is_silent(id);
        let others = OtherMembers {
            count: members.len(),
            is_any_silent: members.keys().any(is_silent),
        };
        self.moves.lock().decide(session, others, Instant::now())
    }

    /// Ends the sessions of members that were removed or hang.
    fn check_followers(&self, service: &Service, followers: &mut Followers) {
        let Some(node) = self.node.upgrade() else {
            return;
        };
        let contact = |id| match node.is_member(id) {
            false => Contact::Removed,
            true if node.is_silent(id) => Contact::Silent,
            true => Contact::Heard,
        };
        for member in followers.check(contact) {
            let count = service.disconnect_named(&member);
            if count > 0 {
                tracing::info!(parent: &service.span, "{member}: member is silent or removed; closing the sessions that it has handed over: {count}");
            }
        }
    }

    async fn take_session(
        self: Arc<Self>,
        service: Arc<Service>,
        request: HandOverRequest,
        introduction: Introduction,
        descriptor: ClientDescriptor,
    ) {
        // Followers know a new leader before it has applied the entries of earlier terms.
        let mut changes = self.leadership.clone();
        let is_decided = |now: &Leadership| now.leading.is_some() || followed_leader(now).is_some();
        let _ = tokio::time::timeout(LEADER_TIMEOUT, changes.wait_for(is_decided)).await;
        if !self.is_leading() {
            return;
        }
        let (member, client) = (request.member.clone(), introduction.client);
        let link = FollowerLink {
            node: self.node.clone(),
            follower: request.from,
            first_input: introduction.role_request,
        };
        let Ok(stream) = request.confirm().await else {
            return;
        };
        let remote = RemoteContext::new(&member, client.options());
        let connection = Connection {
            stream,
            peer: client.name(),
        };
        let identity = ClientIdentity {
            peer: client.peer(),
            server_address: None,
            uid: client.uid,
            certificate: client.certificate,
            certificate_report: client.certificate_report,
            via: Some(client_host(&member)),
            link: Some(link),
        };
        drop(service.begin_as(connection, identity, &remote, Some(descriptor)));
    }
}
