//! OVSDB's Raft protocol between cluster members: messages over JSON-RPC.
//!
//! [`message`] defines the messages, [`extension`] the capabilities that ovn-ic-db members announce to
//! each other, and [`transport`] the connections that carry the messages.

pub mod extension;
pub mod frame;
pub mod message;
pub mod transport;

pub use extension::Announcement;
pub use frame::Frame;
pub use message::{Body, Head, Message};
pub use ovsdb_net::address::Address;

/// ID of a cluster, which all its members share.
pub type ClusterId = uuid::Uuid;
