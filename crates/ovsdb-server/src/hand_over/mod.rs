//! A follower hands the sessions of OVSDB's client libraries over to the leader.
//!
//! These libraries leave a member that is not the leader. So the follower copies the session's bytes both ways, and the
//! leader serves it like any other: `_Server`, locks and reads are the leader's. The hand-over is transparent to the
//! rest of the server.
//!
//! `opening` recognizes such a session, `route` decides where it is served, `client` is what the leader learns of the
//! client, `introduction` is the message that tells it, `leader` starts the session there, and `followers` says when
//! the leader closes it. `session/handed_over.rs` carries this out at the follower. `moves` says when the leader sends a
//! client on to its next address.

mod client;
pub(crate) mod copy;
pub(crate) mod disconnect_notice;
mod failures;
mod followers;
mod introduction;
mod leader;
mod leader_only;
pub(crate) mod moves;
pub mod opening;
pub(crate) mod requests;
pub(crate) mod role_check;
mod route;

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ovsdb::Uuid;
use ovsdb_net::stream::Stream;
use ovsdb_raft::node::Node;
use ovsdb_raft::replica::Leadership;
use ovsdb_raft::wire::extension::{HAND_OVER, HAND_OVER_WITH_ROLE};
use ovsdb_util::LogRateLimiter;
use ovsdb_util::descriptors::ClientDescriptor;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

pub use self::client::VouchedClient;
use self::failures::Failures;
pub use self::introduction::Introduction;
pub(crate) use self::leader::FollowerLink;
use self::leader_only::LeaderOnlyClients;
pub use self::moves::MOVE_TIME;
use self::moves::Moves;
use self::route::{Failure, MAX_OPENING_TIME, Route, WaitClock, followed_leader, route};
use crate::abandonment::SharedInterruptions;
use crate::service::{LEADER_TIMEOUT, Service};

/// A member that takes part in the hand-over.
pub(crate) struct HandOver {
    node: Weak<Node>,
    /// Whether this member has announced [`HAND_OVER_WITH_ROLE`].
    sends_role_requests: bool,
    pub(crate) leader_only: Mutex<LeaderOnlyClients>,
    pub(crate) moves: Mutex<Moves>,
    leadership: watch::Receiver<Leadership>,
    pub(crate) interruptions: SharedInterruptions,
    /// Cancelled when the member stops.
    stop: CancellationToken,
    failures: Mutex<Failures>,
    failure_log_limit: LogRateLimiter,
}

/// A client's connection to the leader.
pub(crate) struct LeaderConnection {
    pub(crate) stream: Stream,
    pub(crate) leader: Uuid,
    /// The number of bytes of the client's input that the leader has received with the opening.
    pub(crate) sent_ahead: usize,
    _descriptor: ClientDescriptor,
}

impl HandOver {
    /// Hands sessions over while the member is a follower, and accepts them while it is the leader, until `stop` is
    /// cancelled.
    pub(crate) fn start(
        service: &Arc<Service>,
        node: &Arc<Node>,
        sends_role_requests: bool,
        leadership: watch::Receiver<Leadership>,
        interruptions: SharedInterruptions,
        stop: CancellationToken,
    ) {
        let member = Arc::new(HandOver {
            node: Arc::downgrade(node),
            sends_role_requests,
            leader_only: Mutex::default(),
            moves: Mutex::default(),
            leadership,
            interruptions,
            stop,
            failures: Mutex::default(),
            failure_log_limit: LogRateLimiter::with(3, Duration::from_secs(60)),
        });
        *service.hand_over.lock() = Some(Arc::clone(&member));
        let requests = node.peers().hand_over_requests();
        tokio::spawn(member.take_sessions(Arc::clone(service), requests));
    }

    pub(crate) fn is_leading(&self) -> bool {
        self.leadership.borrow().leading.is_some()
    }

