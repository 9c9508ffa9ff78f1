//! No-op stand-ins for the `ovsdb-tool` checks, because `cargo test` must not depend on that program.
//!
//! `tests/system/ovn/raft/file` runs the tests that call these functions a second time, with the real program.

use std::path::Path;

pub fn check_cluster(_file: &Path) {}

pub fn check_cluster_except(_file: &Path, _harmless: &[&str]) {}

pub fn check_output(_command: &str, _file: &Path, _expected: &str) {}
