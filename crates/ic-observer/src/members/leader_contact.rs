//! Detects running followers that lose contact with a leader that the others still follow.

use std::collections::VecDeque;
use std::time::Duration;

use ic_view::view::Timestamp;

use crate::time::Time;

/// Time without a leader after which a follower stops counting toward the quorum. It is longer than reports from before
/// an election stay around.
const MAX_LOSS_TIME: Duration = Duration::from_secs(10);
/// How long a campaign counts as evidence that its member has no leader. It covers the pause between two reports.
const CAMPAIGN_TIME: Duration = Duration::from_secs(3);
/// A follower stops counting toward the quorum after losing the same leader this many times within [`LOSS_WINDOW`].
const MAX_LOSSES: usize = 3;
const LOSS_WINDOW: Duration = Duration::from_secs(60);
/// Time without a loss after which such a follower counts again.
const RECOVERY_TIME: Duration = Duration::from_secs(20);

/// A follower's contact with its leader, according to the reports.
#[derive(Debug, Clone, Copy)]
pub(super) struct ContactSample {
    pub term: u64,
    /// Whether the cluster is known to have a leader.
    pub has_leader: bool,
    /// Time since the follower last started an election.
    pub since_campaign: Option<Duration>,
    /// Whether the follower reports that it has no quorum.
    pub is_candidate: bool,
    /// Whether it reports, but is not taking part for another reason.
    pub is_outside: bool,
}

/// Tracks how a follower loses its leader within one term. A loss that ends the term was the leader's fault.
#[derive(Debug, Default)]
pub(super) struct LeaderContact {
    /// The term, and when it was first seen.
    term: Option<(u64, Timestamp)>,
    /// Since when the follower has been without a leader although there is one.
    lost_since: Option<Timestamp>,
    is_campaigning: bool,
    /// Whether the latest loss was seen a second time.
    has_resumed: bool,
    /// When each of the latest losses was last seen, oldest first.
    losses: VecDeque<Timestamp>,
}

impl LeaderContact {
    pub(super) fn update(&mut self, now: Timestamp, sample: ContactSample) {
        if self.term.is_some_and(|(term, _)| term != sample.term) {
            *self = LeaderContact::default();
        }
        let (_, began) = *self.term.get_or_insert((sample.term, now));
        let is_recent = |age| age < CAMPAIGN_TIME;
        // Ignore the start of a term, when reports of the election that began it are still around.
        let is_campaigning = now.since(began) > 2 * CAMPAIGN_TIME
            && (sample.is_candidate || sample.since_campaign.is_some_and(is_recent));
        if is_campaigning {
            if !self.is_campaigning {
                // The leader sees the campaigns of a follower that was cut off only after the link has healed.
                let is_near = |at: &Timestamp| now.since(*at) <= 2 * CAMPAIGN_TIME;
                self.has_resumed = !self.has_resumed && self.losses.back().is_some_and(is_near);
            }
            if self.is_campaigning || self.has_resumed {
                self.losses.pop_back();
            }
            self.losses.push_back(now);
            self.losses.retain(|at| now.since(*at) <= LOSS_WINDOW);
            if self.losses.len() > MAX_LOSSES {
                self.losses.pop_front();
            }
        }
        self.is_campaigning = is_campaigning;
        let is_lost = sample.has_leader && (is_campaigning || sample.is_outside);
        self.lost_since = is_lost.then(|| self.lost_since.unwrap_or(now));
    }

    /// Returns whether the follower has been without its leader for too long.
    pub(super) fn is_lost(&self, now: Timestamp) -> bool {
        self.lost_since
            .is_some_and(|since| now.since(since) >= MAX_LOSS_TIME)
    }

    /// Returns whether the follower has lost its leader too often.
    pub(super) fn is_unsteady(&self, now: Timestamp) -> bool {
        let last = self.losses.get(MAX_LOSSES - 1);
        last.is_some_and(|at| now.since(*at) < RECOVERY_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_unsteady_after(campaigns: &[u64]) -> bool {
        let mut contact = LeaderContact::default();
        for second in 0..=50 {
            let sample = ContactSample {
                term: 1,
                has_leader: true,
                since_campaign: None,
                is_candidate: campaigns.contains(&second),
                is_outside: false,
            };
            contact.update(second * 1000, sample);
        }
        contact.is_unsteady(50_000)
    }

    #[test]
    fn loss_that_is_reported_twice_counts_once() {
        assert!(!is_unsteady_after(&[20, 23, 40, 43]));
        assert!(is_unsteady_after(&[20, 30, 40]));
        assert!(is_unsteady_after(&[30, 33, 36, 39, 42]));
    }
}