    /// Connects a client to the leader, waiting for an election if necessary. `input` has the client's unhandled
    /// requests. Returns `None` if the client is to be served locally.
    pub(crate) async fn connect(
        &self,
        service: &Service,
        client: &VouchedClient,
        input: &[u8],
    ) -> Option<LeaderConnection> {
        let (arrival, mut changes) = (Instant::now(), self.leadership.clone());
        let mut clock = WaitClock::new(arrival);
        let mut failure: Option<(Uuid, io::Error)> = None;
        loop {
            let leadership = changes.borrow_and_update().clone();
            let start = clock.update(followed_leader(&leadership), Instant::now());
            let node = self.node.upgrade().filter(|_| !self.stop.is_cancelled())?;
            let takes_sessions = |it| {
                announces(&node, it, HAND_OVER)
                    && !node.peers().is_one_way(it)
                    && !self.failures.lock().is_paused(it, Instant::now())
            };
            let failed = failure.as_ref().map(|(leader, _)| *leader);
            let failed = failed.map(|leader| Failure {
                leader,
                is_repeated: self.failures.lock().has_failed(leader),
            });
            match route(&leadership, takes_sessions, failed, start.elapsed()) {
                Route::Here => break,
                Route::Wait => {
                    if let Ok(Err(_)) = timeout_at(start + LEADER_TIMEOUT, changes.changed()).await
                    {
                        return None;
                    }
                }
                Route::Leader(leader) => {
                    let takes_role =
                        self.sends_role_requests && announces(&node, leader, HAND_OVER_WITH_ROLE);
                    let introduction =
                        Introduction::new(client, if takes_role { input } else { &[] });
                    let opening =
                        timeout_at(start + MAX_OPENING_TIME, open(&node, leader, introduction));
                    let opened = tokio::select! {
                        biased;
                        () = self.leader_lost(leader) => continue,
                        opened = opening => opened.unwrap_or_else(|elapsed| Err(elapsed.into())),
                    };
                    match opened {
                        Ok(connection) => {
                            self.failures.lock().clear();
                            return Some(connection);
                        }
                        Err(error) => failure = Some((leader, error)),
                    }
                }
            }
        }
        let still_leads =
            |(leader, _): &(Uuid, _)| followed_leader(&self.leadership.borrow()) == Some(*leader);
        let (leader, error) = failure.filter(still_leads)?;
        if self.failure_log_limit.allow().is_some() {
            let name = client.name();
            tracing::warn!(parent: &service.span, "{name}: cannot hand the session over to leader {leader}: {error}");
        }
        self.failures
            .lock()
            .add(leader, error, arrival..Instant::now());
        None
    }

    pub(crate) fn is_following(&self) -> bool {
        followed_leader(&self.leadership.borrow()).is_some()
    }

    /// Returns whether this member runs and follows this leader.
    pub(crate) fn follows(&self, leader: Uuid) -> bool {
        !self.stop.is_cancelled() && followed_leader(&self.leadership.borrow()) == Some(leader)
    }

    /// Waits until this member no longer follows a leader.
    pub(crate) async fn leader_lost(&self, leader: Uuid) {
        let mut changes = self.leadership.clone();
        let lost = changes.wait_for(|now| followed_leader(now) != Some(leader));
        self.stop.run_until_cancelled(lost).await;
    }
}

impl Service {
    /// Returns why this follower cannot hand sessions over to a leader that supports them, or `None` if no failure is
    /// known.
    pub fn hand_over_failure(&self) -> Option<String> {
        let member = self.hand_over.lock().clone()?;
        let leader = followed_leader(&member.leadership.borrow())?;
        let node = member.node.upgrade()?;
        if announces(&node, leader, HAND_OVER) && node.peers().is_one_way(leader) {
            return Some("cannot connect to the leader's Raft port".to_owned());
        }
        member.failures.lock().report(leader, Instant::now())
    }
}

fn announces(node: &Node, member: Uuid, feature: &str) -> bool {
    let announcement = node.announcement(member);
    announcement.is_some_and(|it| it.has_feature(feature))
}

async fn open(
    node: &Node,
    leader: Uuid,
    introduction: Introduction,
) -> io::Result<LeaderConnection> {
    let descriptor = ClientDescriptor::try_reserve(introduction.client.address.is_none());
    let descriptor = descriptor.ok_or_else(|| {
        io::Error::other("limit of clients reached; raise the limit of open files")
    })?;
    let opening = introduction.to_message();
    let stream = node.peers().hand_over(leader, opening).await?;
    // A client that gets no reply retries its write elsewhere, so buffered bytes must not reach the leader after a
    // broken link recovers.
    stream.reset_on_close();
    Ok(LeaderConnection {
        stream,
        leader,
        sent_ahead: introduction.role_request.len(),
        _descriptor: descriptor,
    })
}
