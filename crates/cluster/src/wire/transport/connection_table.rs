//! State shared by all connections of one database.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ovsdb_counters::Counter;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::budget::MemoryBudget;
use super::config::TransportConfig;
use super::event::{ConnectionEvent, ConnectionId};
use super::identity::{LocalMember, PeerRejection, check_sender};
use super::send_queue::{OverflowPolicy, QueueLimits, SendQueue};
use crate::entry::{ServerId, Servers};
use crate::wire::message::{HelloRequest, frame};
use crate::wire::{Address, Announcement, Body, Head, Message};
use ovsdb_runtime::LogRateLimiter;

/// Maximum number of incoming connections from one server. When there are more, the oldest one is closed.
const MAX_INCOMING_PER_SERVER: usize = 3;
/// Interval after which another line about a member of another cluster can be logged.
const FOREIGN_LOG_INTERVAL: Duration = Duration::from_secs(300);

/// State shared by the tasks of all connections.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) config: TransportConfig,
    pub(super) events: mpsc::Sender<ConnectionEvent>,
    pub(super) state: Mutex<State>,
    pub(super) queue_limits: Arc<QueueLimits>,
    /// Memory for messages from members, and for messages on connections that this server opened.
    pub(super) member_memory: MemoryBudget,
    pub(super) nonmember_memory: MemoryBudget,
    log_limiter: LogRateLimiter,
    /// Limiter for opened and closed connections. It is separate so that frequent reconnects do not suppress lines
    /// about invalid peers.
    connection_log_limiter: LogRateLimiter,
    /// Limiter for members of other clusters, which may try to connect indefinitely.
    foreign_log_limiter: LogRateLimiter,
    /// Number of failed TLS handshakes in both directions.
    pub(super) failed_handshakes: Counter,
    /// Inactivity probe interval in milliseconds, or 0 to use the configured one.
    probe_interval: AtomicU64,
    /// Whether sending and reading are halted, for tests.
    pub(super) halted: watch::Sender<bool>,
    pub(super) stop: CancellationToken,
    pub(super) tasks: TaskTracker,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) local: LocalMember,
    pub(super) members: Servers,
    pub(super) targets: BTreeMap<Address, Arc<DialTarget>>,
    /// Addresses that never become targets.
    pub(super) avoided: BTreeSet<Address>,
    connections: BTreeMap<ConnectionId, PeerConnection>,
    last_id: u64,
    /// Last announcement of each ovn-ic-db member, used while it is disconnected.
    last_announcements: BTreeMap<ServerId, Announcement>,
}

/// Address that this server keeps a connection to.
#[derive(Debug)]
pub(super) struct DialTarget {
    pub(super) address: Address,
    /// ID of the server that has this address, or `None` if it is unknown.
    pub(super) server: Mutex<Option<ServerId>>,
    /// Wakes the task of this target before its retry delay ends, because the peer has connected and so is reachable.
    pub(super) retry_now: Notify,
    pub(super) stop: CancellationToken,
}

impl DialTarget {
    pub(super) fn server(&self) -> Option<ServerId> {
        *self.server.lock()
    }
}

/// Open connection.
#[derive(Debug)]
pub(super) struct PeerConnection {
    /// ID of the peer, or `None` if it is unknown.
    pub(super) server: Option<ServerId>,
    pub(super) address: String,
    /// Whether this server opened the connection.
    pub(super) dialled: bool,
    pub(super) queue: Arc<SendQueue>,
    pub(super) stop: CancellationToken,
    announcement: Option<Announcement>,
    hello_sent: bool,
}

/// Information about the sender of a message.
pub(super) struct SenderInfo {
    pub(super) is_member: bool,
    /// Source address of an incoming connection if this is its first message, otherwise `None`.
    pub(super) first_message_from: Option<String>,
}

