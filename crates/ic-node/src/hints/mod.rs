//! Hints for errors that prevent `run` from starting: one sentence after the error says what to do.
//!
//! The text of the errors themselves is the same as in `ovsdb-server`.

mod addresses;
mod file_creation;
mod ownership;

use std::error::Error;
use std::io::{self, ErrorKind};
use std::path::Path;

use ic_files::repair;
use ovsdb_daemon::pid_file::PidFileError;
use ovsdb_file::{Holder, LogError};
use ovsdb_raft::node::StartError;
use ovsdb_server::standalone::OpenError;
use ovsdb_util::text::shell_word;
use rustix::io::Errno;

use ownership::ownership_hint;

pub use addresses::{with_http_hint, with_port_hint, with_socket_hint};
pub use file_creation::with_file_hint;

/// The settings that select the directory of the database files.
const DATABASE_DIR_SETTINGS: &str = "--db-dir or OVN_DBDIR";

/// Returns the error with a hint, if there is one for it.
pub fn with_hint(error: anyhow::Error) -> anyhow::Error {
    let hint = error.chain().find_map(hint_for);
    append_hint(error, hint)
}

/// Returns the text of the error with a hint, for a log line.
pub fn text_with_hint(error: &anyhow::Error) -> String {
    match error.chain().find_map(hint_for) {
        Some(hint) => format!("{error:#}; {hint}"),
        None => format!("{error:#}"),
    }
}

fn append_hint(error: anyhow::Error, hint: Option<String>) -> anyhow::Error {
    match hint {
        Some(hint) => anyhow::anyhow!("{error:#}; {hint}"),
        None => error,
    }
}

fn hint_for(error: &(dyn Error + 'static)) -> Option<String> {
    if let Some(error) = error.downcast_ref::<PidFileError>() {
        return Some(pid_file_hint(error));
    }
    // For all other addresses, the functions in `addresses` have added a hint already.
    if let Some(error) = listen_error(error) {
        return addresses::raft_port_hint(error);
    }
    let log = match (error.downcast_ref(), error.downcast_ref()) {
        (Some(OpenError::Record { path, offset, .. }), _) => {
            return Some(damage_hint(path, *offset));
        }
        (Some(OpenError::Log(log)), _) | (_, Some(StartError::Log(log))) => log,
        _ => error.downcast_ref()?,
    };
    log_hint(log)
}

/// Returns the I/O error if a member could not listen for other members, or `None`.
fn listen_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a io::Error> {
    match error.downcast_ref() {
        Some(StartError::Listen(error)) => Some(error),
        _ => error.downcast_ref(),
    }
}

fn log_hint(error: &LogError) -> Option<String> {
    Some(match error {
        LogError::Io { file, error, .. } => disk_hint(file, error, DATABASE_DIR_SETTINGS),
        LogError::Damaged { file, offset, .. } => damage_hint(file, *offset),
        LogError::NotOvsdb { file, .. } => damage_hint(file, 0),
        LogError::Empty { file } => format!(
            "restore a backup, or remove {} to start with an empty database",
            file.display()
        ),
        LogError::Locked { holder, .. } => lock_hint(*holder),
        LogError::Changed { .. } => {
            "stop the other program that writes to it and start again".to_owned()
        }
        _ => return None,
    })
}

/// Returns whether the error is about a damaged file with readable records.
pub fn is_repairable(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref(),
        Some(
            OpenError::Record { offset: 1.., .. }
                | OpenError::Log(LogError::Damaged { offset: 1.., .. })
        )
    )
}

/// Returns the hint for a file that is damaged at `offset`.
fn damage_hint(file: &Path, offset: u64) -> String {
    match offset {
        0 => format!(
            "the file was not changed; `ovn-ic-db check {}` shows the error. Without its first record nothing can be \
             recovered: rename the file, and restore a backup with `ovn-ic-db restore --to`",
            shell_word(file)
        ),
        _ => format!("the file was not changed; {}", repair::advice(file)),
    }
}

fn lock_hint(holder: Holder) -> String {
    let hint = match holder {
        Holder::Process(pid) => format!("stop that server first (`ps -fp {pid}`)"),
        Holder::ThisProcess => return "use a separate file for each database".to_owned(),
        Holder::Unknown => {
            "stop that server first (it may run in another container or on another host)".to_owned()
        }
    };
    format!("{hint}, or set another directory with --db-dir or OVN_DBDIR")
}

