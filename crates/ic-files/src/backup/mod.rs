//! Backups: standalone files that contain all data of a database.

pub mod before_conversion;
pub mod copied;
pub mod local;
pub mod restored;
pub mod write;
