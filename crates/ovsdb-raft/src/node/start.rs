//! Starts a member: configures it, opens its connections and opens its log.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb_file::{FileSystem, Options};
use ovsdb_util::LogRateLimiter;
use ovsdb_util::blocking::spawn_blocking_work;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use super::compaction::CompactionState;
use super::core::MemberCore;
use super::node_status::Diagnostics;
use super::replica_inbox::ReplicaInbox;
use super::rpc::RpcClient;
use super::{Counters, Events, Node, OpenedStore, RunningMember, event_loop, jitter, members};
use crate::database_snapshot::DatabaseSnapshot;
use crate::entry::Servers;
use crate::file::{ClusterFile, Identity, LogStart};
use crate::replica::Replica;
use crate::wire::Announcement;
use crate::wire::transport::{self, ConnectionEvent, ListenAddress, LocalMember, PeerConnections};

/// Capacity of the event queue. When it is full, reading from peers stops.
const MAX_QUEUED_EVENTS: usize = 1024;
/// Maximum number of peers' requests in progress. Further requests are dropped, and the peers repeat them.
const MAX_PEER_REQUESTS: usize = 64;

#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// Name of the database in log lines (field `db`).
    pub db: String,
    /// Addresses at which the member accepts connections from other members.
    pub listen: Vec<ListenAddress>,
    /// Limits and timeouts of the connections.
    pub wire: transport::TransportConfig,
    /// Limits of the log's queue.
    pub log: Options,
    /// Announcement for other ovn-ic-db members.
    pub announcement: Announcement,
}

