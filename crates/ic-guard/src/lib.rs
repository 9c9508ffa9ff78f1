//! The guard, which protects zones from each other's mistakes. This crate has no I/O.

pub mod mark;
pub mod rules;
