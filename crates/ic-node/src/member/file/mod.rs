//! The database file of a cluster's node.
//!
//! [`open`] opens the existing file without changing it. `ic-bootstrap` decides which node creates the cluster. Then
//! [`create_cluster`] or [`join_cluster`] creates the file, and renames the earlier one to a backup.

mod backup_name;
mod local_file;
mod prepare;
#[cfg(test)]
mod tests;

pub use backup_name::keep;
pub use local_file::{DamagedFile, LocalFile, is_clustered, open};
pub(crate) use local_file::{check_address, check_name};
pub use prepare::{FileBuilder, create_cluster, join_cluster};
