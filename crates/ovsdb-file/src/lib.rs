//! OVSDB's record log: the file of a standalone or clustered database (ovsdb(5)).
//!
//! A log file is a series of records. Each has a header line (`OVSDB JSON <length> <sha1>` or
//! `OVSDB CLUSTER ...`) and a JSON text. This crate parses, locks, appends to and compacts such
//! files, and commits records in groups. To this crate a record is an opaque text, except for the
//! comment of a snapshot: JSON, schemas, transactions and Raft belong to its callers.
//!
//! The crate needs no async runtime. Callbacks run on the log's threads, or on a thread that uses a
//! [`CommitPermit`], and must be short.
//!
//! The steps of using a file:
//!
//! 1. [`Lock::acquire`] takes the same lock as `ovsdb-server`, so that no other server uses the file.
//! 2. [`Reader::open_durable`] and [`Reader::next_record`] replay the file. [`Reader::finish`]
//!    returns where the records end, and the incomplete last record if there is one.
//!    [`Appender::create`] creates a new file instead, and [`replace`] replaces a file that is not
//!    in use yet.
//! 3. [`Appender::open`] removes the incomplete last record and opens the file for appending.
//! 4. [`Log::start`] starts a thread that commits [`Batch`]es in groups. A sole writer may commit them on its own
//!    thread ([`CommitPermit`]).
//! 5. [`Log::begin_compaction`] replaces the file while the log is running. [`CompactionSchedule`]
//!    decides when.
//! 6. [`Log::check`], called every second, restores a deleted file and logs disk stalls.
//!
//! All I/O goes through [`FileSystem`]. [`Disk`] is the real file system. A simulated one can
//! provide a [`LogScheduler`], which then runs the logs in place of their threads.

mod append;
mod commit_permit;
mod committer;
mod compact;
mod compaction_schedule;
mod counters;
mod create;
mod deferred_task;
mod disk;
mod error;
mod file_system;
mod hole;
mod lock;
mod log;
pub mod owner;
mod placement;
mod probe;
mod queue;
mod queue_item;
mod reader;
mod record;
mod scheduler;
mod snapshot;
mod stall;
mod symlink;
mod tail_scan;
#[cfg(feature = "testing")]
pub mod testing;
mod torn_record;
mod unthreaded;
mod whole_file;

pub use append::{Appender, parent_dir};
pub use commit_permit::CommitPermit;
pub use compaction_schedule::{CompactionSchedule, Model};
pub use counters::Counters;
pub use create::{RecordWriter, replace};
pub use disk::{Disk, sync_parent_dir, unsynced_directory};
pub use error::{Holder, LogError};
pub use file_system::{Access, FileId, FileSystem, LogFile, Replace};
pub use lock::Lock;
pub use log::{Log, Options, Status, SyncPolicy};
pub use placement::reclaim;
pub use queue_item::{Batch, CompactionStats, SubmitError, WriteCallback};
pub use reader::{LogEnd, Reader, Record};
pub use record::{Header, MAX_HEADER_LENGTH, Magic, RecordBuffer, parse_header};
pub use scheduler::{LogScheduler, ScheduledLog, WakeCallback};
pub use stall::{MAX_SLOW_SYNC, STALL_TIME};
pub use symlink::resolve;
pub use torn_record::TornRecord;
pub use whole_file::{FirstOwner, replace_file};