impl Shared {
    pub(super) fn new(
        local: LocalMember,
        config: TransportConfig,
        events: mpsc::Sender<ConnectionEvent>,
    ) -> Self {
        Shared {
            state: Mutex::new(State {
                local,
                members: Servers::new(),
                targets: BTreeMap::new(),
                avoided: config.avoided.clone(),
                connections: BTreeMap::new(),
                last_id: 0,
                last_announcements: BTreeMap::new(),
            }),
            queue_limits: Arc::new(QueueLimits::new(&config)),
            member_memory: MemoryBudget::new(config.max_message),
            nonmember_memory: MemoryBudget::new(config.max_nonmember_bytes),
            log_limiter: LogRateLimiter::new(),
            connection_log_limiter: LogRateLimiter::new(),
            foreign_log_limiter: LogRateLimiter::with(2, FOREIGN_LOG_INTERVAL),
            failed_handshakes: Counter::new(),
            probe_interval: AtomicU64::new(0),
            halted: watch::Sender::new(false),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            config,
            events,
        }
    }

    pub(super) fn is_halted(&self) -> bool {
        *self.halted.borrow()
    }

    pub(super) async fn wait_while_halted(&self) {
        if self.is_halted() {
            // This cannot fail, as `self` owns the sender.
            let _ = self.halted.subscribe().wait_for(|halted| !halted).await;
        }
    }

    pub(super) fn probe_interval(&self) -> Duration {
        match self.probe_interval.load(Ordering::Relaxed) {
            0 => self.config.probe_interval,
            milliseconds => Duration::from_millis(milliseconds),
        }
    }

    pub(super) fn set_probe_interval(&self, interval: Duration) {
        let milliseconds = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
        self.probe_interval
            .store(milliseconds.max(1), Ordering::Relaxed);
    }

    /// Returns the name of the database in log lines.
    pub(super) fn db(&self) -> String {
        self.state.lock().local.db.clone()
    }

    /// Returns the address of a peer, or an empty string if the connection is closed.
    pub(super) fn address_of(&self, id: ConnectionId) -> String {
        let state = self.state.lock();
        let connection = state.connections.get(&id);
        connection.map_or_else(String::new, |connection| connection.address.clone())
    }

    /// Returns whether the rate limit permits another log line that a non-member can cause.
    pub(super) fn may_log(&self) -> bool {
        self.may_log_by(&self.log_limiter)
    }

    /// Returns whether the rate limit permits another log line about an opened or closed connection.
    pub(super) fn may_log_connections(&self) -> bool {
        self.may_log_by(&self.connection_log_limiter)
    }

    /// Returns whether the rate limit permits another log line about a member of another cluster.
    pub(super) fn may_log_foreign(&self) -> bool {
        self.may_log_by(&self.foreign_log_limiter)
    }

    fn may_log_by(&self, limiter: &LogRateLimiter) -> bool {
        match limiter.allow() {
            None => false,
            Some(0) => true,
            Some(suppressed) => {
                tracing::info!(db = self.db(), "{suppressed} similar messages suppressed");
                true
            }
        }
    }

    /// Sends an event. Returns false if its receiver was dropped or the transport is stopping.
    pub(super) async fn send_event(&self, event: ConnectionEvent) -> bool {
        tokio::select! {
            biased;
            sent = self.events.send(event) => sent.is_ok(),
            () = self.stop.cancelled() => false,
        }
    }

    /// Adds a connection. Without a `target` it is an incoming one. On an outgoing one this queues the hello_request.
    pub(super) fn add_connection(
        &self,
        target: Option<&DialTarget>,
        address: String,
        stop: &CancellationToken,
    ) -> (ConnectionId, Arc<SendQueue>, CancellationToken) {
        let queue = Arc::new(SendQueue::new(self.queue_limits.clone()));
        let stop = stop.child_token();
        let mut state = self.state.lock();
        state.last_id += 1;
        let id = ConnectionId(state.last_id);
        let connection = PeerConnection {
            server: target.and_then(DialTarget::server),
            address,
            dialled: target.is_some(),
            queue: queue.clone(),
            stop: stop.clone(),
            announcement: None,
            hello_sent: false,
        };
        let State {
            local, connections, ..
        } = &mut *state;
        let connection = connections.entry(id).or_insert(connection);
        if connection.dialled {
            connection.send_hello(local);
        }
        (id, queue, stop)
    }

