//! Rows and databases for tests.

pub mod databases;
pub mod rows;
