//! Tests that also need namespaces. User namespaces are enough.

pub mod cluster;
pub mod daemons;
pub mod program;
