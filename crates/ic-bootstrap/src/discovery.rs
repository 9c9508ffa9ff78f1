//! Runs [`Bootstrap`] on real connections.
//!
//! A server without a cluster can send only one message that every member accepts, including members that run
//! `ovsdb-server`: a request to be added. The node sends this request to all nodes repeatedly, with its report in the
//! request's comment.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::io;
use std::time::{Duration, Instant};

use ovsdb_net::address::{Host, Transport};
use ovsdb_raft::entry::{ServerId, Servers};
use ovsdb_raft::node::{JoinConnections, unlisted_host};
use ovsdb_raft::status::JoinObstacle;
use ovsdb_raft::wire::message::AddServerRequest;
use ovsdb_raft::wire::transport::{
    self, ConnectionId, ListenAddress, LocalMember, PeerConnections,
};
use ovsdb_raft::wire::{Announcement, Body, ClusterId};
use tokio::sync::{mpsc, watch};

use crate::LocalFileState;
use crate::claim::{StandaloneData, StandaloneServer};
use crate::decision::{BootstrapEvent, Decision};
use crate::nodes::{ClusterNodes, MemberAddresses};
use crate::obstacles::{Obstacles, unlisted_text};
use crate::peer_links::PeerLinks;
use crate::referrals::Referrals;
use crate::state_machine::Bootstrap;

/// Time between two requests on a connection, as in `ovsdb-server`.
const REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// Capacity of the event queue. When full, reading from peers stops.
const MAX_EVENTS: usize = 256;

/// The settings of a [`Discovery`].
#[derive(Debug, Clone)]
pub struct DiscoveryConfig {
    /// The database's name in log lines.
    pub db: String,
    /// The nodes of the cluster.
    pub nodes: ClusterNodes,
    /// The host in this server's address. A file that has yet to join may spell it differently from `nodes`.
    pub host: Host,
    /// The addresses of their members.
    pub addresses: MemberAddresses,
    /// The id that this server asks to be added by.
    pub server: ServerId,
    /// The state of the local file.
    pub file: LocalFileState,
    /// What the node's standalone files contain.
    pub data: StandaloneData,
    /// Further nodes to ask, from the local file.
    pub remotes: Vec<Host>,
    /// The protocol extensions of this server. Reports are added to it.
    pub announcement: Announcement,
    /// Limits, times and keys of the connections.
    pub transport: transport::TransportConfig,
}

/// An event of a [`Discovery`].
#[derive(Debug)]
pub enum DiscoveryStep {
    /// The decision changed. [`Decision::CreateCluster`] is final.
    Decided(Decision),
    /// The leader of the cluster to join sent its first message, so it is adding this server. This step follows a
    /// decision to join.
    Added {
        /// The cluster.
        cluster: ClusterId,
        /// The message, which the member has to handle: `ovsdb-server` sends it only once.
        event: transport::ConnectionEvent,
    },
}

/// The result of a [`Discovery`].
#[derive(Debug)]
pub enum DiscoveryResult {
    /// There is no cluster, and this node creates it.
    CreateCluster,
    /// A leader is adding this server. A member has to be started on these connections, under the id of the discovery.
    Join(JoinConnections),
}

/// A node that searches for its cluster. When dropped, it closes its connections.
#[derive(Debug)]
pub struct Discovery {
    config: DiscoveryConfig,
    address: String,
    bootstrap: Bootstrap,
    links: PeerLinks,
    /// The other nodes of the settings and of the local file.
    others: Vec<Host>,
    referrals: Referrals,
    /// The nodes that are dialled.
    dialled: Vec<Host>,
    transports: watch::Sender<BTreeMap<Host, Transport>>,
    serving: watch::Receiver<BTreeMap<Host, StandaloneServer>>,
    obstacles: watch::Sender<Obstacles>,
    peers: PeerConnections,
    events: mpsc::Receiver<transport::ConnectionEvent>,
    next_request: Instant,
    /// At most two steps, which one event can cause.
    steps: VecDeque<DiscoveryStep>,
}

