//! Compares `cluster/status` and related commands with Debian's `ovsdb-server`. Its output is parsed and printed again,
//! and must be identical.

mod cluster;
mod commands;
mod read;
mod states;
