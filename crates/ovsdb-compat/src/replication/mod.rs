//! Databases that are replicated from another server.
//!
//! A [`relay`] keeps its copy in memory and forwards transactions to the source. A [`standby`] keeps its copy in a file
//! and can become the active server (ovsdb(7), "Service Models"). Both use a connection from [`upstream`].

pub mod relay;
pub mod standby;
pub mod upstream;