impl Discovery {
    /// Listens at the node's address for members, and connects to all other nodes. Must be called in a tokio runtime.
    ///
    /// # Errors
    /// If listening fails.
    pub fn start(config: DiscoveryConfig) -> io::Result<Discovery> {
        let DiscoveryConfig {
            nodes, addresses, ..
        } = &config;
        let now = Instant::now();
        let remotes: Vec<Host> = config.remotes.iter().map(|it| nodes.listed(it)).collect();
        let bootstrap = Bootstrap::new(nodes, config.file, config.data, &remotes, now);
        let address = addresses.of(&config.host);
        let (sender, events) = mpsc::channel(MAX_EVENTS);
        let local = LocalMember {
            db: config.db.clone(),
            server: config.server,
            cluster: None,
            address: address.clone(),
            announcement: bootstrap.report().announce(config.announcement.clone()),
        };
        let listen = ListenAddress::new(&config.host, addresses.port);
        let transport = config.transport.clone();
        let peers = PeerConnections::start(local, &[listen], &Servers::new(), sender, transport)?;
        let mut others = nodes.others();
        others.extend(remotes);
        let decision = bootstrap.decision().clone();
        log(&config.db, &decision);
        let links = PeerLinks::new(nodes.clone());
        let mut discovery = Discovery {
            config,
            address,
            bootstrap,
            links,
            others,
            referrals: Referrals::default(),
            dialled: Vec::new(),
            transports: watch::Sender::default(),
            serving: watch::Sender::default().subscribe(),
            obstacles: watch::Sender::default(),
            peers,
            events,
            next_request: now + REQUEST_INTERVAL,
            steps: VecDeque::from([DiscoveryStep::Decided(decision)]),
        };
        discovery.dial();
        Ok(discovery)
    }

    /// Returns the table in which the caller enters the transports of other nodes' members. A node without an entry is
    /// dialled with the transport of this one.
    pub fn transports(&self) -> watch::Sender<BTreeMap<Host, Transport>> {
        self.transports.clone()
    }

    /// Returns a sender through which the caller reports which other nodes run a standalone server.
    pub fn serving_nodes(&mut self) -> watch::Sender<BTreeMap<Host, StandaloneServer>> {
        let sender = watch::Sender::default();
        self.serving = sender.subscribe();
        sender
    }

    fn dial(&mut self) {
        let (own, transports) = (self.config.addresses, self.transports.borrow());
        // A node with an outdated setting must not add a plain Raft port to a cluster that has none.
        let has_plain_member = transports.values().any(|it| *it == Transport::Tcp);
        let known = self.others.iter().map(|node| {
            let learned = transports.get(node).filter(|_| has_plain_member);
            let transport = learned.copied().unwrap_or(own.transport);
            MemberAddresses { transport, ..own }.of(node)
        });
        // These keep the transport that a member has named. That member was reached by the rule above, so its reply
        // came over TLS unless the cluster has a plain Raft port already.
        let referred = self.referrals.besides(&self.others);
        self.dialled = self.others.iter().chain(referred.keys()).cloned().collect();
        let addresses: Vec<String> = known.chain(referred.into_values()).collect();
        self.peers.set_members(&Servers::new(), &addresses);
        self.obstacles.send_modify(|it| {
            it.0.retain(|node, why| *why == JoinObstacle::Unlisted || self.dialled.contains(node));
        });
    }

    /// Returns the id that this server asks to be added by.
    pub fn server(&self) -> ServerId {
        self.config.server
    }

    /// Returns what keeps this node from the others, now and later.
    pub fn obstacles(&self) -> watch::Receiver<Obstacles> {
        self.obstacles.subscribe()
    }

    /// Returns the current decision.
    pub fn decision(&self) -> &Decision {
        self.bootstrap.decision()
    }

    /// Waits until there is a cluster to join, or this node has to create it. `report` gets each decision before that.
    pub async fn run(self, report: impl Fn(&Decision)) -> DiscoveryResult {
        let Ok(result) = self
            .run_until(report, std::future::pending::<Infallible>())
            .await;
        result
    }

    /// Does the same as [`Discovery::run`], unless `cancel` completes first.
    ///
    /// # Errors
    /// Returns the output of `cancel`. The node's address for members is free then.
    pub async fn run_until<T>(
        mut self,
        report: impl Fn(&Decision),
        cancel: impl Future<Output = T>,
    ) -> Result<DiscoveryResult, T> {
        let mut cancel = std::pin::pin!(cancel);
        loop {
            let step = tokio::select! {
                biased;
                output = &mut cancel => {
                    self.peers.stop().await;
                    return Err(output);
                }
                step = self.next() => step,
            };
            match step {
                DiscoveryStep::Decided(Decision::CreateCluster) => {
                    // The new member will listen at the same address.
                    self.peers.stop().await;
                    return Ok(DiscoveryResult::CreateCluster);
                }
                DiscoveryStep::Decided(decision) => report(&decision),
                DiscoveryStep::Added { cluster, event } => {
                    let db = &*self.config.db;
                    tracing::info!(db, "cluster {cluster}: the leader is adding this server");
                    return Ok(DiscoveryResult::Join(JoinConnections {
                        peers: self.peers,
                        events: self.events,
                        first: vec![event],
                    }));
                }
            }
        }
    }

