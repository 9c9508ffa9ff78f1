//! Compares the crates `ovsdb-raft` and `ic-bootstrap`, and the simulator's model, with Open vSwitch's programs.

mod discovery;
mod file;
mod legacy_model;
mod ovs_cluster;
mod status;
mod wire;
