//! Errors of log files, with messages for operators.

use std::io;
use std::path::{Path, PathBuf};

use crate::Magic;

/// The process that has a database file locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// Another process, by its process id.
    Process(u32),
    ThisProcess,
    /// A process that is not known: it released the lock meanwhile, or it runs on another host.
    Unknown,
}

impl std::fmt::Display for Holder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Holder::Process(pid) => write!(f, "process {pid}"),
            Holder::ThisProcess => write!(f, "this process"),
            Holder::Unknown => write!(f, "another process"),
        }
    }
}

/// The error type of this crate.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A system call failed.
    #[error("{}: {action}: {error}", file.display())]
    Io {
        /// The file or directory.
        file: PathBuf,
        /// The operation, such as "cannot write 120 bytes at offset 4096".
        action: String,
        /// The system's error, which is part of the message.
        error: io::Error,
    },
    /// A record in the middle of the file, or the first one, is invalid. The file was not changed.
    #[error("{}: damaged at offset {offset}: {reason}", file.display())]
    Damaged {
        file: PathBuf,
        /// The offset of the first invalid record, in bytes.
        offset: u64,
        /// The reason why it is invalid.
        reason: String,
    },
    /// The file is empty: it has neither a schema nor a cluster header.
    #[error("{}: the file is empty", file.display())]
    Empty { file: PathBuf },
    /// The file does not begin with an OVSDB header line.
    #[error("{}: not an OVSDB file ({reason})", file.display())]
    NotOvsdb {
        file: PathBuf,
        /// What the file appears to be instead.
        reason: String,
    },
    /// The file is standalone where a clustered one was expected, or the other way round.
    #[error("{}: this is a {} database, not a {} one", file.display(), found.model_name(), expected.model_name())]
    OtherKind {
        file: PathBuf,
        expected: Magic,
        found: Magic,
    },
    /// Another server (`ovn-ic-db` or `ovsdb-server`) uses the file.
    #[error("{}: cannot lock the database: {} is locked by {holder}", file.display(), lock_file.display())]
    Locked {
        file: PathBuf,
        lock_file: PathBuf,
        /// The process that holds the lock.
        holder: Holder,
    },
    /// The file already exists and is not overwritten.
    #[error("{}: already exists, not overwritten", file.display())]
    Exists { file: PathBuf },
    /// The file changed between reading it and opening it for writing: another process ignores the
    /// lock.
    #[error("{}: changed from {expected} to {found} bytes while it was being opened", file.display())]
    Changed {
        file: PathBuf,
        /// Its length when it was read, in bytes.
        expected: u64,
        /// Its length now, in bytes.
        found: u64,
    },
    /// A file system call has been blocked for at least [`STALL_TIME`](crate::STALL_TIME).
    #[error("{}: the disk hangs: a write or sync has made no progress for {seconds} s", file.display())]
    Stalled { file: PathBuf, seconds: u64 },
    /// Another file has taken the name of the file in use.
    #[error(
        "{}: replaced by another file, which is left alone and would be used after a restart; the data in use is in {}",
        file.display(),
        kept.display()
    )]
    Displaced {
        file: PathBuf,
        /// The file that the log now writes to.
        kept: PathBuf,
    },
    /// Another program has written into the file in use.
    #[error(
        "{}: overwritten by another program, and left alone; the data in use is only in memory, so run `ovn-ic-db backup` \
         before a restart",
        file.display()
    )]
    Overwritten { file: PathBuf },
    /// The file in use has been deleted, and cannot be written again.
    #[error(
        "{}: is missing: {cause}; the data in use is only in memory, so run `ovn-ic-db backup` before a restart",
        file.display()
    )]
    Missing { file: PathBuf, cause: String },
    /// A caller's encoder panicked. None of the records in that commit were written.
    #[error("{}: encoding a record panicked", file.display())]
    Encoder { file: PathBuf },
    /// One of the log's threads could not be started.
    #[error("{}: cannot start a thread: {error}", file.display())]
    Thread {
        file: PathBuf,
        /// The system's error, which is part of the message.
        error: io::Error,
    },
    #[error("{}: a compaction is already in progress", file.display())]
    CompactionRunning { file: PathBuf },
    /// The compaction was cancelled because the log was closed.
    #[error("{}: compaction cancelled: the log is closing", file.display())]
    CompactionCancelled { file: PathBuf },
    #[error("{}: the log is closed", file.display())]
    Closed { file: PathBuf },
}

impl LogError {
    /// Returns whether no file has the log's records any more, so that a restart would lose them.
    pub fn is_only_in_memory(&self) -> bool {
        matches!(
            self,
            LogError::Overwritten { .. } | LogError::Missing { .. }
        )
    }

    pub(crate) fn io(file: &Path, action: impl Into<String>, error: io::Error) -> LogError {
        LogError::Io {
            file: file.to_path_buf(),
            action: action.into(),
            error,
        }
    }

    /// Creates a [`LogError::Damaged`], for a caller that finds an intact record with unusable content.
    pub fn damaged(file: &Path, offset: u64, reason: impl Into<String>) -> LogError {
        LogError::Damaged {
            file: file.to_path_buf(),
            offset,
            reason: reason.into(),
        }
    }

    /// Returns the system's error, for example to recognize a full disk; `None` for errors of other
    /// causes.
    pub fn io_error(&self) -> Option<&io::Error> {
        match self {
            LogError::Io { error, .. } | LogError::Thread { error, .. } => Some(error),
            _ => None,
        }
    }
}
