//! The databases of one service that have files, and their periodic maintenance.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ovsdb::Error;
use ovsdb_util::blocking::run_blocking;
use ovsdb_util::ticks;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::clustered::ClusteredDatabase;
use crate::database::Database;
use crate::standalone::StandaloneLog;

/// Time between two maintenance runs of the standalone databases.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// A database and its file.
#[derive(Clone)]
pub enum DatabaseHandle {
    Standalone(StandaloneDatabase),
    /// A clustered database. The cluster member maintains its file itself.
    Member(Arc<ClusteredDatabase>),
}

/// A standalone database and its file.
#[derive(Clone)]
pub struct StandaloneDatabase {
    pub database: Arc<Database>,
    /// The writer of its file.
    pub log: Arc<StandaloneLog>,
}

impl DatabaseHandle {
    /// Returns whether this server is the database's leader, as the column `leader` in `_Server` shows it. This is
    /// always true for a standalone database.
    pub fn leads(&self) -> bool {
        match self {
            DatabaseHandle::Standalone(_) => true,
            DatabaseHandle::Member(member) => {
                let leadership = member.leadership();
                let leadership = leadership.borrow();
                leadership.leading.is_some() && leadership.connected
            }
        }
    }

    /// Compacts the file, and waits until the new one has replaced it.
    pub async fn compact(&self) -> Result<(), String> {
        match self {
            DatabaseHandle::Member(member) => match member.node() {
                Some(node) => node.compact().await,
                None => Err("the server is starting".to_owned()),
            },
            DatabaseHandle::Standalone(database) => {
                let (sender, receiver) = oneshot::channel();
                run_blocking(|| {
                    database.compact(move |result| {
                        // The caller may have been cancelled.
                        let _ = sender.send(result);
                    });
                });
                match receiver.await {
                    Ok(result) => result.map_err(|error| error.to_string()),
                    Err(_) => Err("the compaction was given up".to_owned()),
                }
            }
        }
    }

    /// Returns the answer of `ovsdb-server/get-db-storage-status`.
    pub fn storage_status(&self) -> String {
        format!(
            "status: {}",
            self.write_failure().as_deref().unwrap_or("ok")
        )
    }

    /// Returns the path and the counters of the file, or `None` while a member is starting.
    pub fn file(&self) -> Option<(&Path, &ovsdb_file::Counters)> {
        match self {
            DatabaseHandle::Standalone(it) => Some((it.log.path(), it.log.counters())),
            DatabaseHandle::Member(it) => it.node().map(|it| (it.path(), &*it.counters().file)),
        }
    }

    /// Returns whether a write or sync of the file makes no progress.
    pub fn is_disk_stalled(&self) -> bool {
        self.file().is_some_and(|(_, file)| file.is_stalled())
    }

    /// Returns why the file cannot be written, or `None` if it can.
    pub fn write_failure(&self) -> Option<String> {
        match self {
            DatabaseHandle::Member(member) => {
                let node = member.node()?;
                let of_file = || Some(node.file_status()?.failed?.to_string());
                node.failure().or_else(of_file)
            }
            DatabaseHandle::Standalone(database) => Some(database.log.status().failed?.to_string()),
        }
    }
}

impl StandaloneDatabase {
    /// Starts to compact the file. Blocks while the writer is busy. Calls `done` when the new file has replaced the old
    /// one, or when the compaction has failed.
    fn compact(&self, done: impl FnOnce(Result<(), Error>) + Send + 'static) {
        let log = Arc::clone(&self.log);
        let name = self.database.committed().version.schema().name.to_string();
        let before = log.status().size;
        self.database.compact(Box::new(move |result| {
            log.compacted(result.is_ok());
            if result.is_ok() {
                let after = log.status().size;
                tracing::info!(
                    db = name,
                    "{name}: compacted from {before} to {after} bytes"
                );
            }
            done(result);
        }));
    }
}

/// The databases that have files, by name.
#[derive(Default)]
pub struct Databases(Mutex<BTreeMap<String, DatabaseHandle>>);

impl Databases {
    pub fn add(&self, name: &str, handle: DatabaseHandle) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(name.to_owned(), handle);
    }

    /// Removes a database from the list. Its file stays open.
    pub fn remove(&self, name: &str) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.remove(name);
    }

    /// Returns a database, or `None` if there is none of that name with a file.
    pub fn get(&self, name: &str) -> Option<DatabaseHandle> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(name).cloned()
    }

    pub fn all(&self) -> Vec<(String, DatabaseHandle)> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let pairs = all.iter();
        pairs
            .map(|(name, handle)| (name.clone(), handle.clone()))
            .collect()
    }

    /// Maintains the files of the standalone databases until it is cancelled.
    pub async fn maintain(self: Arc<Self>) {
        let mut ticks = ticks::every(MAINTENANCE_INTERVAL);
        loop {
            ticks.tick().await;
            // An idle member would otherwise wake a thread each second for nothing.
            if self.all_standalone().is_empty() {
                continue;
            }
            let databases = Arc::clone(&self);
            // The writer may hold its lock for a long time.
            let run = tokio::task::spawn_blocking(move || databases.maintain_once());
            if let Err(error) = run.await {
                tracing::error!("maintenance task for database files failed: {error}");
            }
        }
    }

    fn maintain_once(&self) {
        for (name, database) in self.all_standalone() {
            database.log.tick();
            if database.log.compaction_due() {
                compact_by_schedule(name, &database);
            }
        }
    }

    fn all_standalone(&self) -> Vec<(String, StandaloneDatabase)> {
        let standalone = |(name, handle)| match handle {
            DatabaseHandle::Standalone(database) => Some((name, database)),
            DatabaseHandle::Member(_) => None,
        };
        self.all().into_iter().filter_map(standalone).collect()
    }

    /// Stops the cluster members. They transfer their leaderships and close their files.
    pub async fn stop_members(&self) {
        let mut stopping = JoinSet::new();
        for (_, handle) in self.all() {
            if let DatabaseHandle::Member(member) = handle {
                stopping.spawn(async move { member.stop().await });
            }
        }
        while stopping.join_next().await.is_some() {}
    }

    /// Writes the queued transactions of the standalone databases, syncs and closes their files. Blocks.
    pub fn close(&self) {
        for (name, database) in self.all_standalone() {
            if let Err(error) = database.log.close() {
                tracing::error!(db = name, "{name}: closing the file failed: {error}");
            }
        }
    }
}

fn compact_by_schedule(name: String, database: &StandaloneDatabase) {
    database.compact(move |result| {
        if let Err(error) = result {
            tracing::warn!(db = name, "{name}: compaction failed: {error}");
        }
    });
}
