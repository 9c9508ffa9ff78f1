//! Tests of clustered files: records, replay, new files and files in use. The results are compared with those of
//! Debian's Open vSwitch programs.

mod ahead;
mod cluster;
mod damage;
mod in_use;
mod node;
mod observed_state;
mod power;
mod raft_log;
mod records;
mod rules;
mod snapshots;
mod store;
mod support;
mod tools;
