//! Events of the connections.

use super::budget::MessageMemory;
use super::identity::PeerRejection;
use crate::entry::ServerId;
use crate::wire::Message;

/// ID of a connection. IDs are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// Event of a connection or a connection attempt.
///
/// The events of a connection arrive in order, from [`ConnectionEvent::Connected`] to
/// [`ConnectionEvent::Disconnected`].
#[derive(Debug, Clone)]
pub enum ConnectionEvent {
    /// A connection is ready for use. This does not prove that the peer's process responds, because the kernel accepts
    /// connections on its behalf.
    Connected {
        link: ConnectionId,
        /// ID of the peer, or `None` if only its address is known.
        server: Option<ServerId>,
        /// Address that this server connected to, or source address of an incoming connection.
        address: String,
        /// Whether this server opened the connection.
        dialled: bool,
    },
    /// A message with a valid format, cluster, sender and receiver.
    Received {
        link: ConnectionId,
        message: Message,
        /// The message's share of the memory budget. Keep it for as long as the message.
        reservation: MessageMemory,
    },
    /// A connection was closed, and the messages that were queued or in flight on it are lost. When the peer's process
    /// ends, this event arrives immediately for all its connections.
    Disconnected {
        link: ConnectionId,
        /// ID of the peer, or `None` if it is unknown.
        server: Option<ServerId>,
        /// Address as in [`ConnectionEvent::Connected`].
        address: String,
        why: CloseReason,
        /// Number of other open connections with the same server.
        remaining: usize,
    },
    /// A connection attempt failed. It will be repeated.
    Unreachable {
        /// ID of the server that has this address, or `None` if it is unknown.
        server: Option<ServerId>,
        /// Address that this server tried to connect to.
        address: String,
        error: String,
        /// Whether the peer's host refused the connection, as no process is listening. Otherwise the host did not
        /// respond, there is no route to it, or TLS failed.
        refused: bool,
        /// Whether a process accepts connections, but TLS handshakes with it fail repeatedly.
        no_tls: bool,
    },
    /// A peer was rejected. Its connection is being closed.
    Refused {
        link: ConnectionId,
        /// ID of the peer, or `None` if it is unknown.
        server: Option<ServerId>,
        /// Address as in [`ConnectionEvent::Connected`].
        address: String,
        refusal: PeerRejection,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CloseReason {
    /// The peer closed the connection, or its process ended.
    ByPeer,
    /// Reading or writing failed with this error.
    Failed(String),
    /// The peer did not respond to an inactivity probe.
    ProbeTimeout,
    /// This server rejected the peer.
    Refused(Box<PeerRejection>),
    /// This server no longer needs the connection.
    NotNeeded,
}

impl std::fmt::Display for CloseReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            CloseReason::ByPeer => f.write_str("closed by peer"),
            CloseReason::Failed(error) => f.write_str(error),
            CloseReason::ProbeTimeout => f.write_str("no response to inactivity probe"),
            CloseReason::Refused(refusal) => refusal.fmt(f),
            CloseReason::NotNeeded => f.write_str("no longer needed"),
        }
    }
}
