//! OVSDB's clustered service model (ovsdb(7), "Clustered Database Service Model").
//!
//! This crate contains the log entries and their files, the messages and connections between members, and openraft's
//! storage and network on top of them. It does not handle client sessions.

pub mod admin;
pub mod database_snapshot;
pub mod entry;
pub mod failure_test;
mod fields;
pub mod file;
pub mod node;
pub mod raft;
pub mod replica;
pub mod status;
pub mod wire;
