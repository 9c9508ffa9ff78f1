//! Measures how long a log has been waiting for its disk.
//!
//! A disk that hangs returns no error: the call just does not return. So each call is registered while it runs, and
//! other threads read the age of the oldest one. A disk that is merely slow keeps completing calls, so that age stays
//! low.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::{Access, FileId, FileSystem, Lock, LogError, LogFile, LogScheduler, Replace};

/// The longest sync time that a cluster is designed to tolerate. Up to this limit, a disk counts as merely slow.
pub const MAX_SLOW_SYNC: Duration = Duration::from_secs(5);
/// A call that has been blocked for this long means that the disk has stalled.
pub const STALL_TIME: Duration = Duration::from_secs(10);

/// The start times of the calls in progress: at most one for each thread that uses the file.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskWaits(Arc<Mutex<Vec<Instant>>>);

/// A call in progress. Dropping it ends the wait.
#[derive(Debug)]
pub(crate) struct DiskWait {
    waits: DiskWaits,
    began: Instant,
}

impl DiskWaits {
    fn starts(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(&self) -> DiskWait {
        let (waits, began) = (self.clone(), Instant::now());
        self.starts().push(began);
        DiskWait { waits, began }
    }

    /// Returns the age of the oldest call in progress, or zero if there is none.
    pub(crate) fn longest(&self) -> Duration {
        let oldest = self.starts().iter().min().copied();
        oldest.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Wraps a file system or a file, so that its calls are registered here.
    pub(crate) fn watch<T: ?Sized>(&self, inner: Arc<T>) -> Arc<Watched<T>> {
        let waits = self.clone();
        Arc::new(Watched { inner, waits })
    }
}

impl Drop for DiskWait {
    fn drop(&mut self) {
        let mut starts = self.waits.starts();
        if let Some(position) = starts.iter().position(|began| *began == self.began) {
            starts.swap_remove(position);
        }
    }
}

/// A file system or a file whose calls are registered.
#[derive(Debug)]
pub(crate) struct Watched<T: ?Sized> {
    inner: Arc<T>,
    waits: DiskWaits,
}

impl<T: ?Sized> Watched<T> {
    fn call<R>(&self, call: impl FnOnce(&T) -> R) -> R {
        let _wait = self.waits.begin();
        call(&self.inner)
    }
}

impl FileSystem for Watched<dyn FileSystem> {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        Ok(self.waits.watch(self.call(|fs| fs.open(path, access))?))
    }

    fn create_new(&self, path: &Path, like: Option<&Path>) -> io::Result<Arc<dyn LogFile>> {
        Ok(self.waits.watch(self.call(|fs| fs.create_new(path, like))?))
    }

    fn rename(&self, from: &Path, to: &Path, replace: Replace) -> io::Result<()> {
        self.call(|fs| fs.rename(from, to, replace))
    }

    fn link(&self, file: &Path, name: &Path) -> io::Result<()> {
        self.call(|fs| fs.link(file, name))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.call(|fs| fs.remove(path))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.call(|fs| fs.exists(path))
    }

    fn id(&self, path: &Path) -> io::Result<FileId> {
        self.call(|fs| fs.id(path))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.call(|fs| fs.sync_dir(dir))
    }

    fn lock(&self, path: &Path) -> Result<Lock, LogError> {
        self.call(|fs| fs.lock(path))
    }

    fn scheduler(&self) -> Option<Arc<dyn LogScheduler>> {
        self.inner.scheduler()
    }
}

impl LogFile for Watched<dyn LogFile> {
    fn len(&self) -> io::Result<u64> {
        self.call(|file| file.len())
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.call(|file| file.read_at(buf, offset))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.call(|file| file.write_at(bytes, offset))
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.call(|file| file.truncate(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.call(|file| file.sync_data())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.call(|file| file.sync_all())
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.call(|file| file.drop_cache())
    }

    fn descriptor_path(&self) -> Option<std::path::PathBuf> {
        self.inner.descriptor_path()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_call_counts_until_it_returns() {
        let waits = DiskWaits::default();
        let began = Instant::now() - STALL_TIME;
        waits.starts().push(began);
        let hung = DiskWait {
            waits: waits.clone(),
            began,
        };
        drop(waits.begin());
        assert!(waits.longest() >= STALL_TIME, "other calls do not hide it");
        drop(hung);
        assert_eq!(waits.longest(), Duration::ZERO);
    }
}
