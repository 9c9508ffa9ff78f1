//! A node's disk, which reports the moment at which a member's file is replaced by that of another server.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ovsdb_file::testing::{MountedDisk, SimulatedDisk};
use ovsdb_file::{Access, FileId, FileSystem, Lock, LogError, LogFile, LogScheduler, Replace};
use parking_lot::Mutex;

use super::ledger::Ledger;
use super::rows::read_file;
use crate::network::ProcessLifetime;

/// A crash that is counted from the moment at which the next backup is made.
#[derive(Debug, Clone, Copy)]
pub struct CrashAtBackup {
    pub power: bool,
    /// The number of writes and syncs before the crash.
    pub after: u64,
}

#[derive(Debug)]
pub struct WatchedDisk {
    pub node: usize,
    pub disk: SimulatedDisk,
    pub mounted: Arc<MountedDisk>,
    pub ledger: Arc<Ledger>,
    pub lifetime: ProcessLifetime,
    pub crash: Arc<Mutex<Option<CrashAtBackup>>>,
    /// The last second name that this process has given a file.
    pub last_link: Mutex<Option<PathBuf>>,
}

impl WatchedDisk {
    /// Returns the name under which the file would survive a power cut, besides its own.
    fn durable_backup(&self, file: &Path) -> Option<PathBuf> {
        let backup = self.last_link.lock().clone()?;
        self.disk.read_synced(&backup, |_, _| ())?;
        (self.disk.read(&backup) == self.disk.read(file)).then_some(backup)
    }
}

impl FileSystem for WatchedDisk {
    fn link(&self, file: &Path, name: &Path) -> io::Result<()> {
        if let Some(CrashAtBackup { power, after }) = self.crash.lock().take() {
            let lifetime = self.lifetime.clone();
            self.disk
                .crash_after(after, power, move || lifetime.end(power));
        }
        self.mounted.link(file, name)?;
        *self.last_link.lock() = Some(name.to_owned());
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path, replace: Replace) -> io::Result<()> {
        let [new, old] = [from, to].map(|path| read_file(&*self.mounted, path));
        let backup = self.durable_backup(to);
        self.mounted.rename(from, to, replace)?;
        // A compaction or a snapshot keeps the server's ID.
        if let (Some(old), Some(new)) = (old, new)
            && old.server != new.server
            && let Some(cluster) = old.cluster
        {
            self.ledger.replaced(self.node, cluster, old.rows, backup);
        }
        Ok(())
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        self.mounted.open(path, access)
    }

    fn create_new(&self, path: &Path, like: Option<&Path>) -> io::Result<Arc<dyn LogFile>> {
        self.mounted.create_new(path, like)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.mounted.remove(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.mounted.exists(path)
    }

    fn id(&self, path: &Path) -> io::Result<FileId> {
        self.mounted.id(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.mounted.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> Result<Lock, LogError> {
        self.mounted.lock(path)
    }

    fn scheduler(&self) -> Option<Arc<dyn LogScheduler>> {
        self.mounted.scheduler()
    }
}
