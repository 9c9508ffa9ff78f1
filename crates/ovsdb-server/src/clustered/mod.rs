//! A clustered database: a cluster member's copy of the data, served to clients.
//!
//! [`ClusteredDatabase`] connects two crates. It is the [`CommitLog`](crate::commit_log::CommitLog) of its
//! [`Database`], and the [`Replica`](ovsdb_raft::replica::Replica) to which the member applies committed entries. The
//! leader executes transactions and proposes their changes. A follower forwards transactions to the leader.
//!
//! The state machines in `core` decide, and `driver` carries the decisions out. `replica` applies the log, `forward` talks
//! to the leader and `serve_followers` to followers.

mod admin;
mod commit_log;
mod conversion;
mod conversion_protocol;
mod core;
mod driver;
mod event;
mod failure_injection;
mod forward;
mod forwarded_sessions;
mod interruptions;
mod legacy_leader;
mod log_data;
mod lost_results;
mod protocol;
mod replica;
mod row_uuids;
mod serve_followers;
mod server_row;
#[cfg(feature = "testing")]
pub mod testing;

use std::pin::Pin;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use ovsdb::Uuid;
use ovsdb_file::FileSystem;
use ovsdb_raft::file::ClusterFile;
use ovsdb_raft::node::{JoinConnections, Node, NodeConfig, StartError};
use ovsdb_raft::replica::Leadership;
use ovsdb_raft::wire::Announcement;
use ovsdb_raft::wire::extension::{EXTENSION_MESSAGES, HAND_OVER, HAND_OVER_WITH_ROLE, PRE_VOTE};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use self::conversion_protocol::ConversionReply;
use self::core::Core;
use self::event::Event;
use self::forwarded_sessions::ForwardedSessions;
use self::serve_followers::QueuedRequest;
use crate::abandonment::{Interruptions, SharedInterruptions};
use crate::database::Database;
use crate::hand_over::HandOver;
use crate::local_members::LocalMembers;
use crate::memory::Account;
use crate::service::Service;

/// Maximum number of queued messages with transactions of followers. Further ones are rejected, and the followers send
/// them again.
const MAX_QUEUED_REQUESTS: usize = 64;
/// Maximum number of transactions of `ovsdb-server` followers in progress. Further ones are rejected.
const MAX_LEGACY_REQUESTS: usize = 64;

pub struct ClusteredDatabase {
    itself: Weak<ClusteredDatabase>,
    service: Arc<Service>,
    name: String,
    server: Uuid,
    /// The database, which is set when the first snapshot is available.
    database: OnceLock<Arc<Database>>,
    node: OnceLock<Arc<Node>>,
    /// Index of the last applied entry, or 0 before the first one.
    applied: AtomicU64,
    /// The member's leadership, as far as clients are concerned.
    leadership: watch::Sender<Leadership>,
    interruptions: SharedInterruptions,
    /// The index in the database's row in `_Server`. Locked while that row is updated, so that it never decreases.
    row_index: Mutex<u64>,
    core: Mutex<Core>,
    /// Events for the core, in their order.
    events: mpsc::UnboundedSender<Event>,
    /// The task that handles the events.
    driver: Mutex<Option<JoinHandle<()>>>,
    forwarded: ForwardedSessions,
    queued_requests: mpsc::Sender<QueuedRequest>,
    /// Memory of the followers' transactions and of their results.
    followers_account: Arc<Account>,
    /// A permit is held for each transaction of an `ovsdb-server` follower.
    commands: Arc<Semaphore>,
    /// The leader's last reply to this server's request for a conversion.
    conversion_reply: watch::Sender<ConversionReply>,
    stop: CancellationToken,
}

impl std::fmt::Debug for ClusteredDatabase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusteredDatabase")
            .field("name", &self.name)
            .field("server", &self.server)
            .finish_non_exhaustive()
    }
}

