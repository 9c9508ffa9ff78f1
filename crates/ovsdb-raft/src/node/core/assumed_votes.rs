//! When the pre-vote of a peer is assumed, because it cannot be requested.
//!
//! Open vSwitch before 3.3 has no pre-votes, and a later version shows that it has them only when it campaigns. If a
//! member never assumed a grant, it could not be elected, although it may have the only log that can win. But each
//! wrong assumption raises its term, which deposes a healthy leader as soon as the two are connected again.
//!
//! That a peer responds is not enough: it may follow a leader that only this member has lost, and after an outage it
//! may respond before the leader's next heartbeat. An `ovsdb-server` without a leader campaigns, at most a second after
//! it stops ignoring candidates. So a member waits for that, unless there is a reason why it may never happen:
//!
//! | Observation | The grant of a responsive peer is assumed |
//! |---|---|
//! | A member asks for real votes. | at once |
//! | A member asks to join or to leave, and may not campaign meanwhile. | at once |
//! | A member asks for pre-votes, each of which may restart the peer's election timer. | after a wait |
//! | The peer has opened no connection, so its log may lack the entry that added this member. | after a wait |

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{MemberCore, RaftState};
use crate::entry::ServerId;

/// Time beyond the election timer for which an observation counts. Inactivity probes and the campaigns of an
/// `ovsdb-server` are up to a second further apart than that timer. The rest is for delays.
const MARGIN: Duration = Duration::from_secs(2);

/// The connections with a peer.
#[derive(Debug, Clone, Copy)]
pub(in crate::node) struct Contact {
    pub server: ServerId,
    /// Whether the peer has opened one of them.
    pub has_dialled: bool,
    /// Time of the peer's last echo request or reply on them. `None` if there was none.
    pub last_echo: Option<Instant>,
}

/// What a campaign may assume about a peer.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum Assumption {
    /// The peer has not been heard from recently, so only a reply counts.
    #[default]
    Silent,
    /// The peer responds, but may have a leader.
    Responsive,
    /// The peer counts as granting the pre-vote if it cannot be asked.
    Granting,
}

/// The observations that assumptions are based on.
#[derive(Debug, Default)]
pub(super) struct AssumedVotes {
    /// Time at which a member last asked for real votes, to join or to leave. `None` if none did.
    leader_sought_at: Option<Instant>,
    /// The peers that were responsive at the last campaign, and the first campaign since which they have been.
    responsive_since: BTreeMap<ServerId, Instant>,
}

impl MemberCore {
    /// Records that a server has asked for real votes, to join or to leave.
    pub fn on_leader_sought(&mut self, raft: &RaftState, from: ServerId, now: Instant) {
        if raft.members.contains_key(&from) {
            self.assumed_votes.leader_sought_at = Some(now);
        }
    }

    /// Returns what the campaign that starts now may assume about each connected peer.
    pub fn assumptions(
        &mut self,
        raft: &RaftState,
        contacts: &[Contact],
        now: Instant,
    ) -> BTreeMap<ServerId, Assumption> {
        let period = self.timer.leader_timer() + MARGIN;
        let leaderless_since = self.timer.leaderless_since();
        let is_recent = |at: Instant| now - at < period;
        let counts =
            |at: Option<Instant>| at.is_some_and(|at| at >= leaderless_since && is_recent(at));
        let is_leader_sought = counts(self.assumed_votes.leader_sought_at);
        let has_rival = raft
            .members
            .keys()
            .any(|id| counts(self.last_campaigns.last(*id)));
        let responsive_since = &mut self.assumed_votes.responsive_since;
        let before = std::mem::take(responsive_since);
        let assume = |contact: &Contact| {
            let server = contact.server;
            let heard = self.last_seen.last(server).max(contact.last_echo);
            if !heard.is_some_and(is_recent) {
                return (server, Assumption::Silent);
            }
            let since = before.get(&server).filter(|at| **at > leaderless_since);
            let since = since.copied().unwrap_or(now);
            responsive_since.insert(server, since);
            let may_never_campaign = has_rival || !contact.has_dialled;
            if is_leader_sought || may_never_campaign && !is_recent(since) {
                (server, Assumption::Granting)
            } else {
                (server, Assumption::Responsive)
            }
        };
        contacts.iter().map(assume).collect()
    }
}