fn pid_file_hint(error: &PidFileError) -> String {
    let settings = "--run-dir or OVN_RUNDIR";
    match error {
        PidFileError::Running { pid, .. } => format!(
            "stop that server first (`ps -fp {pid}`), or set separate directories with {settings} and --db-dir or OVN_DBDIR"
        ),
        PidFileError::Starting { .. } => {
            "only one server can use it: wait for the other one, or stop it".to_owned()
        }
        PidFileError::Io { path, error, .. } => disk_hint(path, error, settings),
    }
}

/// Returns the hint for an I/O error of a file. `settings` names the options that select its directory.
fn disk_hint(file: &Path, error: &io::Error, settings: &str) -> String {
    let directory = file.parent().unwrap_or(file).display();
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
            format!("free space in {directory} and start again")
        }
        ErrorKind::ReadOnlyFilesystem => format!(
            "{directory} is mounted read-only: mount it for writing, or set another directory with {settings}"
        ),
        ErrorKind::PermissionDenied => ownership_hint(file),
        ErrorKind::ResourceBusy => format!(
            "{} is a mount point and cannot be replaced: mount its directory instead",
            file.display()
        ),
        ErrorKind::WouldBlock => format!(
            "stop the other server (`fuser -v {}`), or use a separate file for each",
            shell_word(file)
        ),
        _ if error.raw_os_error() == Some(Errno::NOLCK.raw_os_error()) => format!(
            "the file system of {directory} does not support locks: start the NFS lock service, mount it with \
             local_lock=all if no other host uses the directory, or set another one with {settings}"
        ),
        ErrorKind::IsADirectory => {
            format!("rename that directory, or set another one for the files with {settings}")
        }
        _ => format!("check the disk of {directory} and start again"),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use anyhow::Context;

    use super::*;

    fn text_of(error: impl Error + Send + Sync + 'static) -> String {
        let failed: Result<(), _> = Err(error);
        let error = failed.context("OVN_IC_Northbound").expect_err("an error");
        with_hint(error).to_string()
    }

    fn ends(text: &str, end: &str) {
        assert!(text.starts_with("OVN_IC_Northbound: "), "{text}");
        assert!(text.ends_with(end), "{text}");
    }

    fn io_of(kind: ErrorKind) -> LogError {
        LogError::Io {
            file: PathBuf::from("/nowhere/a.db"),
            action: "cannot write".to_owned(),
            error: kind.into(),
        }
    }

    #[test]
    fn disk_errors_have_hints() {
        let full = text_of(io_of(ErrorKind::StorageFull));
        ends(&full, "; free space in /nowhere and start again");
        let full = text_of(OpenError::Log(io_of(ErrorKind::QuotaExceeded)));
        ends(&full, "; free space in /nowhere and start again");
        let read_only = text_of(StartError::Log(io_of(ErrorKind::ReadOnlyFilesystem)));
        ends(
            &read_only,
            "set another directory with --db-dir or OVN_DBDIR",
        );
        let mounted = text_of(io_of(ErrorKind::ResourceBusy));
        ends(&mounted, "mount its directory instead");
        let no_locks = text_of(LogError::Io {
            file: PathBuf::from("/nowhere/.a.db.~lock~"),
            action: "cannot lock the lock file".to_owned(),
            error: Errno::NOLCK.into(),
        });
        assert!(no_locks.contains("local_lock=all"), "{no_locks}");
        let other = text_of(io_of(ErrorKind::Other));
        ends(&other, "check the disk of /nowhere and start again");
        let pid = text_of(PidFileError::Io {
            path: "/nowhere/a.pid".into(),
            what: "create",
            error: ErrorKind::ReadOnlyFilesystem.into(),
        });
        ends(&pid, "set another directory with --run-dir or OVN_RUNDIR");
    }

    #[test]
    fn damaged_and_locked_files_have_hints() {
        let file = Path::new("/etc/ovn/a.db");
        let damaged = text_of(LogError::damaged(file, 7, "x"));
        assert!(
            damaged.contains("`ovn-ic-db repair /etc/ovn/a.db`"),
            "{damaged}"
        );
        ends(&damaged, "a copy of the whole file");
        let locked = text_of(LogError::Locked {
            file: file.to_owned(),
            lock_file: "/etc/ovn/.a.db.~lock~".into(),
            holder: Holder::Process(7),
        });
        assert!(
            locked.contains("stop that server first (`ps -fp 7`)"),
            "{locked}"
        );
        let running = text_of(PidFileError::Running {
            path: "/run/a.pid".into(),
            pid: 9,
        });
        assert!(running.contains("already running as pid 9, aborting; stop that server first"));
        // Other errors have no hint.
        let other = text_of(io::Error::other("words"));
        assert_eq!(other, "OVN_IC_Northbound");
    }
}
