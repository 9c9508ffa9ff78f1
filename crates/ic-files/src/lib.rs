//! A node's database files: opening, inspection, backup, repair and schema conversion.
//!
//! The server and the commands share this code. The file formats are in `ovsdb-file` and `ovsdb-raft`.

pub mod backup;
pub mod backup_name;
pub mod conversion;
pub mod hold_mark;
pub mod inspection;
pub mod json_record;
pub mod local_file;
mod marker;
pub mod misfits;
pub mod repair;
pub mod replaced_mark;
pub mod replaced_members;
