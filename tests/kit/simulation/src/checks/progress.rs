//! Checks that a cluster with slow disks works while they are slow: writes succeed, and elections are few.

use std::time::Duration;

use ovsdb_raft::entry::Term;
use ovsdb_raft::status::MemberState;
use tokio::time::Instant;

use crate::checks::steady_leader::Steadiness;
use crate::clients::TransactionKind;
use crate::cluster::Cluster;
use crate::member::Member;
use crate::scenario::Scenario;

/// The row of the first write that measures the progress.
const FIRST_PROBE_ROW: i64 = 800_000_000;
/// Maximum number of syncs for a write under a steady leader. An election timer is added for delays and pauses.
const SYNCS_PER_WRITE: u32 = 4;
/// Maximum number of syncs and election timers from a fault to the next write.
const STEPS_PER_ELECTION: u32 = 10;
/// Maximum number of terms for the creation of the cluster, and for each fault that can cost the leader.
const TERMS_PER_FAULT: Term = 4;

/// A client that writes at each member in turn, and what the cluster owes it.
#[derive(Debug)]
pub struct Progress {
    /// The longest sync of the scenario.
    sync: Duration,
    election_timer: Duration,
    /// The row of the last write, which may still be pending.
    row: i64,
    /// When a write last succeeded, a fault began, or no majority was running.
    since: Instant,
    /// Whether a fault may have cost the leader since a write last succeeded.
    may_elect: bool,
    max_term: Term,
}

impl Progress {
    /// Returns the check for a scenario, or `None` if the scenario has no slow disks.
    pub fn of(scenario: &Scenario) -> Option<Progress> {
        Some(Progress {
            sync: Duration::from_millis(*scenario.slow_syncs.iter().max()?),
            election_timer: Duration::from_millis(scenario.election_timer),
            row: FIRST_PROBE_ROW,
            since: Instant::now(),
            may_elect: true,
            max_term: TERMS_PER_FAULT,
        })
    }

    /// Grants time and terms for the election that a fault may cause.
    pub fn expect_election(&mut self) {
        self.since = Instant::now();
        self.may_elect = true;
        self.max_term += TERMS_PER_FAULT;
    }

    fn limit(&self) -> Duration {
        if self.may_elect {
            (self.sync + self.election_timer) * STEPS_PER_ELECTION
        } else {
            self.sync * SYNCS_PER_WRITE + self.election_timer
        }
    }
}

impl Cluster {
    /// Reports a fault if no write has succeeded in time, if there were too many terms, or if a member has sent its
    /// clients away under a steady leader.
    pub(crate) fn check_progress(&mut self) {
        let Some(mut progress) = self.progress.take() else {
            return;
        };
        let is_steady = matches!(self.steadiness, Steadiness::Steady(_));
        let known = self.clients.known.lock();
        let has_succeeded = known.acknowledged.contains(&progress.row);
        let is_pending = known
            .pending
            .get(&progress.row)
            .is_some_and(|it| !it.has_ended());
        drop(known);
        if has_succeeded {
            self.trace.count("writes while disks are slow");
            progress.may_elect = !is_steady;
        }
        if has_succeeded || !self.is_majority_running() {
            progress.since = Instant::now();
        }
        if !is_pending {
            progress.row += 1;
            let member = progress.row.unsigned_abs() as usize % self.members.len();
            if is_connected(&self.members[member]) {
                self.write(member, TransactionKind::Insert, progress.row, 1);
            }
        }
        if progress.since.elapsed() > progress.limit() {
            let text = format!("no write has succeeded for {:?}", progress.limit());
            self.trace.fault(text);
        }
        let terms = self.members.iter().filter_map(Member::leadership);
        if let Some(term) = terms
            .map(|it| it.term)
            .find(|term| *term > progress.max_term)
        {
            self.trace.fault(format!("too many elections: term {term}"));
        }
        self.progress = Some(progress);
        self.check_connections(is_steady);
    }

    fn check_connections(&mut self, is_steady: bool) {
        let connected = self.members.iter().filter(|member| is_connected(member));
        let connected: Vec<_> = connected.filter_map(Member::server).collect();
        let before = std::mem::replace(&mut self.connected, connected);
        let mut running = self.members.iter().filter_map(Member::server);
        let lost = running.find(|it| before.contains(it) && !self.connected.contains(it));
        if let Some(server) = lost.filter(|_| is_steady) {
            let text = format!("server {server} has disconnected its clients without a cause");
            self.trace.fault(text);
        }
    }

    fn is_majority_running(&self) -> bool {
        let statuses = self.members.iter().filter_map(Member::status);
        let running = statuses.filter(|status| status.state != MemberState::Joining);
        let legacy = self.legacy.iter().filter(|member| member.start.is_none());
        (running.count() + legacy.count()) * 2 > self.members.len() + self.legacy.len()
    }
}

fn is_connected(member: &Member) -> bool {
    member.leadership().is_some_and(|it| it.connected)
}
