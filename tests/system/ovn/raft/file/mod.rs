//! Compares clustered files with those of `ovsdb-tool` and `ovsdb-server`.

mod cluster;
mod ovsdb_tool;
mod records;
mod rules;
mod tools;

// These tests of the crate run here too, so that `ovsdb-tool` checks each file that they write.
#[path = "../../../../../crates/ovsdb-raft/tests/raft/file/observed_state.rs"]
mod observed_state;
#[path = "../../../../../crates/ovsdb-raft/tests/raft/file/power.rs"]
mod power;
#[path = "../../../../../crates/ovsdb-raft/tests/raft/file/power_steps.rs"]
mod power_steps;
#[path = "../../../../../crates/ovsdb-raft/tests/raft/file/snapshots.rs"]
mod snapshots;
#[path = "../../../../../crates/ovsdb-raft/tests/raft/file/store.rs"]
mod store;

use super::fixtures;
