//! Compares relays and standbys with those of `ovsdb-server`, and combines the two.
//!
//! A `LocalServer` runs the crate `ovsdb-compat` in the test process.

mod lost_source;
mod relay_chain;
mod role_change;
mod schema_change;
mod standby;
mod stopped_relay;

use std::path::Path;

use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};

/// Starts `ovsdb-server` with a new, empty database.
fn ovsdb_standalone(schema: &str) -> Server {
    let source = Source::SchemaText(schema.to_owned());
    Server::start(Program::OvsdbServer, &source, &Options::default()).expect("started")
}

/// Starts `ovsdb-server` as a relay of the server at this socket.
fn ovsdb_relay(socket: &Path) -> Server {
    let source = Source::Relay(format!("D:unix:{}", socket.display()));
    Server::start(Program::OvsdbServer, &source, &Options::default()).expect("started")
}
