//! The database file of a clustered node.
//!
//! [`ic_files::local_file::open`] opens the existing file without changing it. `ic-bootstrap` decides which node creates the cluster. Then
//! [`create_cluster`] or [`join_cluster`] creates the file, and renames the earlier one to a backup.

mod prepare;
#[cfg(test)]
mod tests;

pub use prepare::{FileBuilder, create_cluster, join_cluster};