/// Reason for which a member cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The member cannot listen at its addresses.
    #[error("cannot listen for other members: {0}")]
    Listen(std::io::Error),
    /// The file cannot be used.
    #[error(transparent)]
    Log(#[from] ovsdb_file::LogError),
    /// The task that opens the file did not finish.
    #[error("cannot open the Raft log: {0}")]
    Interrupted(#[from] tokio::task::JoinError),
    /// The file contains invalid data.
    #[error("{file}: {error}")]
    Contents {
        file: PathBuf,
        /// What is wrong with the data.
        error: ovsdb::Error,
    },
}

/// Connections that a server has opened before it joins a cluster, with their events.
#[derive(Debug)]
pub struct JoinConnections {
    /// Connections with other servers.
    pub peers: PeerConnections,
    /// Queue of their events.
    pub events: mpsc::Receiver<ConnectionEvent>,
    /// Events that were removed from the queue already.
    pub first: Vec<ConnectionEvent>,
}

impl NodeConfig {
    /// Starts to listen, and to connect to the other members.
    fn connect(
        &self,
        identity: &Identity,
        members: &Servers,
    ) -> Result<JoinConnections, StartError> {
        let (sender, events) = mpsc::channel(MAX_QUEUED_EVENTS);
        let local = LocalMember {
            db: self.db.clone(),
            server: identity.server_id,
            cluster: identity.cluster_id,
            address: identity.local_address.clone(),
            announcement: self.announcement.clone(),
        };
        let peers = PeerConnections::start(local, &self.listen, members, sender, self.wire.clone())
            .map_err(StartError::Listen)?;
        Ok(JoinConnections {
            peers,
            events,
            first: Vec::new(),
        })
    }
}

impl Node {
    /// Starts a member on its file. Must be called in a runtime. The file is read on a blocking thread, because a large
    /// file takes a long time to read. `connections` is `None` if the server has no connections yet.
    ///
    /// The future is boxed, so that openraft is compiled in this crate only, not again in each program that awaits it.
    pub fn start(
        file: ClusterFile,
        fs: Arc<dyn FileSystem>,
        replica: Arc<dyn Replica>,
        config: NodeConfig,
        connections: Option<JoinConnections>,
    ) -> Pin<Box<dyn Future<Output = Result<Node, StartError>> + Send>> {
        Box::pin(Node::start_unboxed(file, fs, replica, config, connections))
    }

    async fn start_unboxed(
        file: ClusterFile,
        fs: Arc<dyn FileSystem>,
        replica: Arc<dyn Replica>,
        config: NodeConfig,
        connections: Option<JoinConnections>,
    ) -> Result<Node, StartError> {
        let path = file.path().to_owned();
        let replayed = file.replayed();
        let identity = replayed.header.identity.clone();
        let last = replayed.entries.last().index;
        let (members, mut unknown) = match &replayed.header.origin {
            LogStart::Snapshot(snapshot) => {
                let newest = replayed.entries.servers_at(last);
                let members = newest.unwrap_or(&snapshot.meta.servers).clone();
                (members, Vec::new())
            }
            LogStart::Joining { remote_addresses } => (Servers::new(), remote_addresses.clone()),
        };
        let connections = match connections {
            Some(connections) => connections,
            None => config.connect(&identity, &members)?,
        };
        let JoinConnections {
            peers,
            events,
            first,
        } = connections;
        for link in peers.links().iter().filter(|link| link.dialled) {
            // The file may name a different transport from the one that reached this member, so use the working
            // address.
            for remote in &mut unknown {
                if members::lead_to_same_socket(remote, &link.address) {
                    remote.clone_from(&link.address);
                }
            }
            // The leader that is adding this server may be one that the file does not name.
            if members.is_empty() && !unknown.contains(&link.address) {
                unknown.push(link.address.clone());
            }
        }
        peers.set_members(&members, &unknown);
        let timer = Duration::from_millis(
            replayed
                .election_timer()
                .clamp(1, event_loop::MAX_ELECTION_TIMER_MS),
        );
        let counters = Arc::new(Counters::default());
        let stop = CancellationToken::new();
        let member = Arc::new(RunningMember {
            fs,
            path,
            wire: Arc::new(RpcClient::new(peers, identity.server_id, counters.clone())),
            core: Mutex::new(MemberCore::new(
                identity.server_id,
                timer,
                Instant::now(),
                jitter(),
            )),
            identity,
            inbox: ReplicaInbox::start(replica.clone(), stop.clone()),
            replica: Arc::downgrade(&replica),
            instance: RwLock::default(),
            transferring: tokio::sync::Mutex::default(),
            additional_addresses: Mutex::default(),
            report: Mutex::new(Diagnostics::new(unknown)),
            counters,
            compaction: CompactionState::new(),
            election_log_limit: LogRateLimiter::with(5, Duration::from_secs(60)),
            changing: tokio::sync::Mutex::default(),
            proposing: tokio::sync::RwLock::default(),
            adding: Mutex::default(),
            catching_up: Semaphore::new(members::CATCHING_UP),
            peer_requests: Arc::new(Semaphore::new(MAX_PEER_REQUESTS)),
            wake: Notify::new(),
            left: CancellationToken::new(),
            stop,
            config,
        });
        let opened = member.open(file).await?;
        let events = Events {
            first: first.into(),
            queue: events,
            inbox: member.inbox.clone(),
        };
        let event_loop = event_loop::run(member.clone(), opened, events);
        let stop = member.stop.clone();
        let task = async move {
            let _replica = replica;
            event_loop.await;
            assert!(
                stop.is_cancelled(),
                "the event loop runs until the member stops"
            );
        };
        let task = tokio::spawn(task.in_current_span());
        Ok(Node {
            member,
            task: Mutex::new(Some(task)),
        })
    }
}

impl RunningMember {
    /// Opens the log of a file, and installs its snapshot in the replica.
    pub(super) async fn open(&self, file: ClusterFile) -> Result<OpenedStore, StartError> {
        let (options, replica) = (self.config.log, self.replica.upgrade());
        let path = self.path.clone();
        let file = file.counted(self.counters.file.clone());
        let span = self.span();
        let opening = spawn_blocking_work(move || {
            let _span = span.entered();
            let (store, snapshot) = file.start(options)?;
            let mut file_snapshot = None;
            if let Some((snapshot, replica)) = snapshot.zip(replica) {
                let index = snapshot.meta.index;
                let snapshot = DatabaseSnapshot::read(snapshot.meta, snapshot.data)
                    .map_err(|error| StartError::Contents { file: path, error })?;
                replica.install(&snapshot);
                file_snapshot = replica.has_applied_after(index).then(|| Arc::new(snapshot));
            }
            let store = Arc::new(store);
            Ok(OpenedStore {
                store,
                file_snapshot,
            })
        });
        opening.await?
    }
}
