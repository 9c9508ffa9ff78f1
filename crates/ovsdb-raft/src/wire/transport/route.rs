//! Chooses the head and the send queue for an outgoing message.

use std::sync::Arc;

use super::connection_table::{ConnectionTable, PeerConnection};
use super::peer_connections::SendError;
use super::send_queue::SendQueue;
use super::traffic;
use crate::wire::{Body, Head};

/// Send queue and head for a message to a peer.
pub(super) struct SendRoute {
    pub(super) queue: Arc<SendQueue>,
    pub(super) head: Head,
    /// Name of the database and address of the peer, or `None` if messages are not logged.
    pub(super) log_context: Option<(String, String)>,
}

/// Returns the send queue and the head for a message.
pub(super) fn route(
    state: &ConnectionTable,
    connection: &PeerConnection,
    body: &Body,
    comment: Option<&str>,
) -> Result<SendRoute, SendError> {
    let local = &state.local;
    let (needs_cluster, needs_receiver) = body.required_ids();
    if needs_cluster && local.cluster.is_none() {
        return Err(SendError::NoCluster);
    }
    if needs_receiver && connection.server.is_none() {
        return Err(SendError::NoReceiver);
    }
    // The peer may have announced itself on another connection.
    let announcement = || {
        connection
            .server
            .and_then(|server| state.announcement(server))
    };
    if matches!(body, Body::Extension(_))
        && !connection.has_extensions()
        && announcement().is_none()
    {
        return Err(SendError::NoExtensions);
    }
    let comment = match (comment, body) {
        (None, Body::HelloRequest(_) | Body::AddServerRequest(_)) => {
            Some(local.announcement.to_string())
        }
        (comment, _) => comment.map(str::to_owned),
    };
    let head = Head {
        cluster: local.cluster,
        from: local.server,
        to: connection.server,
        comment,
    };
    Ok(SendRoute {
        queue: connection.queue.clone(),
        head,
        log_context: traffic::is_enabled().then(|| (local.db.clone(), connection.address.clone())),
    })
}
