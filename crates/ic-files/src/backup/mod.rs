//! Backups: standalone files with the whole data of a database.

pub mod before_conversion;
pub mod copied;
pub mod write;
