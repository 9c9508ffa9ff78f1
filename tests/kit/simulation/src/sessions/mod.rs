//! Clients with sessions of the real server. They monitor rows by conditions, request a lock, write, give up, and
//! continue at other members.

mod client;
mod conversions;
mod locks;
mod monitored;
mod port;
pub mod protocol;
mod writers;

pub use client::{SessionClient, serve};
pub use conversions::Conversions;
pub use locks::Locks;
pub use port::ClientPort;
pub use writers::{LockTime, Tool, ToolOptions};
