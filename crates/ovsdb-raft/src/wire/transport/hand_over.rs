//! Connections on which a follower hands a client's session over to the leader.
//!
//! The follower opens a dedicated connection to the leader's Raft port, and sends one extension message, the *opening*,
//! that describes the client. The leader confirms it or closes the connection. All further bytes belong to the client's
//! session.

use std::io;
use std::sync::OnceLock;
use std::time::Duration;

use ovsdb_net::peer::Peer;
use ovsdb_net::stream::Stream;
use ovsdb_util::LogRateLimiter;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Semaphore, mpsc};

use super::config::TransportConfig;
use super::connection_table::ConnectionTable;
use super::dial;
use super::identity::{PeerRejection, check_sender};
use super::peer_connections::{PeerConnections, is_tls};
use super::shared::Shared;
use crate::entry::ServerId;
use crate::wire::extension::HAND_OVER_FEATURES;
use crate::wire::message::{ExtensionMessage, frame};
use crate::wire::{Address, Body, Head, Message};

/// The leader's answer if it serves the session.
const CONFIRMATION: &[u8; 17] = br#"{"accepted":true}"#;
/// Capacity of the hand-over request queue. When it is full, a new request's connection is closed.
const MAX_QUEUED_REQUESTS: usize = 256;
/// Number of followers that can open sessions at once without reaching the leader's limit of incoming connections.
const FOLLOWERS: usize = 4;
/// Timeout for connecting to the leader. There is no second attempt, so the kernel needs time to resend a lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum interval between reconnects that are made to refresh a member's certificate name.
const REDIAL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct HandOverState {
    /// The request queue. Unset unless this server accepts handed-over sessions.
    requests: OnceLock<mpsc::Sender<HandOverRequest>>,
    /// A permit is held for each connection that the leader has not confirmed yet.
    openings: Semaphore,
    redials: LogRateLimiter,
}

impl HandOverState {
    pub(super) fn new(config: &TransportConfig) -> HandOverState {
        HandOverState {
            requests: OnceLock::new(),
            openings: Semaphore::new((config.max_accepted / FOLLOWERS).max(1)),
            redials: LogRateLimiter::with(1, REDIAL_INTERVAL),
        }
    }
}

/// A client's description, vouched for by a verified member.
#[derive(Debug, Clone)]
pub(super) struct Voucher {
    from: ServerId,
    member: String,
    opening: ExtensionMessage,
}

/// A member's request to serve a client. Dropping it closes the connection.
#[derive(Debug)]
pub struct HandOverRequest {
    pub from: ServerId,
    /// The Raft address of the member.
    pub member: String,
    /// The member's message, which describes the client.
    pub opening: ExtensionMessage,
    stream: Stream,
}

impl HandOverRequest {
    /// Confirms the request, and returns the connection that carries the client's session.
    pub async fn confirm(mut self) -> io::Result<Stream> {
        self.stream.write_all(CONFIRMATION).await?;
        Ok(self.stream)
    }
}

/// Returns the opening if the message is a hand-over request.
pub(super) fn opening_in(message: &Message) -> Option<&ExtensionMessage> {
    match &message.body {
        Body::Extension(opening) if HAND_OVER_FEATURES.contains(&&*opening.kind) => Some(opening),
        _ => None,
    }
}

impl Shared {
    /// Checks that a hand-over request comes from a member, because only members may vouch for a client's identity.
    /// `is_alone` is whether the request is the only data that the connection has carried.
    ///
    /// Server IDs are not secret, so the connection must come from the member's host. With TLS, its certificate must
    /// also have the same name as the certificate presented at the member's address, because the same CA signs client
    /// certificates.
    pub(super) fn check_voucher(
        &self,
        message: &Message,
        opening: &ExtensionMessage,
        peer: Option<&Peer>,
        is_alone: bool,
    ) -> Result<Voucher, Box<PeerRejection>> {
        let reject = |why| Err(PeerRejection::HandOver(why).into());
        let (state, head) = (self.state.lock(), &message.head);
        check_sender(&state.local, &state.members, None, message)?;
        if !is_alone || head.cluster.is_none() || head.to.is_none() {
            return reject("not the only message of its connection, or an incomplete one");
        }
        let Some(member) = state.members.get(&head.from) else {
            return reject("the sender is not a member");
        };
        let Some(peer) = peer.filter(|peer| self.is_at(member, peer)) else {
            return reject("the connection does not come from the member's address");
        };
        // While members are migrating to TLS, one of the two connections may have no certificate.
        let both_use_tls = is_tls(member) && is_tls(&state.local.address);
        if both_use_tls && peer.certificate != certificate_at(&state, member) {
            // The member may have a new certificate with a different name by now. Reconnect to find out.
            if self.hand_over.redials.allow().is_some() {
                let dialled = state.connections_with(head.from).find(|(_, it)| it.dialled);
                dialled.inspect(|(_, connection)| connection.stop.cancel());
            }
            return reject("the certificate is not that of the member");
        }
        Ok(Voucher {
            from: head.from,
            member: member.clone(),
            opening: opening.clone(),
        })
    }

    pub(super) fn deliver_hand_over(&self, voucher: Voucher, stream: Stream) {
        if let Some(requests) = self.hand_over.requests.get() {
            let _ = requests.try_send(HandOverRequest {
                from: voucher.from,
                member: voucher.member,
                opening: voucher.opening,
                stream,
            });
        }
    }
}

/// Returns the name in the certificate of the server at a member's address, or `None` without TLS.
fn certificate_at(state: &ConnectionTable, address: &str) -> Option<String> {
    let target = state.targets.get(&address.parse::<Address>().ok()?)?;
    let name = target.certificate.lock().clone();
    // Go through `Peer::new`, so that an overlong name is dropped just as it is for an incoming peer.
    Peer::new([0; 4].into(), name).certificate
}

impl PeerConnections {
    /// Returns the receiver of members' hand-over requests. Only the first call's receiver gets any. Until this is
    /// called, hand-over connections are closed.
    pub fn hand_over_requests(&self) -> mpsc::Receiver<HandOverRequest> {
        let (sender, requests) = mpsc::channel(MAX_QUEUED_REQUESTS);
        let _ = self.shared.hand_over.requests.set(sender);
        requests
    }

    /// Asks a member to serve a client, and returns the connection for the client's session. The kind of `opening`
    /// must be a feature that the member has announced. The caller must apply a timeout.
    ///
    /// # Errors
    /// If the member cannot be reached, or does not confirm the request.
    pub async fn hand_over(&self, to: ServerId, opening: ExtensionMessage) -> io::Result<Stream> {
        let shared = &self.shared;
        let _permit = shared.hand_over.openings.acquire().await;
        let (address, head) = {
            let state = shared.state.lock();
            let address = state.members.get(&to).and_then(|it| it.parse().ok());
            let head = Head {
                cluster: state.local.cluster,
                from: state.local.server,
                to: Some(to),
                comment: None,
            };
            (address, head)
        };
        let address: Address = address.ok_or_else(|| io::Error::other("address unknown"))?;
        let connection = dial::connect(shared, &address, CONNECT_TIMEOUT).await;
        let mut stream = Stream::from(connection.map_err(|failure| failure.error)?);
        let request = Body::Extension(opening);
        stream.write_all(&frame(&head, &request).to_vec()).await?;
        let mut answer = [0; CONFIRMATION.len()];
        match stream.read_exact(&mut answer).await {
            Ok(_) if answer == *CONFIRMATION => Ok(stream),
            _ => Err(io::Error::other("not accepted; the leader's log says why")),
        }
    }
}
