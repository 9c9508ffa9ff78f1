//! The guard, which protects zones from each other's mistakes. This crate has no I/O.

#[cfg(feature = "judge")]
pub mod judge;
pub mod mark;
pub mod row_action;
pub mod rules;
