//! Standalone files that `ovsdb-server` and `ovsdb-tool` share with the crates `ovsdb-file` and `ovsdb-server`.

mod record_log;
mod standalone;

use std::path::Path;

use anyhow::Result;
use test_harness::programs::{Program, tool};
use test_harness::server::{Options, Server, Source};

/// Runs `ovsdb-tool`, which must succeed, and returns its output.
pub fn ovsdb_tool(arguments: &[&str]) -> String {
    tool("ovsdb-tool", arguments).unwrap()
}

/// Starts `ovsdb-server` on an existing file.
pub fn ovsdb_server(file: impl AsRef<Path>, arguments: &[&str]) -> Result<Server> {
    let options = Options {
        arguments: arguments.iter().map(Into::into).collect(),
        ..Options::default()
    };
    let source = Source::File(file.as_ref().to_owned());
    Server::start(Program::OvsdbServer, &source, &options)
}
