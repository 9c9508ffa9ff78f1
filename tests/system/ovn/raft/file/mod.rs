//! Compares clustered files with those of `ovsdb-tool` and `ovsdb-server`.

mod cluster;
mod ovsdb_tool;
mod records;
mod rules;
mod tools;
