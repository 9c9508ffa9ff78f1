//! Tests that also need Docker.

pub mod container;
pub mod mistakes;
pub mod operations;
pub mod package;
