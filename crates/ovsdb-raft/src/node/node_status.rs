//! The leadership that a member reports to its clients, and what it records for its status.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::core::MemberCore;
use super::foreign_members::ForeignMembers;
use super::health_issues::HealthIssues;
use super::raft_instance::RaftInstance;
use super::{Node, RunningMember};
use crate::entry::{ServerId, Term};
use crate::replica::Leadership;

/// How long a transfer counts as in progress after its last observed progress. This covers the gap between two
/// receipts.
const RECENT_PROGRESS: Duration = Duration::from_secs(5);
/// A disk operation that takes this long delays entries noticeably.
const SLOW_DISK_WAIT: Duration = Duration::from_secs(1);

/// Details for status reports.
#[derive(Debug, Default)]
pub(super) struct Diagnostics {
    /// Number of connections with members that were lost.
    pub(super) disconnections: u64,
    /// Addresses that a joining server sends its requests to.
    pub(super) remotes: Vec<String>,
    /// Reason for which the file cannot be used. `None` while it is in use.
    pub(super) failure: Option<String>,
    /// Time of the file's last failure. `None` if there was none, or if the file has recovered.
    pub(super) last_failure: Option<Instant>,
    /// Issues that an administrator should know about.
    pub(super) troubles: HealthIssues,
    /// Decision that an administrator must make. `None` if there is none.
    pub(super) decision: Option<String>,
    /// Members of other clusters that were rejected.
    pub(super) foreign_members: ForeignMembers,
    /// The term and the candidate of the last vote that each member has reported to this server.
    pub(super) votes: BTreeMap<ServerId, (Term, ServerId)>,
    /// Whether the server was connected to a quorum at any time since startup.
    pub(super) was_connected: bool,
}

impl Diagnostics {
    /// Returns the details of a server that has just started. `remotes` is empty unless the server is joining.
    pub(super) fn new(remotes: Vec<String>) -> Diagnostics {
        Diagnostics {
            remotes,
            ..Diagnostics::default()
        }
    }
}

impl RunningMember {
    /// Records the vote in a reply for the status.
    pub(super) fn note_vote(&self, voter: ServerId, term: Term, candidate: ServerId) {
        if self.wire.peers.is_member(voter) && !candidate.is_nil() {
            let votes = &mut self.report.lock().votes;
            votes.retain(|_, (other, _)| *other >= term);
            votes.insert(voter, (term, candidate));
        }
    }

    /// Determines the current leadership, and notifies the replica if it has changed.
    pub(super) fn update_leadership(&self, instance: &RaftInstance) {
        self.decide(instance, |core, raft, now| {
            let update = core.update_leadership(raft, now);
            self.counters.elections_won.add(update.has_won.into());
            self.counters
                .leader_changes
                .add(update.has_new_leader.into());
            self.wire.set_quorum_lost(update.is_isolated_leader);
            if let Some(previous) = update.previous {
                self.log_leadership_change(&previous, core);
                self.report_leadership(core.leadership.reported());
            }
        });
    }

    pub(super) fn report_leadership(&self, leadership: &Leadership) {
        if let Some(replica) = self.replica.upgrade() {
            replica.leadership_changed(leadership);
        }
    }

    fn log_leadership_change(&self, previous: &Leadership, core: &MemberCore) {
        let current = core.leadership.reported();
        let (db, term) = (self.db(), current.term);
        match (previous.leading, current.leading) {
            (None, Some(_)) => tracing::info!(db, "term {term}: elected leader"),
            (Some(_), None) => tracing::info!(db, "term {term}: stepped down as leader"),
            _ => {}
        }
        // A member whose file keeps failing rediscovers the same leader and quorum every second, which is not worth
        // logging.
        let is_failing = self.report.lock().last_failure.is_some();
        if current.leader.is_some() && current.leader != previous.leader && !is_failing {
            let leader = current.leader.unwrap_or_default();
            tracing::info!(db, "server {leader} is leader for term {term}");
        }
        if previous.connected != current.connected {
            let connected = current.connected;
            tracing::debug!(db, "raft_is_connected: {connected}");
        }
        if previous.connected && core.removal.is_leaving {
            tracing::info!(db, "starting to leave cluster");
        } else if core.leadership.is_suspended {
            // The caller of `Node::suspend` logs the reason.
        } else if previous.connected && !current.connected {
            tracing::warn!(db, "disconnected from the cluster: no quorum");
        } else if !previous.connected && current.connected {
            self.report.lock().was_connected = true;
            if !is_failing {
                tracing::info!(db, "connected to the cluster: quorum available");
            }
        }
    }
}

