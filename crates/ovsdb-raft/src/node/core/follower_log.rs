//! Tracks what a leader knows about one follower's log, so that it sends no entry that the follower has or is about to
//! receive.
//!
//! openraft finds a follower's position with a binary search whose requests carry entries, and after any failure it
//! restarts at the last acknowledged entry. Both resend megabytes, which can take minutes on a slow link. So each
//! request from openraft is first checked against the state here. If that is not enough, the leader sends a probe
//! (`AppendStep::Ask`): an append request without entries, whose preceding entry is the one in question.
//!
//! A follower handles the requests on a connection in order. The reply to a probe therefore covers all entries that
//! were sent before it, even those whose own reply came too late.

use crate::entry::Index;

/// What to do with an append request from openraft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum AppendStep {
    /// Ask whether the follower has the entry at this index.
    Ask(Index),
    /// Report success, as the follower has confirmed all entries of the request.
    Confirm,
    /// Send the entries after this index.
    SendAfter(Index),
}

/// Bounds on how far a follower's log matches the leader's, valid for one term.
#[derive(Debug, Default)]
pub(in crate::node) struct FollowerLog {
    /// Index up to which the follower has confirmed the leader's entries, or 0 if it has confirmed none.
    has: Index,
    /// Lowest index that the follower neither has nor is about to receive, or `None` if unknown. A wrong value costs
    /// only an extra probe or resent entries, because nothing that is reported to openraft depends on it.
    lacks: Option<Index>,
    /// Highest index that was reported to openraft as confirmed.
    reported: Index,
    /// Number of consecutive probes that found an entry from a different term in the follower's log.
    conflicts: u32,
}

impl FollowerLog {
    /// Starts to handle a request from openraft whose entries follow the index `prev`.
    pub(in crate::node) fn begin(&mut self, prev: Index) {
        // openraft goes back only if a heartbeat has shown that the follower has lost entries.
        if prev < self.reported {
            *self = FollowerLog::default();
        }
    }

    /// Returns the next step for the entries after `prev` up to `last`. The leader's log ends with `log_end`.
    pub(in crate::node) fn next_step(
        &self,
        prev: Index,
        last: Index,
        log_end: Index,
    ) -> AppendStep {
        debug_assert!(prev < last);
        debug_assert!(self.lacks.is_none_or(|lacks| self.has < lacks));
        let lowest = prev.max(self.has + 1);
        match self.lacks {
            _ if last <= self.has => AppendStep::Confirm,
            // A negative answer contains the end of the follower's log.
            None => AppendStep::Ask(log_end.max(last)),
            // The follower may have received a snapshot since.
            Some(lacks) if lacks <= prev => AppendStep::Ask(prev),
            Some(lacks) if lacks == lowest => AppendStep::SendAfter(self.has),
            // Usually the follower's last entry matches the leader's, and a conflict involves only a few entries. So
            // the search goes back from the end in exponential steps, but never past the midpoint.
            Some(lacks) => {
                let step = 1 << self.conflicts.min(32);
                let middle = lowest + (lacks - lowest) / 2;
                AppendStep::Ask(lacks.saturating_sub(step).max(middle))
            }
        }
    }

    /// Records that the follower has the entry at `index`, and so all earlier ones.
    pub(in crate::node) fn on_present(&mut self, index: Index) {
        self.has = self.has.max(index);
        self.lacks = self.lacks.filter(|lacks| *lacks > index);
    }

    /// Records that the follower lacks the entry at `index`. `log_end` is the index after its last entry.
    pub(in crate::node) fn on_absent(&mut self, index: Index, log_end: Index) {
        let lacks = index.min(log_end).max(1);
        self.conflicts = if index < log_end {
            self.conflicts.saturating_add(1)
        } else {
            0
        };
        self.lacks = Some(self.lacks.map_or(lacks, |known| known.min(lacks)));
        if self.has >= lacks {
            self.has = 0;
        }
    }

    /// Records that the entries up to `last` were sent.
    pub(in crate::node) fn on_sent(&mut self, last: Index) {
        self.lacks = self.lacks.map(|lacks| lacks.max(last + 1));
        self.conflicts = 0;
    }

    /// Records that openraft is being told that the follower has the entries up to `last`.
    pub(in crate::node) fn on_reported(&mut self, last: Index) {
        self.on_present(last);
        self.reported = self.reported.max(last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER_END: Index = 1000;

    /// Handles a request for a follower whose log matches up to `matching` and ends with `end`. Returns the probed
    /// indexes and the last step, which is `None` for a conflict.
    fn handle(
        log: &mut FollowerLog,
        (prev, last): (Index, Index),
        (matching, end): (Index, Index),
    ) -> (Vec<Index>, Option<AppendStep>) {
        let mut questions = Vec::new();
        log.begin(prev);
        loop {
            match log.next_step(prev, last, LEADER_END) {
                AppendStep::Ask(index) => {
                    questions.push(index);
                    if index <= matching {
                        log.on_present(index);
                        continue;
                    }
                    log.on_absent(index, end + 1);
                    if index == prev {
                        return (questions, None);
                    }
                }
                step => return (questions, Some(step)),
            }
        }
    }

    #[test]
    fn two_questions_answer_a_whole_binary_search() {
        let (mut log, follower) = (FollowerLog::default(), (900, 900));
        let first = handle(&mut log, (500, 508), follower);
        assert_eq!(first, (vec![1000, 900], Some(AppendStep::Confirm)));
        log.on_reported(508);
        let last = handle(&mut log, (896, 904), follower);
        assert_eq!(last, (vec![], Some(AppendStep::SendAfter(900))));
    }

    #[test]
    fn entries_whose_reply_came_too_late_are_not_sent_again() {
        let mut log = FollowerLog::default();
        handle(&mut log, (900, 950), (900, 900));
        log.on_sent(950);
        let again = handle(&mut log, (900, 990), (950, 950));
        assert_eq!(again, (vec![950], Some(AppendStep::SendAfter(950))));
        log.on_sent(990);
        let lost = handle(&mut log, (900, 990), (950, 950));
        assert_eq!(lost, (vec![990], Some(AppendStep::SendAfter(950))));
    }

    #[test]
    fn replication_continues_after_a_snapshot() {
        let mut log = FollowerLog::default();
        assert_eq!(handle(&mut log, (500, 508), (3, 3)).1, None);
        let (_, step) = handle(&mut log, (990, 1000), (990, 990));
        assert_eq!(step, Some(AppendStep::SendAfter(990)));
    }

    #[test]
    fn lost_entries_are_not_confirmed() {
        let mut log = FollowerLog::default();
        log.on_reported(900);
        let (_, step) = handle(&mut log, (800, 808), (804, 804));
        assert_eq!(step, Some(AppendStep::SendAfter(804)));
    }

    #[test]
    fn any_follower_is_found_with_few_questions() {
        for end in (1..1200).step_by(37) {
            for matching in 1..=end.min(LEADER_END) {
                let request = (400, 408);
                let (questions, step) =
                    handle(&mut FollowerLog::default(), request, (matching, end));
                let expected = match matching {
                    ..400 => None,
                    400..408 => Some(AppendStep::SendAfter(matching)),
                    _ => Some(AppendStep::Confirm),
                };
                assert_eq!(step, expected, "{matching} of {end}");
                assert!(questions.len() <= 22, "{matching} of {end}: {questions:?}");
            }
        }
    }
}
