//! The functions that the fuzzers call: one for each parser, which panics if an invariant is violated. The fuzzers
//! themselves are in the directory `fuzz`. A test of this crate runs the inputs that they have found.

mod files;
mod integrity;
mod sample_database;
mod update_check;

pub mod certificates;
pub mod clustered_files;
pub mod config_files;
pub mod control_requests;
pub mod frames;
pub mod monitors;
pub mod passed_on;
pub mod raft_messages;
pub mod schemas;
pub mod sessions;
pub mod standalone_files;
pub mod transactions;
pub mod tunnel_packets;
pub mod updates;
pub mod upstream;

/// A fuzzer: its name, and the function that it calls.
pub type Target = (&'static str, fn(&[u8]));

/// All fuzzers.
pub const TARGETS: [Target; 15] = [
    ("certificates", certificates::run),
    ("clustered_files", clustered_files::run),
    ("config_files", config_files::run),
    ("control_requests", control_requests::run),
    ("frames", frames::run),
    ("monitors", monitors::run),
    ("passed_on", passed_on::run),
    ("raft_messages", raft_messages::run),
    ("schemas", schemas::run),
    ("sessions", sessions::run),
    ("standalone_files", standalone_files::run),
    ("transactions", transactions::run),
    ("tunnel_packets", tunnel_packets::run),
    ("updates", updates::run),
    ("upstream", upstream::run),
];
