//! The harness of the tests that need real programs. It starts Debian's `ovsdb-server` and ovn-ic-db in the same way,
//! exchanges JSON-RPC messages with them, and compares their replies.
//!
//! The harness does not use the product's crates, so it sees only what a client sees. If a program is missing, the test
//! fails and names the Debian package. It is not skipped, as a skipped test proves nothing.

pub mod browser;
pub mod cluster;
pub mod container;
pub mod differential;
pub mod http;
pub mod keys;
pub mod kubernetes;
pub mod manual;
pub mod ovn_ic;
pub mod packets;
pub mod process;
pub mod prometheus;
pub mod relay;
pub mod witness;
pub mod world;

pub use ovsdb_testkit::client;
