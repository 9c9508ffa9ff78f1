//! The log of a standalone database, which has one file.
//!
//! [`DatabaseFile`] locks and reads a file. [`DatabaseFile::start`] turns it into a [`StandaloneLog`], which
//! implements [`CommitLog`](crate::commit_log::CommitLog).

mod completion_queue;
mod disk_health;
mod file;
mod record;
mod replay;
mod snapshot;
mod standalone_log;
mod state;
mod submit;
pub(crate) mod transaction_id;

pub use file::{BadRecordPolicy, DatabaseFile, OpenError, TransactionIds};
pub use record::write_whole;
pub use standalone_log::StandaloneLog;