    /// Removes a connection. Returns the ID of its peer, or `None` if it is unknown, and the number of other
    /// connections with that server.
    pub(super) fn remove_connection(&self, id: ConnectionId) -> (Option<ServerId>, usize) {
        let mut state = self.state.lock();
        let server = state
            .connections
            .remove(&id)
            .and_then(|connection| connection.server);
        let remaining = server.map_or(0, |server| state.connections_with(server).count());
        (server, remaining)
    }

    /// Returns whether another incoming connection can be accepted. At the limit, this closes the oldest one from a
    /// non-member.
    pub(super) fn make_room_for_incoming(&self) -> bool {
        let max = self.config.max_accepted;
        let state = self.state.lock();
        let incoming = || {
            let connections = state.connections.values();
            connections.filter(|connection| !connection.dialled)
        };
        let is_open = |connection: &&PeerConnection| !connection.stop.is_cancelled();
        if incoming().filter(is_open).count() < max {
            return true;
        }
        let is_member = |connection: &PeerConnection| {
            connection
                .server
                .is_some_and(|id| state.members.contains_key(&id))
        };
        let oldest = incoming()
            .filter(is_open)
            .find(|connection| !is_member(connection));
        let Some(oldest) = oldest else { return false };
        oldest.stop.cancel();
        // Closing a connection takes some time. Until then it still occupies resources.
        incoming().count() < 2 * max
    }

    /// Checks the sender of a message and stores what the message reveals about the peer.
    pub(super) fn accept_message(
        &self,
        id: ConnectionId,
        message: &Message,
    ) -> Result<SenderInfo, Box<PeerRejection>> {
        let mut state = self.state.lock();
        let State {
            local,
            members,
            connections,
            targets,
            last_announcements,
            ..
        } = &mut *state;
        let server = message.head.from;
        let is_member = members.contains_key(&server);
        let mut sender = SenderInfo {
            is_member,
            first_message_from: None,
        };
        let Some(connection) = connections.get_mut(&id) else {
            return Ok(sender);
        };
        check_sender(local, members, connection.server, message)?;
        if matches!(
            message.body,
            Body::HelloRequest(_) | Body::AddServerRequest(_)
        ) {
            let comment = message.head.comment.as_deref();
            connection.announcement = comment.and_then(Announcement::parse);
            match &connection.announcement {
                Some(announcement) if is_member => {
                    last_announcements.insert(server, announcement.clone());
                }
                _ => {
                    last_announcements.remove(&server);
                }
            }
        }
        if connection.server.replace(server).is_some() || connection.dialled {
            return Ok(sender);
        }
        connection.send_hello(local);
        sender.first_message_from = Some(connection.address.clone());
        for target in targets.values().filter(|t| t.server() == Some(server)) {
            target.retry_now.notify_one();
        }
        let incoming: Vec<_> = connections
            .values()
            .filter(|connection| connection.server == Some(server) && !connection.dialled)
            .collect();
        if incoming.len() > MAX_INCOMING_PER_SERVER {
            incoming[0].stop.cancel();
        }
        Ok(sender)
    }
}

impl State {
    fn connections_with(
        &self,
        server: ServerId,
    ) -> impl Iterator<Item = (&ConnectionId, &PeerConnection)> {
        self.connections.iter().filter(move |(_, connection)| {
            connection.server == Some(server) && !connection.stop.is_cancelled()
        })
    }

    /// Returns the connection for sending to a server, or `None` if it is not connected.
    ///
    /// This is the newest one that this server opened, or else the newest one that the peer opened. For a snapshot it
    /// is the other way around, so that the snapshot does not delay other messages.
    pub(super) fn connection_for(
        &self,
        server: ServerId,
        policy: OverflowPolicy,
    ) -> Option<(ConnectionId, &PeerConnection)> {
        let prefers_dialled = policy != OverflowPolicy::Snapshot;
        self.connections_with(server)
            .max_by_key(|(id, connection)| (connection.dialled == prefers_dialled, **id))
            .map(|(id, connection)| (*id, connection))
    }

