//! Compares `cluster/status` and related commands with Debian's `ovsdb-server`. Its output is parsed and printed again,
//! and must be identical.

mod cluster;
mod commands;
#[path = "../wire/ovs_cluster.rs"]
mod ovs_cluster;
mod read;
mod states;
#[path = "../wire/support.rs"]
mod support;