impl Node {
    /// Returns the addresses of the members that have answered on an open connection, and this server's own. Returns
    /// `None` if it is not connected to a quorum of its cluster.
    pub fn connected_members(&self) -> Option<Vec<String>> {
        let member = &self.member;
        if !self.has_quorum() {
            return None;
        }
        let (own, peers) = (member.identity.server_id, &member.wire.peers);
        let members = member.instance()?.members().into_iter();
        let connected = members.filter(|(id, _)| *id == own || peers.is_confirmed(*id));
        Some(connected.map(|(_, address)| address).collect())
    }

    /// Returns whether this member is connected to a quorum of its cluster. Unlike [`Leadership::connected`], this
    /// ignores [`suspend`](Self::suspend).
    pub fn has_quorum(&self) -> bool {
        self.member.core.lock().leadership.has_quorum()
    }

    /// Returns whether this member has been connected since startup, but has no quorum now.
    pub fn has_lost_quorum(&self) -> bool {
        !self.has_quorum() && self.member.report.lock().was_connected
    }

    /// Returns whether this member has a quorum, but has yet to apply what was committed before it had one.
    pub fn is_catching_up(&self) -> bool {
        self.member.core.lock().leadership.is_catching_up()
    }

    /// Returns whether a server has sent nothing for an election timer.
    pub fn is_silent(&self, server: ServerId) -> bool {
        self.member.core.lock().is_silent(server, Instant::now())
    }

    /// Returns the time since a member last started an election, or `None` if this server knows of none.
    pub fn since_campaign(&self, server: ServerId) -> Option<Duration> {
        let core = self.member.core.lock();
        let started = if server == self.member.identity.server_id {
            core.election.as_ref().map(|election| election.started)
        } else {
            core.last_campaigns.last(server)
        };
        started.map(|at| at.elapsed())
    }

    /// Returns whether messages that this leader receives from a member now may have been delayed arbitrarily long by
    /// an outage.
    pub fn may_be_delayed(&self, server: ServerId) -> bool {
        let core = self.member.core.lock();
        core.may_be_delayed(server, Instant::now())
    }

    /// Returns whether a member is still working on unacknowledged entries: a large message to it is making progress,
    /// or its disk is slow. Returns `None` unless this server is that member or the leader.
    pub fn is_busy(&self, server: ServerId) -> Option<bool> {
        let (member, peers) = (&self.member, &self.member.wire.peers);
        let is_recent = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < RECENT_PROGRESS);
        if server == member.identity.server_id {
            let leader = member.core.lock().leadership.reported().leader;
            let wait = member.counters.file.disk_wait();
            let receives = is_recent(leader.and_then(|it| peers.progress(it).received));
            return Some(receives || (SLOW_DISK_WAIT..ovsdb_file::STALL_TIME).contains(&wait));
        }
        let progress = peers.progress(server);
        // An `ovsdb-server` sends no receipts.
        let last = if peers.has_extensions(server) {
            progress.receipt
        } else {
            progress.by_kernel
        };
        member.instance()?.is_leader().then(|| is_recent(last))
    }

    /// Sets whether this member is reported to clients as disconnected, so that they use other servers. A suspended
    /// leader adds no server.
    pub fn suspend(&self, suspended: bool) {
        self.member.core.lock().leadership.is_suspended = suspended;
        self.member.wake.notify_one();
    }

    /// Returns the current term, or 0 if the server has not joined yet or its file cannot be used.
    pub fn term(&self) -> Term {
        self.member
            .instance()
            .map_or(0, |instance| instance.store.term())
    }
}
