//! Opens and closes the log files. Each file is opened on a separate thread, because opening blocks if the disk hangs.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use ovsdb_util::blocking::run_blocking;

use super::Logging;

/// Maximum time to wait until a file is open. The attempt continues after that.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of attempts at a time. A further one fails at once.
pub(super) const MAX_OPENERS: usize = 8;

impl Logging {
    /// Opens the log file of a database, or the only log file of a process without `per_database` (`None`).
    ///
    /// # Errors
    /// If the file cannot be opened. The log continues as before, and [`Logging::reopen`] tries the path again. After
    /// [`io::ErrorKind::TimedOut`] the file is used as soon as its disk responds.
    pub fn open(&self, database: Option<&'static str>, path: &Path) -> io::Result<()> {
        self.sinks.file(database).state.lock().path = Some(path.to_owned());
        let timed_out = || io::Error::new(io::ErrorKind::TimedOut, "its disk does not respond");
        let Ok(opener) = Arc::clone(&self.openers).try_acquire_owned() else {
            return Err(timed_out());
        };
        let (logging, path) = (self.clone(), path.to_owned());
        let (done, result) = mpsc::channel();
        let subscriber = tracing::dispatcher::get_default(Clone::clone);
        let open = move || {
            let open = || logging.open_blocking(database, &path);
            // The caller may have given up.
            let _ = done.send(tracing::dispatcher::with_default(&subscriber, open));
        };
        let open_here = open.clone();
        let thread = std::thread::Builder::new().name("log".to_owned());
        let spawned = thread.spawn(move || {
            open();
            drop(opener);
        });
        run_blocking(|| {
            // Log rotation does not ask again, so the file is opened even if no thread is available.
            if spawned.is_err() {
                open_here();
            }
            let result = result.recv_timeout(OPEN_TIMEOUT);
            // Log rotation compresses the former file as soon as it has the reply.
            self.flush();
            result.unwrap_or_else(|_| Err(timed_out()))
        })
    }

    fn open_blocking(&self, database: Option<&'static str>, path: &Path) -> io::Result<()> {
        let (sink, db) = (self.sinks.file(database), database);
        let opened = append_to(path)?;
        let former = sink.state.lock().file.clone();
        match former {
            Some(former) if is_same(&former, &opened) => return Ok(()),
            Some(_) => tracing::info!(db, "closing log file"),
            None => {}
        }
        sink.queue.start();
        sink.replace(Some(opened));
        tracing::info!(db, "opened log file {}", path.display());
        Ok(())
    }

    /// Reopens a log file after log rotation has renamed it (`vlog/reopen`). Returns `None` if there is no log file.
    pub fn reopen(&self, database: Option<&'static str>) -> Option<io::Result<()>> {
        // The path is copied, so that the lock is not held while the file is opened.
        let path = self.sinks.file(database).state.lock().path.clone()?;
        Some(self.open(database, &path))
    }

    /// Reopens all log files, for SIGHUP. Logs failures.
    pub fn reopen_all(&self) {
        for file in &self.sinks.files {
            if let Some(Err(error)) = self.reopen(file.database) {
                tracing::warn!("cannot reopen the log file: {error}");
            }
            if file.database.is_none() {
                return;
            }
        }
    }

    /// Closes a log file after its last line (`vlog/close`).
    pub fn close(&self, database: Option<&'static str>) {
        self.sinks.file(database).replace(None);
        run_blocking(|| self.flush());
    }
}

/// Opens a file for appending. The group can read it, as a log file of `ovsdb-server`.
fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o640)
        .open(path)
        .inspect(|_| ovsdb_file::owner::inherit(path))
}

fn is_same(one: &File, other: &File) -> bool {
    let inode = |file: &File| file.metadata().map(|data| (data.dev(), data.ino())).ok();
    inode(one).is_some_and(|one| Some(one) == inode(other))
}