    pub(super) fn is_member(&self, server: ServerId) -> bool {
        self.members.contains_key(&server)
    }

    pub(super) fn connection(&self, id: ConnectionId) -> Option<&PeerConnection> {
        self.connections.get(&id)
    }

    pub(super) fn connections(&self) -> impl Iterator<Item = (ConnectionId, &PeerConnection)> {
        let connections = self.connections.iter();
        connections.map(|(id, connection)| (*id, connection))
    }

    /// Sets the ID of the server that has the address of `target`, or `None` if it is unknown.
    ///
    /// An open connection is closed only if its peer is known to be another server, because a joining server must not
    /// lose its connection at this point.
    pub(super) fn set_expected_server(&mut self, target: &DialTarget, server: Option<ServerId>) {
        let before = std::mem::replace(&mut *target.server.lock(), server);
        if before == server {
            return;
        }
        let address = target.address.to_string();
        let connections = self.connections.values_mut();
        for connection in connections.filter(|c| c.dialled && c.address == address) {
            match (connection.server, server) {
                (None, _) => connection.server = server,
                (Some(actual), Some(expected)) if actual != expected => connection.stop.cancel(),
                _ => {}
            }
        }
    }

    /// Returns the announcement of a connected server, or `None` if it is an `ovsdb-server` or disconnected.
    pub(super) fn announcement(&self, server: ServerId) -> Option<&Announcement> {
        let mut connections = self.connections_with(server);
        connections.find_map(|(_, connection)| connection.announcement.as_ref())
    }

    /// Returns the last announcement of a member, even if it is disconnected, or `None` if it is an `ovsdb-server`.
    pub(super) fn last_announcement(&self, server: ServerId) -> Option<&Announcement> {
        let current = self.announcement(server);
        current.or_else(|| self.last_announcements.get(&server))
    }

    /// Updates the list of members. The last announcements of other servers are dropped, as their number is unlimited.
    pub(super) fn update_members(&mut self, members: &Servers) {
        self.members.clone_from(members);
        self.last_announcements
            .retain(|server, _| members.contains_key(server));
        for connection in self.connections.values() {
            if let (Some(server), Some(announcement)) =
                (connection.server, &connection.announcement)
                && members.contains_key(&server)
            {
                self.last_announcements.insert(server, announcement.clone());
            }
        }
    }

    /// Repeats the hello_request to ovn-ic-db servers that are not members, as its announcement can determine which
    /// cluster they join.
    pub(super) fn resend_hello_to_nonmembers(&mut self) {
        let State {
            local,
            connections,
            members,
            ..
        } = self;
        let nonmembers = connections.values_mut().filter(|connection| {
            let is_member = connection
                .server
                .is_some_and(|id| members.contains_key(&id));
            connection.hello_sent && connection.has_extensions() && !is_member
        });
        for connection in nonmembers {
            connection.hello_sent = false;
            connection.send_hello(local);
        }
    }

    /// Sends the hello_request on connections where it was impossible before, because the cluster was unknown.
    pub(super) fn send_missing_hellos(&mut self) {
        let State {
            local, connections, ..
        } = self;
        for connection in connections.values_mut() {
            if connection.dialled || connection.server.is_some() {
                connection.send_hello(local);
            }
        }
    }
}

impl PeerConnection {
    /// Sends the hello_request, unless it was sent already. While the cluster is unknown none is sent, because
    /// `ovsdb-server` would reject it.
    fn send_hello(&mut self, local: &LocalMember) {
        if self.hello_sent || local.cluster.is_none() {
            return;
        }
        let head = Head {
            cluster: local.cluster,
            from: local.server,
            to: self.server,
            comment: Some(local.announcement.to_string()),
        };
        let hello = Body::HelloRequest(HelloRequest {
            address: local.address.clone(),
        });
        self.hello_sent = self.queue.push(OverflowPolicy::Other, frame(&head, &hello));
    }

    /// Returns whether the peer sent an announcement on this connection, so that it supports extension messages.
    pub(super) fn has_extensions(&self) -> bool {
        self.announcement.is_some()
    }
}
