//! Connections between members.
//!
//! Each member connects to every other one, so two members usually have two connections. Both are read.
//! [`PeerConnections::send`] prefers the connection that this server opened, but for a snapshot it prefers the other
//! one, so that heartbeats overtake the snapshot. The first message on each connection is a hello_request.
//!
//! A slow peer does not delay the others. When its send queue is full, sending fails immediately. Received data stays
//! in the socket until the reader of the [`ConnectionEvent`]s is ready for it. An invalid message only closes the
//! connection on which it was received.

mod accept;
mod activity;
mod admission;
mod budget;
mod config;
mod connection_table;
mod connection_task;
mod dial;
mod event;
mod hand_over;
mod identity;
mod listen;
mod message_reader;
mod named_listeners;
mod network;
mod peer_connections;
mod progress;
mod route;
mod send_queue;
mod shared;
mod traffic;

pub use admission::PeerAdmission;
pub use budget::MessageMemory;
pub use config::TransportConfig;
pub use connection_task::CLIENT_AT_RAFT_PORT;
pub use event::{CloseReason, ConnectionEvent, ConnectionId};
pub use hand_over::HandOverRequest;
pub use identity::{LocalMember, PeerRejection};
pub use network::{Connecting, Incoming, ListenAddress, Network};
pub use peer_connections::{ConnectionInfo, PeerConnections, SendError};
pub use progress::{Progress, RECEIPT_INTERVAL};
