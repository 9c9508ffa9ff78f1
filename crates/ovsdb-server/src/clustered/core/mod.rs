//! The transaction logic of a clustered database: pure state machines, without I/O, locks or timers.
//!
//! [`Core`] is the whole state, and one lock protects it. Each method reports an event, and returns what the caller has
//! to do. `tests/core` shows the rules as scripts.
//!
//! | Question | Module |
//! |---|---|
//! | Which server executes transactions? | `role` |
//! | What has this server executed as the leader, but not committed? | `proposals` |
//! | What has this server forwarded to the leader? | [`forwarding`] |
//! | What has this server executed for followers? | [`requests`] |
//! | What waits for a leader that is an `ovsdb-server`? | `legacy` |
//! | What is sent to the leader next? | `sending` |
//! | What is the next step of a schema conversion? | `conversion` |

pub(super) mod conversion;
pub mod forwarding;
pub(super) mod legacy;
pub(super) mod proposals;
pub mod requests;
pub(super) mod role;
#[cfg(test)]
mod scripts;
pub(super) mod sending;

use ovsdb::Uuid;
use ovsdb_raft::replica::Leadership;

use self::conversion::Conversions;
use self::forwarding::{ForwardQueue, ForwardResolution};
use self::legacy::LegacyQueue;
use self::proposals::InFlightProposals;
use self::requests::FollowerRequests;
use self::role::{DatabaseRole, RoleState};
use crate::job::Job;

/// The transactions of a clustered database on one server.
pub(super) struct Core {
    pub(super) role: RoleState,
    pub(super) proposals: InFlightProposals,
    pub(super) forwarding: ForwardQueue,
    pub(super) legacy: LegacyQueue,
    pub(super) requests: FollowerRequests,
    pub(super) conversions: Conversions,
    /// The leader that has received the last forwarded transactions, if any.
    forwarded_to: Option<Uuid>,
    /// Order of the last transaction that was executed locally because it uses row versions, and its attempt count.
    local_attempts: (u64, u32),
}

impl Core {
    /// Creates the state of a server that has just started. `incarnation` must be new at each start.
    pub(super) fn new(incarnation: Uuid) -> Core {
        Core {
            role: RoleState::default(),
            proposals: InFlightProposals::default(),
            forwarding: ForwardQueue::new(incarnation),
            legacy: LegacyQueue::default(),
            requests: FollowerRequests::default(),
            conversions: Conversions::default(),
            forwarded_to: None,
            local_attempts: (0, 0),
        }
    }

    /// Handles a leadership change. Returns the database's new role, if it has changed.
    pub(super) fn update_role(&mut self, leadership: &Leadership) -> Option<DatabaseRole> {
        let leading = leadership.leading;
        // After a lost proposal, nothing more can be committed in its term.
        let leading = leading.filter(|term| !self.proposals.is_over(*term));
        let leader = leadership.leader.map(|leader| (leader, leadership.term));
        self.legacy.send_again();
        self.role.update(leading, leader)
    }

    /// Handles the loss of the connection to another server.
    pub(super) fn disconnected(&mut self, server: Uuid) {
        self.requests.disconnected(server);
        // Check `forwarded_to`, because the disconnection may already have cleared the leader in `role`.
        if self.forwarded_to == Some(server) {
            self.forwarding.leader_disconnected();
        }
        if self.role.leader().is_some_and(|(it, _)| it == server) {
            self.forwarding.send_again();
            self.legacy.send_again();
        }
    }

    /// Handles the tick that occurs once per second.
    pub(super) fn tick(&mut self) {
        self.requests.tick(self.role.first_open_term());
    }

    /// Removes and returns the forwarded transactions that were executed by a server that no longer leads.
    pub(super) fn take_orphaned(&mut self) -> Vec<ForwardResolution> {
        let leader_term = self.role.leader().map(|(_, term)| term);
        self.forwarding.take_orphaned(leader_term)
    }

    /// Removes and returns all transactions that wait for a leader, as this server becomes the leader.
    pub(super) fn take_waiting(&mut self) -> Vec<Job> {
        let mut jobs = self.forwarding.take_unsent();
        jobs.extend(self.legacy.take_queued());
        jobs
    }

    /// Returns whether a leader has rejected transactions, so that none are sent until
    /// [`retry_rejected`](Self::retry_rejected).
    pub(super) fn has_rejected(&self) -> bool {
        self.forwarding.has_rejection() || self.legacy.has_rejection()
    }

    /// Schedules rejected transactions to be sent again.
    pub(super) fn retry_rejected(&mut self) {
        self.forwarding.retry_rejected();
        self.legacy.retry_rejected();
    }

    /// Returns whether there may be something to send to the leader.
    pub(super) fn has_work(&self) -> bool {
        self.has_rejected() || self.forwarding.has_unsent() || self.legacy.has_unsent()
    }
}
