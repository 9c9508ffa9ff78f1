//! Clients with sessions of the real server. They monitor rows by conditions, request a lock, and resume at other
//! members.

mod client;
mod conversions;
mod locks;
mod monitored;
pub mod protocol;

pub use client::{SessionClient, serve};
pub use conversions::Conversions;
pub use locks::Locks;
