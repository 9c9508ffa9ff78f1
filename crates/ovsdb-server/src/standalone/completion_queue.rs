//! A queue that calls the callbacks of proposals in order, whichever threads report the results.

use std::collections::VecDeque;

use ovsdb::Error;

use crate::commit_log::CommitCallback;

type Outcome = Result<(), Error>;

struct PendingCompletion {
    done: CommitCallback,
    kind: CompletionKind,
    outcome: Option<Outcome>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CompletionKind {
    /// A write, which needs its own outcome.
    Write,
    /// A proposal without a write, which succeeds as soon as all earlier ones are finished.
    Barrier,
}

/// Callbacks of proposals, numbered in the order of the proposals.
#[derive(Default)]
pub(super) struct CompletionQueue {
    waiting: VecDeque<PendingCompletion>,
    /// Number of the first entry in `waiting`.
    first: u64,
}

impl CompletionQueue {
    /// Adds a callback at the end. Returns its number.
    pub(super) fn push(
        &mut self,
        kind: CompletionKind,
        outcome: Option<Outcome>,
        done: CommitCallback,
    ) -> u64 {
        self.waiting.push_back(PendingCompletion {
            done,
            kind,
            outcome,
        });
        self.first + self.waiting.len() as u64 - 1
    }

    /// Sets an outcome. Returns false if the entry has one already or was removed.
    pub(super) fn settle(&mut self, number: u64, outcome: Outcome) -> bool {
        debug_assert!(number < self.first + self.waiting.len() as u64);
        if number < self.first {
            return false;
        }
        let index = self.index(number);
        match self.waiting.get_mut(index) {
            Some(waiting) if waiting.outcome.is_none() => {
                waiting.outcome = Some(outcome);
                true
            }
            _ => false,
        }
    }

    /// Fails all entries after this one that have no outcome yet. Returns false if there are no later entries.
    pub(super) fn fail_after(&mut self, number: u64, error: &Error) -> bool {
        let index = self.index((number + 1).max(self.first));
        let any = index < self.waiting.len();
        for waiting in self.waiting.iter_mut().skip(index) {
            waiting.outcome.get_or_insert_with(|| Err(error.clone()));
        }
        any
    }

    /// Removes and returns the first entry if its callback can be called.
    pub(super) fn next(&mut self) -> Option<(CommitCallback, Outcome)> {
        let ready = |waiting: &mut PendingCompletion| {
            waiting.outcome.is_some() || waiting.kind == CompletionKind::Barrier
        };
        let waiting = self.waiting.pop_front_if(ready)?;
        self.first += 1;
        Some((waiting.done, waiting.outcome.unwrap_or(Ok(()))))
    }

    fn index(&self, number: u64) -> usize {
        usize::try_from(number - self.first).unwrap_or(usize::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb::Tag;

    fn outcomes(queue: &mut CompletionQueue) -> Vec<bool> {
        std::iter::from_fn(|| queue.next())
            .map(|(_, outcome)| outcome.is_ok())
            .collect()
    }

    fn push(queue: &mut CompletionQueue, kind: CompletionKind) -> u64 {
        queue.push(kind, None, Box::new(|_| {}))
    }

    #[test]
    fn outcomes_keep_proposal_order() {
        let mut queue = CompletionQueue::default();
        let first = push(&mut queue, CompletionKind::Barrier);
        let second = push(&mut queue, CompletionKind::Write);
        let third = push(&mut queue, CompletionKind::Write);
        assert!(queue.settle(third, Ok(())));
        assert_eq!(outcomes(&mut queue), [true], "the barrier");
        assert!(queue.settle(second, Ok(())));
        assert!(!queue.settle(first, Ok(())), "gone");
        assert_eq!(outcomes(&mut queue), [true, true]);
        assert!(queue.waiting.is_empty());
    }

    #[test]
    fn failed_write_fails_all_later_proposals() {
        let mut queue = CompletionQueue::default();
        let kinds = [
            CompletionKind::Write,
            CompletionKind::Write,
            CompletionKind::Barrier,
            CompletionKind::Write,
        ];
        let numbers = kinds.map(|kind| push(&mut queue, kind));
        queue.settle(numbers[0], Ok(()));
        let error = Error::new(Tag::IoError, "full");
        queue.settle(numbers[1], Err(error.clone()));
        assert!(queue.fail_after(numbers[1], &error));
        assert!(!queue.fail_after(numbers[3], &error));
        assert_eq!(outcomes(&mut queue), [true, false, false, false]);
    }
}
