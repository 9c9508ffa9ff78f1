//! JSON-RPC 1.0 as OVSDB uses it (RFC 7047 section 4), for clients, control sockets, relays and Raft.
//!
//! A [`Framer`] splits received bytes into JSON texts, [`Message`] tells what each one is, and [`envelope`] writes
//! messages. Nothing here reads or writes a socket.

pub mod envelope;
mod framer;
pub mod limits;
mod message;

pub use framer::{Framer, TLS_HANDSHAKE_BYTE};
pub use message::Message;
