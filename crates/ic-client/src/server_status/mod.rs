//! Queries the servers of a database at their client ports, and summarizes their replies for `status` and `health`.

#[cfg(any(test, feature = "examples"))]
pub mod examples;
pub mod query;
pub mod reply;
pub mod summary;

pub use summary::{ServerLine, Summary};
