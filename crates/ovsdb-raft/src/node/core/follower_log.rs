//! What a leader knows of one follower's log, so that it sends no entry that the follower has or is about to receive.
//!
//! openraft finds a follower's position by a binary search whose requests contain entries, and after any failure it
//! starts again at the last confirmed entry. Both repeat megabytes on a link that may need minutes for them. So each
//! request of openraft is first compared with the knowledge here, and what is unknown is *asked*: by an append request
//! without entries, whose preceding entry is the one in question.
//!
//! A follower handles the requests of a connection in order. The answer to a question therefore covers all entries that
//! were sent before it, even those whose reply came too late.

use crate::entry::Index;

/// What to do with a request of openraft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum AppendStep {
    /// Ask whether the follower has the entry at this index.
    Ask(Index),
    /// Report success, as the follower has confirmed all entries of the request.
    Confirm,
    /// Send the entries after this index.
    SendAfter(Index),
}

/// Bounds on the end of the leader's entries in a follower's log, in one term.
#[derive(Debug, Default)]
pub(in crate::node) struct FollowerLog {
    /// Index up to which the follower has confirmed the leader's entries, or 0 if it has confirmed none.
    has: Index,
    /// Lowest index whose entry the follower neither has nor is about to receive. `None` if none is known. A wrong value
    /// costs only a question or repeated entries: nothing is reported to openraft because of it.
    lacks: Option<Index>,
    /// Highest index that was reported to openraft as confirmed.
    reported: Index,
    /// Number of consecutive questions at whose index the follower had an entry of another term.
    conflicts: u32,
}

impl FollowerLog {
    /// Begins a request of openraft whose entries follow the index `prev`.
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
            // Mostly the follower's last entry is the leader's too, and few entries conflict if any do. So the search
            // goes back from the end in growing steps, but never beyond the middle.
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
        self.conflicts = match index < log_end {
            true => self.conflicts.saturating_add(1),
            false => 0,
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

    /// Records that openraft learns that the follower has the entries up to `last`.
    pub(in crate::node) fn on_reported(&mut self, last: Index) {
        self.on_present(last);
        self.reported = self.reported.max(last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER_END: Index = 1000;

    /// Handles a request for a follower whose log matches up to `matching` and ends with `end`. Returns the questions
    /// and the last step, which is `None` for a conflict.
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
