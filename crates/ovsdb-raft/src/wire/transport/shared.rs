//! State shared by all connections of one database.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ovsdb_util::LogRateLimiter;
use ovsdb_util::counters::Counter;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::budget::MemoryBudget;
use super::config::TransportConfig;
use super::connection_table::{ConnectionTable, DialTarget, PeerConnection};
use super::event::{ConnectionEvent, ConnectionId};
use super::hand_over::HandOverState;
use super::identity::{LocalMember, PeerRejection, check_sender, own_address};
use super::progress::SharedProgress;
use super::send_queue::{QueueLimits, SendQueue};
use crate::entry::{ServerId, Servers};
use crate::wire::{Announcement, Message};

/// Maximum number of incoming connections from one server. When there are more, the oldest one is closed.
const MAX_INCOMING_PER_SERVER: usize = 3;
/// Interval after which another line about a member of another cluster can be logged.
const FOREIGN_LOG_INTERVAL: Duration = Duration::from_secs(300);

/// State shared by the tasks of all connections.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) config: TransportConfig,
    pub(super) events: mpsc::Sender<ConnectionEvent>,
    pub(super) state: Mutex<ConnectionTable>,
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
    pub(super) hand_over: HandOverState,
    pub(super) stop: CancellationToken,
    pub(super) tasks: TaskTracker,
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
            state: Mutex::new(ConnectionTable {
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
            hand_over: HandOverState::new(&config),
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

    /// Returns the record of a connection's progress.
    pub(super) fn progress_of(&self, id: ConnectionId) -> SharedProgress {
        let state = self.state.lock();
        let connection = state.connections.get(&id);
        connection.map_or_else(SharedProgress::default, |it| it.progress.clone())
    }

    /// Returns whether the rate limit allows another log message of the kind that a non-member can trigger.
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
            peer_address: None,
            dialled: target.is_some(),
            queue: queue.clone(),
            progress: SharedProgress::default(),
            stop: stop.clone(),
            announcement: None,
            is_confirmed: false,
            hello_sent: false,
        };
        let ConnectionTable {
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
        let ConnectionTable {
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
        connection.is_confirmed = true;
        if let Some(address) = own_address(&message.body) {
            connection.peer_address = Some(address.clone());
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
