//! Opening, creating and rewriting a database file before it is served.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::{History, Version};
use ovsdb_file::{
    Appender, Disk, FileSystem, Lock, Log, LogEnd, LogError, Magic, Options, SyncPolicy, TornRecord,
};

use super::replay::{Replayed, derived_ids, is_last_record, replay};
use super::snapshot::Snapshot;
use super::standalone_log::StandaloneLog;
use super::transaction_id;

/// The reason why a database file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// An error from the file, its lock or its record headers.
    #[error(transparent)]
    Log(#[from] LogError),
    /// An invalid record.
    #[error("{path}: record at offset {offset}: {}", error.summary())]
    Record {
        path: PathBuf,
        /// Offset of the record in the file, in bytes.
        offset: u64,
        error: Error,
    },
}

/// How to handle a record that cannot be applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BadRecordPolicy {
    /// Opening the file fails.
    None,
    /// The last record is dropped, as `ovsdb-server` does. At any other, opening fails, as the later ones would be lost.
    DropLast,
}

/// Whether the transactions of a database have IDs, by which clients of `monitor_cond_since` resume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionIds {
    /// All IDs are zero, as at a standalone `ovsdb-server`.
    Zero,
    /// IDs are derived from the records, and so outlast a restart.
    Derived,
}

impl TransactionIds {
    /// Returns the ID of a database without rows, whose first record has this text.
    pub(super) fn of_schema(self, text: &[u8]) -> Uuid {
        match self {
            TransactionIds::Zero => Uuid::nil(),
            TransactionIds::Derived => transaction_id::of_schema(text),
        }
    }
}

/// A locked database file and its data, before the first write.
#[derive(Debug)]
pub struct DatabaseFile {
    fs: Arc<dyn FileSystem>,
    lock: Lock,
    end: LogEnd,
    version: Version,
    history: History,
}

impl DatabaseFile {
    /// Locks and replays a file, without changing it.
    pub fn open(path: &Path) -> Result<DatabaseFile, OpenError> {
        DatabaseFile::open_on(Arc::new(Disk), path)
    }

    /// Opens a file like [`open`](Self::open), on any file system.
    pub fn open_on(fs: Arc<dyn FileSystem>, path: &Path) -> Result<DatabaseFile, OpenError> {
        DatabaseFile::open_with(fs, path, BadRecordPolicy::None, TransactionIds::Zero)
    }

    /// Like [`open_on`](Self::open_on), with explicit settings for bad records and transaction IDs.
    pub fn open_with(
        fs: Arc<dyn FileSystem>,
        path: &Path,
        policy: BadRecordPolicy,
        ids: TransactionIds,
    ) -> Result<DatabaseFile, OpenError> {
        let lock = fs.lock(path)?;
        let ignore = &mut |_: &Version, _: &History| {};
        let Replayed {
            version,
            history,
            end,
            ..
        } = match (replay(&*fs, &lock, ids, None, ignore), policy) {
            (Err(OpenError::Record { offset, error, .. }), BadRecordPolicy::DropLast)
                if offset > 0 && is_last_record(&*fs, &lock, offset) =>
            {
                replay(&*fs, &lock, ids, Some((offset, &error)), ignore)?
            }
            (outcome, _) => outcome?,
        };
        Ok(DatabaseFile {
            fs,
            lock,
            end,
            version,
            history,
        })
    }

    /// Creates a file with a schema and no rows.
    pub fn create(path: &Path, schema: Arc<Schema>) -> Result<DatabaseFile, OpenError> {
        DatabaseFile::create_on(Arc::new(Disk), path, schema)
    }

    /// Creates a file like [`create`](Self::create), on any file system.
    pub fn create_on(
        fs: Arc<dyn FileSystem>,
        path: &Path,
        schema: Arc<Schema>,
    ) -> Result<DatabaseFile, OpenError> {
        DatabaseFile::create_with(fs, path, schema, TransactionIds::Zero)
    }

