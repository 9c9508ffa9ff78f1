//! Relays: databases in memory that are replicated from a source (ovsdb(7), "Relay Service Model").
//!
//! A relay executes reads and monitors itself. It forwards all other transactions to the source, unchanged. The source
//! sends the resulting update before its reply, so clients of the relay see their own writes.
//!
//! [`Relay`] connects the two sides: `commit_log` has the [`CommitLog`](ovsdb_server::commit_log::CommitLog) of the
//! relay's database, and `relay_sync` handles the source's data and replies ([`crate::replication::upstream`]).

mod commit_log;
mod relay_sync;
mod server_row;
mod source_requests;

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::relay_sync::RelaySync;
use self::server_row::SourceState;
use self::source_requests::SourceRequests;
use crate::replication::upstream::database_sync::DatabaseSync;
#[cfg(feature = "testing")]
use crate::replication::upstream::testing::ProtocolHarness;
use crate::replication::upstream::{UpstreamConfig, run};
use ovsdb_server::database::Database;
use ovsdb_server::service::Service;

/// A relay of one database.
pub struct Relay {
    service: Arc<Service>,
    name: String,
    settings: watch::Sender<UpstreamConfig>,
    /// The replicated database. Empty until the source has sent the first data.
    database: OnceLock<Weak<Database>>,
    requests: Mutex<SourceRequests>,
    /// Notified about new requests and changed settings.
    wake: Arc<Notify>,
    source_state: watch::Sender<SourceState>,
    /// Whether there is data, or an attempt to get it has failed.
    startup_done: watch::Sender<bool>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl std::fmt::Debug for Relay {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Relay")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RelayStatus {
    /// Whether the relay is receiving updates from its source.
    pub syncing: bool,
    /// The value of `connected` in `_Server`, which stays true for a while after the source was lost.
    pub connected: bool,
    /// Whether the source has ever sent its data.
    pub has_data: bool,
    /// Number of requests to the source without a reply, including those that were not sent yet.
    pub pending_requests: usize,
}

impl Relay {
    /// Starts a relay. The database is added to `service` when the source has sent its data; until then, clients get
    /// the error that it is not available. Returns `None` if the service has a database of that name. Must be called in
    /// a tokio runtime.
    pub fn start(
        service: &Arc<Service>,
        name: &str,
        settings: UpstreamConfig,
    ) -> Option<Arc<Relay>> {
        let (relay, mut sync) = Relay::prepare(service, name, settings)?;
        let settings = relay.settings.subscribe();
        let (wake, stop) = (relay.wake.clone(), relay.stop.clone());
        relay.tasks.spawn(async move {
            run(settings, &mut sync, wake, stop).await;
        });
        Some(relay)
    }

    /// Creates a relay and its protocol with the source.
    fn prepare(
        service: &Arc<Service>,
        name: &str,
        settings: UpstreamConfig,
    ) -> Option<(Arc<Relay>, DatabaseSync<RelaySync>)> {
        if !service.announce(name) {
            return None;
        }
        let remotes = settings.remotes.clone();
        let relay = Arc::new(Relay {
            service: service.clone(),
            name: name.to_owned(),
            settings: watch::Sender::new(settings),
            database: OnceLock::new(),
            requests: Mutex::default(),
            wake: Arc::default(),
            source_state: watch::Sender::new(SourceState::NeverConnected),
            startup_done: watch::Sender::new(false),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        });
        relay.publish_status(false);
        relay.tasks.spawn(server_row::maintain_row(
            Arc::downgrade(&relay),
            relay.source_state.subscribe(),
            relay.stop.clone(),
        ));
        let handler = RelaySync::new(Arc::downgrade(&relay), service, name);
        let sync = DatabaseSync::new(name, &remotes, handler);
        Some((relay, sync))
    }

    /// Creates a relay whose caller takes the part of the source. Must be called in a tokio runtime.
    #[cfg(feature = "testing")]
    pub fn with_test_source(
        service: &Arc<Service>,
        name: &str,
        settings: UpstreamConfig,
    ) -> Option<(Arc<Relay>, ProtocolHarness)> {
        let (relay, sync) = Relay::prepare(service, name, settings)?;
        Some((relay, ProtocolHarness::new(sync)))
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the database, or `None` if the source has not sent its data yet.
    pub fn database(&self) -> Option<Arc<Database>> {
        self.database.get()?.upgrade()
    }

    /// Waits until the relay has data or an attempt to get it has failed, but at most for `timeout`. A server calls
    /// this before it reports that it is ready.
    pub async fn settle(&self, timeout: Duration) {
        let mut startup_done = self.startup_done.subscribe();
        let wait = startup_done.wait_for(|done| *done);
        let _ = tokio::time::timeout(timeout, wait).await;
    }

    /// Changes the settings. The connection is kept if its remote is still configured.
    pub fn set(&self, change: impl FnOnce(&mut UpstreamConfig)) {
        self.settings.send_modify(change);
        self.wake.notify_one();
    }

    pub fn status(&self) -> RelayStatus {
        let source_state = *self.source_state.borrow();
        RelayStatus {
            syncing: source_state == SourceState::Connected,
            connected: source_state.is_reported_connected(),
            has_data: self.database().is_some(),
            pending_requests: self.requests.lock().len(),
        }
    }

    /// Disconnects from the source. Pending transactions fail or end their session, so that their clients can try
    /// another server. The database stays readable until it is [removed](Service::remove).
    pub async fn stop(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        if let Some(database) = self.database() {
            database.end_work();
        }
        let jobs = self.requests.lock().close();
        jobs.into_iter().for_each(|job| job.answer.unknown());
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}
