//! A simulated disk with a page cache, for tests of everything that uses a log. It loses unsynced
//! data in a power cut, tears writes, runs full, and fails in the ways of real disks.
//!
//! A [`SimulatedDisk`] outlives crashes. [`SimulatedDisk::mount`] returns a [`FileSystem`] that
//! works until the next [`SimulatedDisk::cut_power`] or [`SimulatedDisk::kill`]. After a crash all
//! operations on it fail, and the restarted process mounts the disk again.
//! [`SimulatedDisk::crash_after`] plans a crash between two operations.

mod failing_disk;
mod file_content;
mod names;
mod random;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::{Access, FileId, FileSystem, Holder, Lock, LogError, LogFile, LogScheduler, Replace};
pub use failing_disk::{FailingDisk, Switches};
use file_content::FileContent;
use names::{NameChange, Names};
pub use random::Random;

/// The order in which unsynced writes reach the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writeback {
    /// In the order of the calls. A power cut keeps the first ones, tears the next one at any byte, and may leave zeros
    /// after it.
    InOrder,
    /// Sectors in any order.
    AnyOrder,
}

/// The probabilities of failures, in percent of the calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// Writes that fail after some of the bytes.
    pub write: u8,
    /// Syncs that fail. Unsynced data may then be lost, and is marked as clean in any case.
    pub sync: u8,
    /// Failing changes of a file's length.
    pub truncate: u8,
    /// Failing renames.
    pub rename: u8,
    /// Failing syncs of directories.
    pub dir_sync: u8,
    /// The capacity for all files together in bytes; `None` for no limit.
    pub space: Option<u64>,
}

impl Faults {
    /// Creates faults from their percentages, in the order of the fields.
    pub fn new(percent: [u8; 5], space: Option<u64>) -> Faults {
        let [write, sync, truncate, rename, dir_sync] = percent;
        Faults {
            write,
            sync,
            truncate,
            rename,
            dir_sync,
            space,
        }
    }
}

#[derive(Debug)]
struct State {
    files: BTreeMap<u64, FileContent>,
    next_file: u64,
    names: Names,
    faults: Faults,
    random: Random,
    writeback: Writeback,
    /// The number of crashes so far. A file system that was mounted before the last one fails.
    epoch: u64,
    /// The locked databases, each with the epoch in which it was locked.
    locked: BTreeMap<PathBuf, u64>,
    scheduler: Option<Arc<dyn LogScheduler>>,
    planned: Option<PlannedCrash>,
}

/// A planned crash between two operations.
struct PlannedCrash {
    /// The number of write and sync operations left before the crash.
    operations: u64,
    /// Whether the crash is a power cut rather than a process kill.
    power: bool,
    crashed: Box<dyn FnOnce() + Send>,
}

impl std::fmt::Debug for PlannedCrash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "in {} operations", self.operations)
    }
}

/// A simulated disk that outlives crashes.
#[derive(Clone, Debug)]
pub struct SimulatedDisk(Arc<Mutex<State>>);

