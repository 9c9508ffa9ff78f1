//! The real file system, with switches that make operations fail or wait.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use crate::{Access, Disk, FileSystem, LogFile, Replace};

/// The number of bytes that a short write accepts.
const SHORT_WRITE: usize = 50;

/// The faults of a [`FailingDisk`].
#[derive(Debug, Default)]
pub struct Switches {
    /// Whether writes that extend a file fail.
    pub full: AtomicBool,
    pub sync_fails: AtomicBool,
    pub rename_fails: AtomicBool,
    /// Whether each write accepts only a few bytes.
    pub short_writes: AtomicBool,
    /// How many of the next reads fail.
    pub failing_reads: AtomicU32,
    /// How many of the next syncs fail.
    pub failing_syncs: AtomicU32,
    /// The number of syncs so far.
    pub syncs: AtomicU32,
    /// The kind of call that waits.
    held: Mutex<Option<Call>>,
    /// The number of calls that are waiting.
    waiting: AtomicU32,
    released: Condvar,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Write,
    Sync,
}

impl Switches {
    pub fn set(switch: &AtomicBool, on: bool) {
        switch.store(on, Ordering::SeqCst);
    }

    /// Makes all writes wait until [`release`](Switches::release).
    pub fn hold(&self) {
        *self.held.lock().unwrap() = Some(Call::Write);
    }

    /// Makes all syncs wait until [`release`](Switches::release).
    pub fn hold_syncs(&self) {
        *self.held.lock().unwrap() = Some(Call::Sync);
    }

    /// Returns whether a call is waiting.
    pub fn is_holding(&self) -> bool {
        self.waiting.load(Ordering::SeqCst) > 0
    }

    pub fn release(&self) {
        *self.held.lock().unwrap() = None;
        self.released.notify_all();
    }

    fn wait_until_released(&self, call: Call) {
        let mut held = self.held.lock().unwrap();
        while *held == Some(call) {
            self.waiting.fetch_add(1, Ordering::SeqCst);
            held = self.released.wait(held).unwrap();
            self.waiting.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

/// Returns whether a failure is left, and counts it.
fn take_failure(left: &AtomicU32) -> bool {
    left.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |n| n.checked_sub(1))
        .is_ok()
}

/// The real file system, with the faults that its [`Switches`] select.
#[derive(Debug, Clone, Default)]
pub struct FailingDisk(pub Arc<Switches>);

#[derive(Debug)]
struct FailingFile(Arc<dyn LogFile>, Arc<Switches>);

impl FailingDisk {
    fn file(&self, file: io::Result<Arc<dyn LogFile>>) -> io::Result<Arc<dyn LogFile>> {
        Ok(Arc::new(FailingFile(file?, self.0.clone())))
    }
}

impl FileSystem for FailingDisk {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        self.file(Disk.open(path, access))
    }

    fn create_new(&self, path: &Path, like: Option<&Path>) -> io::Result<Arc<dyn LogFile>> {
        self.file(Disk.create_new(path, like))
    }

    fn rename(&self, from: &Path, to: &Path, replace: Replace) -> io::Result<()> {
        if self.0.rename_fails.load(Ordering::SeqCst) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        Disk.rename(from, to, replace)
    }

    fn link(&self, file: &Path, name: &Path) -> io::Result<()> {
        Disk.link(file, name)
    }

    fn id(&self, path: &Path) -> io::Result<crate::FileId> {
        Disk.id(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        Disk.remove(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Disk.exists(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        Disk.sync_dir(dir)
    }
}

impl LogFile for FailingFile {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        if take_failure(&self.1.failing_reads) {
            return Err(io::Error::from_raw_os_error(5));
        }
        self.0.read_at(buf, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.1.wait_until_released(Call::Write);
        // A full disk still accepts writes within the file's size.
        if self.1.full.load(Ordering::SeqCst) && offset + bytes.len() as u64 > self.0.len()? {
            let part = bytes.len() / 2;
            self.0.write_at(&bytes[..part], offset)?;
            return Err(io::Error::from_raw_os_error(28));
        }
        if self.1.short_writes.load(Ordering::SeqCst) {
            return self
                .0
                .write_at(&bytes[..bytes.len().min(SHORT_WRITE)], offset);
        }
        self.0.write_at(bytes, offset)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.0.truncate(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.1.wait_until_released(Call::Sync);
        self.1.syncs.fetch_add(1, Ordering::SeqCst);
        if self.1.sync_fails.load(Ordering::SeqCst) || take_failure(&self.1.failing_syncs) {
            return Err(io::Error::from_raw_os_error(5));
        }
        self.0.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.0.drop_cache()
    }
}
