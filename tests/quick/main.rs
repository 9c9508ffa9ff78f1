//! The tests that need only Rust and belong to no single crate.

mod corpora;
mod kubernetes_manifest;
mod manual;
mod simulation;
