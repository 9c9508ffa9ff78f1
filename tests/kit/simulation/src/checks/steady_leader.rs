//! Checks that there is no election without a cause. This holds only where all delays are far below the election timer.

use std::time::Duration;

use ovsdb_raft::entry::Term;
use ovsdb_raft::status::Role;
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::member::Member;
use crate::scenario::Action;

/// Time after the end of a fault in which it may still cause an election.
const AFTERMATH: Duration = Duration::from_secs(3);

/// Whether the leader has to stay.
#[derive(Debug, Clone, Copy)]
pub enum Steadiness {
    /// The scenario may have elections at any time.
    Unchecked,
    /// A fault may cause elections, at least until this time.
    Disturbed(Instant),
    /// The leader of this term has to stay.
    Steady(Term),
}

impl Cluster {
    /// Permits elections for a while if an action can rightly cause one. Must be called before the action.
    pub(crate) fn expect_elections_for(&mut self, action: &Action) {
        let is_harmless = match *action {
            Action::Write { .. }
            | Action::Pipeline { .. }
            | Action::Join
            | Action::Read { .. }
            | Action::Connect { .. }
            | Action::Monitor { .. }
            | Action::WriteAsOwner { .. }
            | Action::Convert { .. }
            | Action::Compact { .. } => true,
            Action::Wipe { member } => {
                let status = self.members[member].status();
                status.is_some_and(|status| status.role != Role::Leader)
            }
            // The pauses of a slow scenario are far shorter than the election timer.
            Action::Stall { .. } => self.progress.is_some(),
            _ => false,
        };
        if !is_harmless && !matches!(self.steadiness, Steadiness::Unchecked) {
            self.steadiness = Steadiness::Disturbed(Instant::now() + AFTERMATH);
            if let Some(progress) = &mut self.progress {
                progress.expect_election();
            }
        }
    }

    /// Reports a fault if a steady leader was replaced, or has told its clients that it has no quorum.
    pub(crate) fn check_steady_leader(&mut self) {
        let leaderships = || self.members.iter().filter_map(Member::leadership);
        let leading = || {
            let serving = leaderships().filter(|leadership| leadership.connected);
            serving.filter_map(|leadership| leadership.leading).max()
        };
        match self.steadiness {
            Steadiness::Unchecked => {}
            Steadiness::Disturbed(until) => {
                let is_calm = Instant::now() > until.max(self.faults_end)
                    && !self.members.iter().any(Member::has_scheduled_crash)
                    && self.settled().is_some();
                if is_calm
                    && let Some(term) = leading()
                    && leaderships().all(|leadership| leadership.term == term)
                {
                    self.steadiness = Steadiness::Steady(term);
                }
            }
            Steadiness::Steady(term) if leading() == Some(term) => {}
            Steadiness::Steady(term) => {
                let text = format!("the leader of term {term} has stopped serving without a cause");
                self.trace.fault(text);
            }
        }
    }
}
