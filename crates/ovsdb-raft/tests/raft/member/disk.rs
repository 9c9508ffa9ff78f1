//! Simulated disk whose sync operations can be blocked.

use std::io;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};

use ovsdb_file::testing::{SimulatedDisk, Writeback};
use ovsdb_file::{Access, FileSystem, LogFile, Replace};

#[derive(Debug, Default)]
struct Syncs {
    state: Mutex<SyncState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct SyncState {
    is_slow: bool,
    /// Number of blocked sync operations.
    waiting: usize,
}

/// File system in memory.
#[derive(Clone, Debug)]
pub struct SlowDisk {
    pub simulated: SimulatedDisk,
    files: Arc<dyn FileSystem>,
    syncs: Arc<Syncs>,
}

impl SlowDisk {
    pub fn new() -> SlowDisk {
        let simulated = SimulatedDisk::new(1, Writeback::InOrder);
        SlowDisk {
            files: simulated.mount(),
            simulated,
            syncs: Arc::default(),
        }
    }

    /// Blocks or unblocks sync operations.
    pub fn set_slow(&self, is_slow: bool) {
        self.syncs.state.lock().unwrap().is_slow = is_slow;
        self.syncs.changed.notify_all();
    }

    /// Returns whether a sync operation is blocked.
    pub fn has_waiting(&self) -> bool {
        self.syncs.state.lock().unwrap().waiting > 0
    }

    fn with_slow_syncs(&self, file: Arc<dyn LogFile>) -> Arc<dyn LogFile> {
        let syncs = self.syncs.clone();
        Arc::new(SlowFile { file, syncs })
    }
}

impl FileSystem for SlowDisk {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        Ok(self.with_slow_syncs(self.files.open(path, access)?))
    }

    fn create_new(&self, path: &Path, like: Option<&Path>) -> io::Result<Arc<dyn LogFile>> {
        Ok(self.with_slow_syncs(self.files.create_new(path, like)?))
    }

    fn rename(&self, from: &Path, to: &Path, replace: Replace) -> io::Result<()> {
        self.files.rename(from, to, replace)
    }

    fn link(&self, file: &Path, name: &Path) -> io::Result<()> {
        self.files.link(file, name)
    }

    fn id(&self, path: &Path) -> io::Result<ovsdb_file::FileId> {
        self.files.id(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.files.remove(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.files.exists(path)
    }

    fn sync_dir(&self, folder: &Path) -> io::Result<()> {
        self.files.sync_dir(folder)
    }
}

#[derive(Debug)]
struct SlowFile {
    file: Arc<dyn LogFile>,
    syncs: Arc<Syncs>,
}

impl LogFile for SlowFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.file.write_at(bytes, offset)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.file.truncate(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.syncs.state.lock().unwrap();
        state.waiting += 1;
        state = self
            .syncs
            .changed
            .wait_while(state, |state| state.is_slow)
            .unwrap();
        state.waiting -= 1;
        drop(state);
        self.file.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.file.drop_cache()
    }
}
