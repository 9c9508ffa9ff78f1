//! Clustered files: records, replay, new files and files in use.

mod ahead;
mod creation;
mod damage;
mod in_use;
mod observed_state;
mod ovsdb_tool;
mod power;
mod power_steps;
mod raft_log;
mod records;
mod rules;
mod snapshots;
mod store;
