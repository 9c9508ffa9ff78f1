//! Active-backup standbys: standalone databases that replicate those of an active server into their own files
//! (ovsdb(7), "Active-Backup Database Service Model").
//!
//! A [`Replication`] makes one database a read-only backup. [`ActiveBackup`] manages all databases of a server that can
//! be active or backup, and implements the control socket commands for them. `standby_sync` has the protocol with the
//! active server. It sends the same requests as `ovsdb-server`, so that the two programs can replicate each other.

mod active_backup;
mod excluded;
mod schema_check;
mod standby_sync;

use std::sync::{Arc, Weak};

use ovsdb::Uuid;
use ovsdb_server::database::Database;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use self::standby_sync::StandbySync;
#[cfg(feature = "testing")]
use crate::replication::upstream::testing::ProtocolHarness;
use crate::replication::upstream::{SourceRemotes, UpstreamConfig, run};

pub use active_backup::{ActiveBackup, ActiveServer, BackupRole};
pub use excluded::ExcludedTables;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// The active server is not connected yet, or has not sent its data yet.
    Connecting,
    /// The active server's data has been copied. The connection may have been lost since.
    Replicating,
    /// The active server's data cannot be replicated.
    Failed,
}

/// A database that is a backup. Dropping it ends the replication, but only a promotion makes the database writable.
pub struct Replication {
    database: Weak<Database>,
    settings: watch::Sender<UpstreamConfig>,
    excluded: ExcludedTables,
    phase: Arc<Mutex<Phase>>,
    wake: Arc<Notify>,
    stop: CancellationToken,
}

impl std::fmt::Debug for Replication {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replication")
            .field("source", &self.settings.borrow().remotes.text())
            .field("phase", &self.phase())
            .finish_non_exhaustive()
    }
}

impl Replication {
    /// Makes a database the backup of another server's database of the same name, except for the excluded tables.
    /// `own_server_id` is this server's [ID](ovsdb_server::service::Service::id), which prevents it from replicating
    /// itself. If the data cannot be replicated, the replication ends and another task calls `on_failure`. It also
    /// ends with `stop`. Must be called in a tokio runtime.
    pub fn start(
        database: &Arc<Database>,
        own_server_id: Uuid,
        settings: UpstreamConfig,
        excluded: ExcludedTables,
        stop: &CancellationToken,
        on_failure: Box<dyn FnOnce() + Send>,
    ) -> Replication {
        let (replication, mut sync) = Replication::prepare(
            database,
            own_server_id,
            settings,
            excluded,
            stop.child_token(),
        );
        let settings = replication.settings.subscribe();
        let (phase, wake, stop) = (
            replication.phase.clone(),
            replication.wake.clone(),
            replication.stop.clone(),
        );
        tokio::spawn(async move {
            run(settings, &mut sync, wake, stop).await;
            if *phase.lock() == Phase::Failed {
                on_failure();
            }
        });
        replication
    }

    /// Creates a backup and its protocol with the active server.
    fn prepare(
        database: &Arc<Database>,
        own_server_id: Uuid,
        settings: UpstreamConfig,
        excluded: ExcludedTables,
        stop: CancellationToken,
    ) -> (Replication, StandbySync) {
        database.set_read_only(true);
        let replication = Replication {
            database: Arc::downgrade(database),
            settings: watch::Sender::new(settings),
            excluded,
            phase: Arc::new(Mutex::new(Phase::Connecting)),
            wake: Arc::default(),
            stop,
        };
        let sync = StandbySync::new(
            database,
            own_server_id,
            replication.excluded.clone(),
            replication.phase.clone(),
            replication.wake.clone(),
            replication.stop.clone(),
        );
        (replication, sync)
    }

    /// Creates a backup whose caller takes the part of the active server.
    #[cfg(feature = "testing")]
    pub fn with_test_source(
        database: &Arc<Database>,
        own_server_id: Uuid,
        settings: UpstreamConfig,
        excluded: ExcludedTables,
    ) -> (Replication, ProtocolHarness) {
        let stop = CancellationToken::new();
        let (replication, sync) =
            Replication::prepare(database, own_server_id, settings, excluded, stop);
        (replication, ProtocolHarness::new(sync))
    }

    /// Changes the settings. The connection is kept if its remote is still configured.
    pub fn set(&self, change: impl FnOnce(&mut UpstreamConfig)) {
        self.settings.send_modify(change);
        self.wake.notify_one();
    }

    fn has_remotes(&self, remotes: &SourceRemotes) -> bool {
        self.settings.borrow().remotes == *remotes
    }

    pub fn phase(&self) -> Phase {
        *self.phase.lock()
    }

    /// Returns the status in the format of `ovsdb-server/sync-status`.
    pub fn status(&self) -> String {
        let settings = self.settings.borrow();
        let source = settings.remotes.text();
        match self.phase() {
            Phase::Connecting => format!("connecting: {source}"),
            Phase::Failed => format!("Replication to ({source}) failed"),
            Phase::Replicating => {
                let excluded = self.excluded.full_names();
                let exclude = if excluded.is_empty() { "" } else { "exclude: " };
                format!("replicating: {source}\n{exclude}{}", excluded.join(","))
            }
        }
    }

    /// Ends the replication and makes the database writable.
    pub fn promote(&self) {
        self.stop.cancel();
        if let Some(database) = self.database.upgrade() {
            database.set_read_only(false);
        }
    }
}

impl Drop for Replication {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}