impl SimulatedDisk {
    /// Creates an empty disk. The seed determines which calls fail and what a power cut leaves.
    pub fn new(seed: u64, writeback: Writeback) -> SimulatedDisk {
        SimulatedDisk(Arc::new(Mutex::new(State {
            files: BTreeMap::new(),
            next_file: 0,
            names: Names::default(),
            faults: Faults::default(),
            random: Random::new(seed),
            writeback,
            epoch: 0,
            locked: BTreeMap::new(),
            scheduler: None,
            planned: None,
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a file system that works until the next power cut or kill.
    pub fn mount(&self) -> Arc<MountedDisk> {
        Arc::new(MountedDisk {
            disk: self.clone(),
            epoch: self.state().epoch,
        })
    }

    /// Sets the probabilities of failures from now on.
    pub fn set_faults(&self, faults: Faults) {
        self.state().faults = faults;
    }

    /// Sets the scheduler that runs the logs on this disk in place of threads.
    pub fn set_scheduler(&self, scheduler: Arc<dyn LogScheduler>) {
        self.state().scheduler = Some(scheduler);
    }

    /// Simulates a power cut. Unsynced data may be kept, lost, or kept in part.
    pub fn cut_power(&self) {
        self.state().crash(true);
    }

    /// Simulates that the process is killed. The page cache is kept.
    pub fn kill(&self) {
        self.state().crash(false);
    }

    /// Plans a crash after `operations` more write or sync operations. The operation after those fails, because of a
    /// power cut if `power` is set, and a process kill otherwise. It calls `crashed`, which must not use the disk.
    pub fn crash_after(
        &self,
        operations: u64,
        power: bool,
        crashed: impl FnOnce() + Send + 'static,
    ) {
        self.state().planned = Some(PlannedCrash {
            operations,
            power,
            crashed: Box::new(crashed),
        });
    }

    /// Returns a file's content as a process reads it, or `None` if there is no such file.
    pub fn read(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.state();
        let file = state.names.get(path)?;
        state.files.get(&file).map(|content| content.cached.clone())
    }

    /// Passes the synced content of a file to `read`, with a number that identifies the file across
    /// renames. Returns `None` if no file is durable under that name.
    pub fn read_synced<T>(&self, path: &Path, read: impl FnOnce(u64, &[u8]) -> T) -> Option<T> {
        let state = self.state();
        let file = state.names.synced(path)?;
        let content = state.files.get(&file)?;
        Some(read(file, &content.durable))
    }

    /// Creates or replaces a file and syncs it.
    pub fn put(&self, path: &Path, bytes: &[u8]) {
        let mut state = self.state();
        let file = state.next_file;
        state.next_file += 1;
        state.files.insert(file, FileContent::synced(bytes));
        state
            .names
            .change(NameChange::Create(path.to_path_buf(), file));
        state.names.sync();
    }
}

impl State {
    fn crash(&mut self, power: bool) {
        self.planned = None;
        self.epoch += 1;
        if !power {
            return;
        }
        let State {
            files,
            names,
            random,
            writeback,
            ..
        } = self;
        names.cut_power(random);
        files.retain(|file, _| names.has(*file));
        for content in files.values_mut() {
            content.cut_power(*writeback, random);
        }
    }

    fn should_fail(&mut self, percent: u8) -> bool {
        percent > 0 && self.random.below(100) < u64::from(percent)
    }

    fn room(&self) -> u64 {
        let used: usize = self
            .files
            .values()
            .map(|content| content.cached.len())
            .sum();
        self.faults
            .space
            .map_or(u64::MAX, |space| space.saturating_sub(used as u64))
    }
}

/// A [`SimulatedDisk`] as it is mounted between two crashes.
#[derive(Clone, Debug)]
pub struct MountedDisk {
    disk: SimulatedDisk,
    epoch: u64,
}

impl MountedDisk {
    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.state();
        if state.epoch == self.epoch {
            Ok(state)
        } else {
            Err(io::Error::other("the simulated machine has crashed"))
        }
    }

    /// Locks the state for an operation that changes or syncs something. A planned crash may happen
    /// first.
    fn operation(&self) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.state()?;
        match &mut state.planned {
            Some(planned) if planned.operations == 0 => {}
            Some(planned) => {
                planned.operations -= 1;
                return Ok(state);
            }
            None => return Ok(state),
        }
        if let Some(PlannedCrash { power, crashed, .. }) = state.planned.take() {
            state.crash(power);
            crashed();
        }
        drop(state);
        self.state()
    }

    fn opened(&self, file: u64) -> Arc<dyn LogFile> {
        Arc::new(SimulatedFile {
            mounted: self.clone(),
            file,
        })
    }
}

impl FileSystem for MountedDisk {
    fn open(&self, path: &Path, _: Access) -> io::Result<Arc<dyn LogFile>> {
        let file = self.state()?.names.get(path);
        file.map(|file| self.opened(file))
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn create_new(&self, path: &Path, _: Option<&Path>) -> io::Result<Arc<dyn LogFile>> {
        let mut state = self.operation()?;
        if state.names.get(path).is_some() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file = state.next_file;
        state.next_file += 1;
        state.files.insert(file, FileContent::default());
        state
            .names
            .change(NameChange::Create(path.to_path_buf(), file));
        Ok(self.opened(file))
    }

    fn rename(&self, from: &Path, to: &Path, replace: Replace) -> io::Result<()> {
        let mut state = self.operation()?;
        if state.names.get(from).is_none() {
            return Err(io::ErrorKind::NotFound.into());
        }
        if replace == Replace::No && state.names.get(to).is_some() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let percent = state.faults.rename;
        if state.should_fail(percent) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        state
            .names
            .change(NameChange::Rename(from.to_path_buf(), to.to_path_buf()));
        Ok(())
    }

    fn link(&self, file: &Path, name: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        let file = state.names.get(file).ok_or(io::ErrorKind::NotFound)?;
        if state.names.get(name).is_some() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        state
            .names
            .change(NameChange::Create(name.to_path_buf(), file));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        if state.names.get(path).is_none() {
            return Err(io::ErrorKind::NotFound.into());
        }
        state.names.change(NameChange::Remove(PathBuf::from(path)));
        Ok(())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.state()?.names.get(path).is_some())
    }

    fn id(&self, path: &Path) -> io::Result<FileId> {
        let inode = self
            .state()?
            .names
            .get(path)
            .ok_or(io::ErrorKind::NotFound)?;
        Ok(FileId { device: 0, inode })
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        let mut state = self.operation()?;
        let percent = state.faults.dir_sync;
        if state.should_fail(percent) {
            return Err(io::Error::from_raw_os_error(5));
        }
        state.names.sync();
        Ok(())
    }

    fn lock(&self, path: &Path) -> Result<Lock, LogError> {
        let failed = |error| LogError::io(path, "cannot lock it", error);
        let mut state = self.state().map_err(failed)?;
        if state.locked.get(path) == Some(&self.epoch) {
            return Err(LogError::Locked {
                file: path.to_path_buf(),
                lock_file: path.to_path_buf(),
                holder: Holder::ThisProcess,
            });
        }
        state.locked.insert(path.to_path_buf(), self.epoch);
        let guard = LockedPath {
            mounted: self.clone(),
            path: path.to_path_buf(),
        };
        Ok(Lock::new(path.to_path_buf(), guard))
    }

    fn scheduler(&self) -> Option<Arc<dyn LogScheduler>> {
        self.disk.state().scheduler.clone()
    }
}

#[derive(Debug)]
struct LockedPath {
    mounted: MountedDisk,
    path: PathBuf,
}

impl Drop for LockedPath {
    fn drop(&mut self) {
        // A crash releases the locks that were held before it.
        if let Ok(mut state) = self.mounted.state() {
            state.locked.remove(&self.path);
        }
    }
}

#[derive(Debug)]
struct SimulatedFile {
    mounted: MountedDisk,
    file: u64,
}

impl SimulatedFile {
    fn with<T>(
        &self,
        act: impl FnOnce(&mut FileContent, &mut Random) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut state = self.mounted.state()?;
        let State { files, random, .. } = &mut *state;
        match files.get_mut(&self.file) {
            Some(content) => act(content, random),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn fails(&self, percent: impl Fn(&Faults) -> u8) -> io::Result<bool> {
        let mut state = self.mounted.operation()?;
        let percent = percent(&state.faults);
        Ok(state.should_fail(percent))
    }
}

impl LogFile for SimulatedFile {
    fn len(&self) -> io::Result<u64> {
        self.with(|content, _| Ok(content.cached.len() as u64))
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.with(|content, random| {
            let start = usize::try_from(offset).unwrap_or(usize::MAX);
            let found = content.cached.get(start..).unwrap_or_default();
            let mut count = found.len().min(buf.len());
            // Some reads are short.
            if count > 1 && random.below(20) == 0 {
                count = 1 + random.index(count - 1);
            }
            buf[..count].copy_from_slice(&found[..count]);
            Ok(count)
        })
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        let fails = self.fails(|faults| faults.write)?;
        let room = self.mounted.state()?.room();
        self.with(|content, random| {
            let end = offset + bytes.len() as u64;
            let more = end.saturating_sub(content.cached.len() as u64);
            let lacking = usize::try_from(more.saturating_sub(room)).unwrap_or(usize::MAX);
            let mut count = bytes.len().saturating_sub(lacking);
            if fails && lacking == 0 {
                count = random.index(bytes.len() + 1);
                content.write(offset, &bytes[..count]);
                return Err(io::Error::from_raw_os_error(5));
            }
            if count == 0 && !bytes.is_empty() {
                return Err(io::Error::from_raw_os_error(28));
            }
            // Some writes are short.
            if count > 1 && random.below(20) == 0 {
                count = 1 + random.index(count - 1);
            }
            content.write(offset, &bytes[..count]);
            Ok(count)
        })
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        if self.fails(|faults| faults.truncate)? {
            return Err(io::Error::from_raw_os_error(5));
        }
        self.with(|content, _| {
            content.set_length(len);
            Ok(())
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        let fails = self.fails(|faults| faults.sync)?;
        let writeback = self.mounted.state()?.writeback;
        self.with(|content, random| {
            if fails {
                content.fail_sync(writeback, random);
                return Err(io::Error::from_raw_os_error(5));
            }
            content.sync();
            Ok(())
        })
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.with(|content, _| {
            content.drop_cache();
            Ok(())
        })
    }
}