impl ClusteredDatabase {
    /// Returns the features that members of this program announce to other members.
    pub fn announcement() -> Announcement {
        Announcement::new([EXTENSION_MESSAGES, PRE_VOTE])
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Starts a member on its file, and serves its database in `service` as soon as it has data. The member is added to
    /// `members` first, so that its database is never mistaken for a standalone one. Must be called in a runtime. It
    /// takes part in the [hand-over](crate::hand_over) if `settings` announce that.
    ///
    /// The future is boxed, so that it is compiled here and not again in each crate that awaits it.
    pub fn start(
        service: Arc<Service>,
        members: Arc<LocalMembers>,
        file: ClusterFile,
        fs: Arc<dyn FileSystem>,
        settings: NodeConfig,
        connections: Option<JoinConnections>,
    ) -> Pin<Box<dyn Future<Output = Result<Arc<ClusteredDatabase>, StartError>> + Send>> {
        Box::pin(ClusteredDatabase::start_here(
            service,
            members,
            file,
            fs,
            settings,
            connections,
        ))
    }

    async fn start_here(
        service: Arc<Service>,
        members: Arc<LocalMembers>,
        file: ClusterFile,
        fs: Arc<dyn FileSystem>,
        settings: NodeConfig,
        connections: Option<JoinConnections>,
    ) -> Result<Arc<ClusteredDatabase>, StartError> {
        let identity = file.replayed().header.identity.clone();
        let (events, to_handle) = mpsc::unbounded_channel();
        let (queued_requests, to_execute) = mpsc::channel(MAX_QUEUED_REQUESTS);
        let clustered = Arc::new_cyclic(|itself| ClusteredDatabase {
            itself: itself.clone(),
            followers_account: service.memory.followers_account(&service.span),
            service,
            name: identity.name.clone(),
            server: identity.server_id,
            database: OnceLock::new(),
            node: OnceLock::new(),
            applied: AtomicU64::new(0),
            leadership: watch::Sender::new(Leadership::default()),
            interruptions: Arc::new(Mutex::new(Interruptions::new(Instant::now()))),
            row_index: Mutex::default(),
            core: Mutex::new(Core::new(Uuid::new_v4())),
            events,
            driver: Mutex::default(),
            forwarded: ForwardedSessions::default(),
            queued_requests,
            commands: Arc::new(Semaphore::new(MAX_LEGACY_REQUESTS)),
            conversion_reply: watch::Sender::default(),
            stop: CancellationToken::new(),
        });
        clustered.update_row(identity.cluster_id);
        let weak = Arc::downgrade(&clustered);
        let refresh = move || {
            if let Some(clustered) = weak.upgrade() {
                clustered.update_row(clustered.cluster());
            }
        };
        let service = &clustered.service;
        service.refresh_by(&clustered.name, Arc::new(refresh));
        members.add(&clustered.name, clustered.clone());
        let hands_over = settings.announcement.has_feature(HAND_OVER);
        let with_role = settings.announcement.has_feature(HAND_OVER_WITH_ROLE);
        let node = Node::start(file, fs, clustered.clone(), settings, connections).await;
        let node = node.inspect_err(|_| members.remove(&clustered.name))?;
        let node = clustered.node.get_or_init(|| Arc::new(node));
        let stop = clustered.stop.clone();
        if hands_over {
            let (leadership, interruptions) =
                (clustered.leadership(), clustered.interruptions.clone());
            HandOver::start(
                service,
                node,
                with_role,
                leadership,
                interruptions,
                stop.clone(),
            );
        }
        let driver = driver::run(Arc::downgrade(&clustered), to_handle, stop);
        *clustered.driver.lock() = Some(tokio::spawn(driver));
        tokio::spawn(server_row::keep_up_to_date(clustered.clone()));
        tokio::spawn(interruptions::watch(clustered.clone()));
        tokio::spawn(serve_followers::execute_all(clustered.clone(), to_execute));
        Ok(clustered)
    }

    /// Returns the member, or `None` while it starts.
    pub fn node(&self) -> Option<&Arc<Node>> {
        self.node.get()
    }

    /// Returns the database, or `None` as long as it has no data.
    pub fn database(&self) -> Option<&Arc<Database>> {
        self.database.get()
    }

    /// Returns a receiver that watches the member's leadership. It closes only when the member is dropped, which can be
    /// long after it has stopped.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    /// Transfers the leadership and stops the member. Clients can still read the database.
    pub async fn stop(&self) {
        if let Some(node) = self.node.get() {
            node.stop().await;
        }
        self.cancel_tasks();
        self.service.set_leaderless(&self.name, false);
        let driver = self.driver.lock().take();
        if let Some(driver) = driver
            && let Err(error) = driver.await
        {
            tracing::error!(db = &*self.name, "{}: task failed: {error}", self.name);
        }
    }

    /// Stops serving the database after this server has left the cluster, so that clients go to another member. The
    /// member still reports its status.
    pub fn withdraw(&self) {
        if self.cancel_tasks() {
            self.service.withdraw(&self.name);
            self.service.set_leaderless(&self.name, false);
        }
    }

    /// Tells the tasks to end, and returns false if they were told before. It waits for an update of `_Server` that is in
    /// progress, which could otherwise add the database's row again after its removal.
    fn cancel_tasks(&self) -> bool {
        let _updating = self.row_index.lock();
        let was_running = !self.stop.is_cancelled();
        self.stop.cancel();
        was_running
    }

    fn cluster(&self) -> Option<Uuid> {
        self.node.get().and_then(|node| node.cluster_id())
    }

    /// Returns whether another member supports extension messages. An `ovsdb-server` does not.
    fn has_extensions(&self, server: Uuid) -> bool {
        self.has_feature(server, EXTENSION_MESSAGES)
    }

    fn has_feature(&self, server: Uuid, feature: &str) -> bool {
        let node = self.node.get();
        let announcement = node.and_then(|node| node.announcement(server));
        announcement.is_some_and(|it| it.has_feature(feature))
    }
}
