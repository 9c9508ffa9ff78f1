//! The tests that need more than Rust. The directory of a test says what it needs, and each one includes the needs of
//! those before it: `ovn`, `namespaces`, `root`, `docker`. `make test` runs the directories that the machine supports.
//!
//! The soaks are in the same program, as most are longer variants of these tests.

mod docker;
mod namespaces;
mod ovn;
mod root;
#[path = "../soak/mod.rs"]
mod soak;
