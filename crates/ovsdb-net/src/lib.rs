//! Connections: addresses, streams over TCP, TLS, Unix sockets or memory, their inactivity probes, and the client of an
//! OVSDB server.

pub mod address;
pub mod backoff;
pub mod client;
pub mod connect;
pub mod failed_hosts;
#[cfg(feature = "in-memory")]
pub mod in_memory_stream;
pub mod interfaces;
pub mod names;
pub mod peer;
pub mod probe;
pub mod renewable_listener;
pub mod runtime_files;
mod socket_access;
pub mod stream;
pub mod tls;
pub mod unix;
