//! Compares the crates `ovsdb-raft` and `ic-bootstrap`, and the simulator's model, with Open vSwitch's programs.

mod discovery;
mod file;
#[path = "../../../../crates/ovsdb-raft/tests/raft/fixtures/mod.rs"]
#[allow(dead_code, reason = "the crate's own tests use the rest")]
mod fixtures;
mod legacy_model;
mod ovs_cluster;
mod status;
mod wire;