    /// Creates a file like [`create_on`](Self::create_on), with or without transaction IDs.
    pub fn create_with(
        fs: Arc<dyn FileSystem>,
        path: &Path,
        schema: Arc<Schema>,
        ids: TransactionIds,
    ) -> Result<DatabaseFile, OpenError> {
        let lock = Lock::acquire(path)?;
        let mut text = Vec::new();
        schema.write_json(&mut text);
        let id = ids.of_schema(&text);
        let made = Appender::create(fs.clone(), lock, Magic::Json, |writer| {
            writer.record(|out| out.extend_from_slice(&text))
        })?;
        let (lock, end) = made.into_parts();
        Ok(DatabaseFile {
            fs,
            lock,
            end,
            version: Version::empty(schema).with_id(id),
            history: History::beginning_after(id),
        })
    }

    /// Creates a file with rows, whose transactions have IDs. The file appears with all of the rows or not at all.
    pub fn create_from(path: &Path, version: Version) -> Result<DatabaseFile, OpenError> {
        let (fs, lock) = (Arc::new(Disk), Lock::acquire(path)?);
        let mut history = History::default();
        let snapshot = Snapshot::new(version.with_id(Uuid::new_v4()), &mut history);
        let made = Appender::create(fs.clone(), lock, Magic::Json, |writer| {
            snapshot.write(writer, "new database")
        })?;
        let (lock, end) = made.into_parts();
        Ok(DatabaseFile {
            fs,
            lock,
            end,
            version: snapshot.version,
            history,
        })
    }

    pub fn version(&self) -> &Version {
        &self.version
    }

    /// Reads the file again, and returns its last `limit` [derived](TransactionIds::Derived) transaction IDs, oldest
    /// first. They can reach back further than the history. Blocks.
    pub fn transaction_ids(&self, limit: usize) -> Result<Vec<ovsdb::Uuid>, OpenError> {
        derived_ids(&*self.fs, &self.lock, limit)
    }

    /// Returns the absolute path of the file, with symbolic links resolved.
    pub fn path(&self) -> &Path {
        self.lock.file()
    }

    /// Returns the lock, for a caller that replaces the file.
    pub fn into_lock(self) -> Lock {
        self.lock
    }

    /// Returns the incomplete last record, if any. [`start`](Self::start) drops it.
    pub fn torn(&self) -> Option<&TornRecord> {
        self.end.torn.as_ref()
    }

    /// Returns whether the schema is the only intact record.
    pub fn has_only_schema(&self) -> bool {
        self.end.records == 1
    }

    /// Saves a copy of the incomplete last record next to the file ([`TornRecord::save`]). Returns a description of the
    /// record and the copy, or `None` if the file is complete. Blocks.
    pub fn save_torn(&self) -> Option<String> {
        self.torn().map(|torn| torn.save(self.path()))
    }

    /// Replaces all data by `version`, with its schema, before the file is served. On an error, the file and
    /// the data in memory are unchanged. Blocks.
    pub fn rewrite(&mut self, version: Version) -> Result<(), OpenError> {
        let id = if transaction_id::has_ids(&self.version) {
            Uuid::new_v4()
        } else {
            Uuid::nil()
        };
        let mut history = History::default();
        let snapshot = Snapshot::new(version.with_id(id), &mut history);
        self.end = ovsdb_file::replace(&*self.fs, &self.lock, Magic::Json, |writer| {
            snapshot.write(writer, "converted to another schema")
        })?;
        (self.version, self.history) = (snapshot.version, history);
        Ok(())
    }

    /// Starts the log, which makes transactions durable.
    pub fn start(self, sync: SyncPolicy) -> Result<(Version, Arc<StandaloneLog>), OpenError> {
        self.start_with(Options {
            sync,
            ..Options::default()
        })
    }

    /// Starts the log like [`start`](Self::start), with other options.
    pub fn start_with(self, options: Options) -> Result<(Version, Arc<StandaloneLog>), OpenError> {
        let appender = Appender::open(self.fs, self.lock, &self.end)?;
        let writer = Log::start(appender, options)?;
        let log = StandaloneLog::new(
            writer,
            options.sync,
            self.version.schema().clone(),
            self.history,
        );
        Ok((self.version, log))
    }
}
