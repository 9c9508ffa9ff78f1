//! The part of the test kit that starts programs.
//!
//! | To get | Use |
//! |---|---|
//! | any program that ends with the test | [`process::Process`] |
//! | `ovn-ic-db run`, and a cluster of such nodes | [`node::Node`], [`cluster::Cluster`] |
//! | another command of ovn-ic-db | [`cli::Cli`] |
//! | the command line of `ovsdb-server`, with either program | [`server::Server`], [`server::Members`] |
//! | a private network, or private mounts | [`namespace::Namespace`] |
//! | a zone without a datapath, for any server and without root | [`world::zone::Zone`] |
//! | zones whose pods ping each other | [`packets::World`] |
//!
//! The harness does not use the product's crates, so it sees only what a client sees. If a program is missing, the test
//! fails and names the Debian package. It is not skipped, as a skipped test proves nothing.

pub mod browser;
pub mod cli;
pub mod cluster;
pub mod container;
pub mod daemon;
pub mod differential;
pub mod fixtures;
pub mod http;
pub mod keys;
pub mod kubernetes;
pub mod manual;
pub mod namespace;
pub mod node;
pub mod ovn_ic;
pub mod packets;
pub mod ports;
pub mod process;
pub mod programs;
pub mod prometheus;
pub mod relay;
pub mod server;
pub mod text;
pub mod witness;
pub mod world;

use std::path::Path;

pub use ovsdb_testkit::{client, environment, wait};

/// Returns the root of the repository.
#[must_use]
pub fn repository() -> &'static Path {
    let mut directories = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    directories.nth(3).expect("tests/kit/harness")
}