    /// Waits for the next step. Cancel-safe: no step is lost.
    pub async fn next(&mut self) -> DiscoveryStep {
        loop {
            if let Some(step) = self.steps.pop_front() {
                return step;
            }
            let tick = self.bootstrap.next_tick(Instant::now());
            let wake = tick.map_or(self.next_request, |tick| tick.min(self.next_request));
            tokio::select! {
                Ok(()) = self.serving.changed() => {
                    let nodes = self.serving.borrow_and_update().clone();
                    self.update(BootstrapEvent::Serving(nodes));
                }
                event = self.events.recv() => {
                    if let Some(event) = event {
                        self.handle(event);
                    }
                }
                () = tokio::time::sleep_until(wake.into()) => {
                    if self.next_request <= Instant::now() {
                        self.dial();
                        self.send_requests();
                    }
                    self.update(BootstrapEvent::Tick);
                }
            }
        }
    }

    fn handle(&mut self, event: transport::ConnectionEvent) {
        if let transport::ConnectionEvent::Connected { link, .. } = &event {
            self.send_request(*link);
        }
        let raw = &event;
        if let Some(event) = self.links.translate(raw) {
            let record = |obstacles: &mut Obstacles| obstacles.record(raw, &event, &self.dialled);
            self.obstacles.send_modify(record);
            if let BootstrapEvent::ClosesConnections(node) = &event {
                tracing::warn!(
                    db = &*self.config.db,
                    "cluster: {node} closes each connection at once; if its guard is enforcing, run `ovn-ic-db cluster add {}` on a member",
                    self.config.host
                );
            }
            self.update(event);
        }
        let Decision::Join {
            cluster: wanted, ..
        } = self.bootstrap.decision()
        else {
            return;
        };
        let transport::ConnectionEvent::Received { link, message, .. } = &event else {
            return;
        };
        let Some(cluster) = wanted.filter(|it| message.head.cluster == Some(*it)) else {
            return;
        };
        if let Body::AddServerReply(reply) = &message.body {
            if let Some(host) = message.head.comment.as_deref().and_then(unlisted_host) {
                self.note_unlisted(host);
            }
            // Any program can connect to this node, so only the nodes that it has dialled may send it elsewhere.
            if let Some(member) = self.links.dialled_node(*link)
                && self
                    .referrals
                    .record(member, &reply.remote_addresses, &self.config.nodes)
            {
                self.dial();
            }
        } else if is_from_leader(&message.body) {
            self.steps
                .push_back(DiscoveryStep::Added { cluster, event });
        }
    }

    /// Records that the leader refuses this node, and logs it once. The node keeps asking, so that it joins as soon as
    /// it is allowed to.
    fn note_unlisted(&self, host: Host) {
        if self.obstacles.borrow().0.get(&host) != Some(&JoinObstacle::Unlisted) {
            tracing::warn!(db = &*self.config.db, "cluster: {}", unlisted_text(&host));
            self.obstacles.send_modify(|it| it.set_unlisted(Some(host)));
        }
    }

    fn update(&mut self, event: BootstrapEvent) {
        let update = self.bootstrap.handle(event, Instant::now());
        if let Some(decision) = update.decision {
            log(&self.config.db, &decision);
            // The refusal may be that of a leader that is gone. One that still holds is repeated within a second.
            self.obstacles.send_modify(|it| it.set_unlisted(None));
            self.steps.push_back(DiscoveryStep::Decided(decision));
        }
        if let Some(report) = update.report {
            let announcement = report.announce(self.config.announcement.clone());
            self.peers.set_announcement(announcement);
            self.send_requests();
        }
    }

    fn send_requests(&mut self) {
        self.next_request = Instant::now() + REQUEST_INTERVAL;
        for link in self.peers.links() {
            self.send_request(link.link);
        }
    }

    /// Sends a request on one connection. If the request is lost, [`Discovery::send_requests`] repeats it after the
    /// interval.
    fn send_request(&self, link: ConnectionId) {
        let request = Body::AddServerRequest(AddServerRequest {
            address: self.address.clone(),
        });
        let _ = self.peers.send_on(link, &request, None);
    }
}

/// Returns whether this is the first message of a leader to a server that it adds.
fn is_from_leader(body: &Body) -> bool {
    matches!(
        body,
        Body::AppendRequest(_) | Body::InstallSnapshotRequest(_)
    )
}

fn log(db: &str, decision: &Decision) {
    tracing::info!(db, "cluster: {decision}");
}
