//! Tracks whether the disk accepts writes, and logs one line when that changes rather than one per transaction.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use ovsdb_file::LogError;
use tracing::Span;

/// The state of the disk that contains a database file.
#[derive(Debug)]
pub(super) struct DiskHealth {
    file: PathBuf,
    span: Span,
    /// The last failure. `None` if the disk accepts writes.
    failing: Option<Failing>,
}

/// A failed write.
#[derive(Debug)]
struct Failing {
    error: Arc<LogError>,
    /// File size that could not be reached, in bytes. A full disk still accepts what fits into the file's last
    /// block, so that a shorter write does not prove that the disk has recovered.
    size: u64,
}

impl DiskHealth {
    pub(super) fn new(file: PathBuf) -> DiskHealth {
        DiskHealth {
            file,
            span: Span::current(),
            failing: None,
        }
    }

    /// Handles a failed write of `bytes` at `end`. Logs the first failure, and any with another error code.
    pub(super) fn failed(&mut self, error: &Arc<LogError>, end: u64, bytes: usize) {
        let size = end.saturating_add(bytes as u64);
        if let Some(failing) = &mut self.failing
            && code(&failing.error) == code(error)
        {
            failing.size = failing.size.max(size);
            return;
        }
        tracing::error!(
            parent: &self.span,
            "write failed: {error}; transactions fail until the disk accepts writes"
        );
        let error = Arc::clone(error);
        self.failing = Some(Failing { error, size });
    }

    /// Handles a successful write after which the file has this size.
    pub(super) fn write_succeeded(&mut self, size: u64) {
        if self
            .failing
            .as_ref()
            .is_some_and(|failing| failing.size <= size)
        {
            self.recovered();
        }
    }

    pub(super) fn recovered(&mut self) {
        if self.failing.take().is_some() {
            let file = self.file.display();
            tracing::info!(parent: &self.span, "{file}: the disk accepts writes again");
        }
    }

    /// Returns the last failure, or `None` if the disk accepts writes.
    pub(super) fn failure(&self) -> Option<&Arc<LogError>> {
        self.failing.as_ref().map(|failing| &failing.error)
    }

    /// Returns the byte range to write into another file to check whether the disk has recovered, or `None` if
    /// it accepts writes. `end` is the size of the database file.
    pub(super) fn probe_range(&self, end: u64) -> Option<Range<u64>> {
        let failing = self.failing.as_ref()?;
        let size = failing.size.max(end + 1);
        let kind = failing.error.io_error().map(std::io::Error::kind);
        Some(match kind {
            // For a file size limit the offset matters. Otherwise the range starts at 0, as not every file
            // system supports sparse files.
            Some(ErrorKind::FileTooLarge) => end..size,
            _ => 0..size - end,
        })
    }
}

fn code(error: &LogError) -> Option<i32> {
    error.io_error().and_then(std::io::Error::raw_os_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(code: i32) -> Arc<LogError> {
        Arc::new(LogError::Io {
            file: "a.db".into(),
            action: "cannot write".to_owned(),
            error: std::io::Error::from_raw_os_error(code),
        })
    }

    #[test]
    fn shorter_write_does_not_end_failure() {
        let mut health = DiskHealth::new("a.db".into());
        health.failed(&error(28), 4000, 500);
        health.failed(&error(28), 4000, 200);
        assert_eq!(health.probe_range(4000), Some(0..500));
        health.write_succeeded(4096);
        assert!(health.failure().is_some(), "the last block is full now");
        health.write_succeeded(4500);
        assert!(health.failure().is_none());
        health.failed(&error(28), 4500, 100);
        health.failed(&error(5), 4500, 50);
        let code = health.failure().and_then(|error| code(error));
        assert_eq!((code, health.probe_range(4500)), (Some(5), Some(0..50)));
        health.failed(&error(27), 4500, 100);
        assert_eq!(health.probe_range(4500), Some(4500..4600));
    }
}
