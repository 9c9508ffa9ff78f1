//! A model of members that run `ovsdb-server` (legacy peers), after the observed behavior of that program.
//!
//! `tests/system/ovn/raft/legacy_model.rs` sends the same messages to the model and to the real program, and compares the replies.

mod elections;
mod log;
mod process;
mod raft;
mod replication;

pub use log::{DurableState, Snapshot};
pub use process::LegacyMember;
pub use raft::{LegacyRaft, PreVotes};
