//! Hints for files that cannot be created after startup, such as the file of a member that joins a cluster.

use std::io::Error;
use std::path::Path;

use ovsdb_file::LogError;
use ovsdb_raft::node::StartError;

use super::{DATABASE_DIR_SETTINGS, append_hint, disk_hint};

/// Returns the error, with a hint if the file system caused it. The program exits with this error. The failure leaves
/// nothing changed, so the program can simply be restarted later.
pub fn with_file_hint(error: anyhow::Error, file: &Path) -> anyhow::Error {
    let cause = error.chain().find_map(io_error);
    let hint = cause.map(|cause| disk_hint(file, cause, DATABASE_DIR_SETTINGS));
    append_hint(error, hint)
}

/// Returns the I/O error that caused `error`, or `None` if there is none.
fn io_error<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Error> {
    let log = match error.downcast_ref() {
        Some(StartError::Log(log)) => Some(log),
        _ => error.downcast_ref(),
    };
    let io_error = log.and_then(LogError::io_error);
    io_error.or_else(|| error.downcast_ref())
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use anyhow::Context;

    use super::*;

    #[test]
    fn disk_errors_have_hints() {
        let file = Path::new("/etc/ovn/a.db");
        let text_of = |kind: ErrorKind| {
            let failed: Result<(), Error> = Err(kind.into());
            let error = failed.context("cannot be made").expect_err("failed");
            with_file_hint(error, file).to_string()
        };
        let full = text_of(ErrorKind::StorageFull);
        assert!(full.starts_with("cannot be made: "), "{full}");
        assert!(full.ends_with("; free space in /etc/ovn and start again"));
        assert!(text_of(ErrorKind::ReadOnlyFilesystem).contains("/etc/ovn is mounted read-only"));
        assert!(text_of(ErrorKind::Other).contains("check the disk of /etc/ovn"));
        let listen_error = StartError::Listen(ErrorKind::AddrInUse.into());
        let words = listen_error.to_string();
        assert_eq!(with_file_hint(listen_error.into(), file).to_string(), words);
        let damaged = LogError::damaged(file, 7, "x");
        let words = damaged.to_string();
        assert_eq!(with_file_hint(damaged.into(), file).to_string(), words);
    }
}
