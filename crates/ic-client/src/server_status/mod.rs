//! Queries the servers of a database at their client ports, and sums up their replies. `status` and `health` show this.

#[cfg(any(test, feature = "examples"))]
pub mod examples;
pub mod query;
pub mod reply;
pub mod summary;

pub use summary::{ServerLine, Summary};
