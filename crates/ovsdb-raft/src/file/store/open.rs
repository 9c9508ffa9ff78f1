//! Opens a clustered file in two steps: read its state, then start using it.

use std::path::Path;
use std::sync::{Arc, Mutex};

use ovsdb_file::{
    Appender, Counters, FileSystem, Lock, Log, LogEnd, LogError, Magic, Options, Reader,
    SyncPolicy, TornRecord,
};

use super::state::StoreState;
use super::{Inner, Store};
use crate::file::create::NewLogFile;
use crate::file::header::{LogStart, Snapshot};
use crate::file::replay::{Replay, Replayed};

/// A clustered file that is locked and has been read, but not written yet.
#[derive(Debug)]
pub struct ClusterFile {
    fs: Arc<dyn FileSystem>,
    lock: Lock,
    end: LogEnd,
    replayed: Replayed,
    counters: Arc<Counters>,
    /// Whether this process has just created the file, in which case the file and its directory are already synced.
    is_new: bool,
}

impl ClusterFile {
    pub fn open(fs: Arc<dyn FileSystem>, lock: Lock) -> Result<ClusterFile, LogError> {
        let reader = Reader::open_durable(&*fs, &lock, Some(Magic::Cluster))?;
        ClusterFile::read(fs, lock, reader, false)
    }

    fn read(
        fs: Arc<dyn FileSystem>,
        lock: Lock,
        mut reader: Reader,
        is_new: bool,
    ) -> Result<ClusterFile, LogError> {
        let replayed = Replay::read(&mut reader, lock.file())?;
        let end = reader.finish()?;
        Ok(ClusterFile {
            fs,
            lock,
            end,
            replayed,
            counters: Arc::default(),
            is_new,
        })
    }

    /// Sets the counters for operations on the file in use.
    pub fn counted(self, counters: Arc<Counters>) -> ClusterFile {
        ClusterFile { counters, ..self }
    }

    /// Creates a new file. Fails if the path already exists.
    pub fn create(
        fs: Arc<dyn FileSystem>,
        lock: Lock,
        new_file: &NewLogFile,
    ) -> Result<ClusterFile, LogError> {
        let appender = Appender::create(fs.clone(), lock, Magic::Cluster, |writer| {
            new_file.write(writer)
        })?;
        let (lock, _) = appender.into_parts();
        let reader = Reader::open(&*fs, lock.file(), Some(Magic::Cluster))?;
        ClusterFile::read(fs, lock, reader, true)
    }

    /// Atomically replaces the locked file, whatever it contains. This turns a standalone database into the first
    /// member of a cluster.
    pub fn replace(
        fs: Arc<dyn FileSystem>,
        lock: Lock,
        new_file: &NewLogFile,
    ) -> Result<ClusterFile, LogError> {
        ovsdb_file::replace(&*fs, &lock, Magic::Cluster, |writer| new_file.write(writer))?;
        ClusterFile::open(fs, lock)
    }

    /// Returns the state according to the file.
    pub fn replayed(&self) -> &Replayed {
        &self.replayed
    }

    /// Returns the absolute path of the file, with links resolved.
    pub fn path(&self) -> &Path {
        self.lock.file()
    }

    /// Returns the incomplete last record that a crash left, if any. [`ClusterFile::start`] removes it, which the
    /// caller should log.
    pub fn torn(&self) -> Option<&TornRecord> {
        self.end.torn.as_ref()
    }

    /// Saves a copy of the incomplete last record next to the file and returns a message to log ([`TornRecord::save`]).
    /// Returns `None` if the last record is complete. Blocks.
    pub fn save_torn(&self) -> Option<String> {
        self.torn().map(|torn| torn.save(self.path()))
    }

    /// Returns the file system that the file was opened on.
    pub fn file_system(&self) -> Arc<dyn FileSystem> {
        self.fs.clone()
    }

    /// Returns the lock, for callers that do not use the file.
    pub fn into_lock(self) -> Lock {
        self.lock
    }

    /// Starts using the file. Returns the snapshot with its data, which the store does not keep.
    ///
    /// `options.sync` is ignored. Entries, terms, votes and notes are synced before their callbacks run. A commit index
    /// alone is never synced, because a server can do without it.
    pub fn start(self, options: Options) -> Result<(Store, Option<Snapshot>), LogError> {
        let options = Options {
            sync: SyncPolicy::DurableOnly,
            ..options
        };
        let open = if self.is_new {
            Appender::open_created
        } else {
            Appender::open
        };
        let appender = open(self.fs, self.lock, &self.end)?.with_counters(self.counters);
        let Replayed {
            header,
            term,
            vote,
            leader,
            entries,
            commit_index,
            left,
        } = self.replayed;
        let snapshot = match header.origin {
            LogStart::Snapshot(snapshot) => Some(snapshot),
            LogStart::Joining { .. } => None,
        };
        let state = StoreState {
            identity: header.identity,
            snapshot: snapshot.as_ref().map(|snapshot| snapshot.meta.clone()),
            entries,
            term,
            vote,
            leader,
            commit_index,
            commit_unwritten: false,
            left,
            stale_tail: false,
            replacing: None,
            held: None,
            failed: None,
        };
        state.debug_check();
        let store = Store {
            inner: Arc::new(Inner {
                log: Log::start(appender, options)?,
                options,
                state: Mutex::new(state),
                replaced: tokio::sync::Notify::new(),
                retired: Default::default(),
            }),
        };
        Ok((store, snapshot))
    }
}
