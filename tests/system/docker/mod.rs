//! Tests that also need Docker.

pub mod container;
pub mod operations;
pub mod package;
pub mod slips;
