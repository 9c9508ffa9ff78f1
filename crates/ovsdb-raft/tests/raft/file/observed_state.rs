//! The state of a store or a file, for comparisons.

use std::collections::BTreeMap;

use ovsdb_raft::file::Replayed;
use uuid::Uuid;

/// State of a store or a file.
#[derive(Clone, Debug, PartialEq)]
pub struct ObservedState {
    pub term: u64,
    pub vote: Option<Uuid>,
    pub leader: Option<Uuid>,
    pub commit: u64,
    /// The term of each entry, by index. The payload follows from index and term.
    pub log: BTreeMap<u64, u64>,
    /// Index and term of the entry before the first one.
    pub start: (u64, u64),
}

impl ObservedState {
    pub fn of(state: &Replayed) -> ObservedState {
        let before = state.entries.preceding();
        ObservedState {
            term: state.term,
            vote: state.vote,
            leader: state.leader,
            commit: state.commit_index,
            log: state.entries.iter().map(|e| (e.index, e.term)).collect(),
            start: (before.index, before.term),
        }
    }

    pub fn last(&self) -> (u64, u64) {
        self.log
            .last_key_value()
            .map_or(self.start, |(index, term)| (*index, *term))
    }

    pub fn note_term(&mut self, term: u64) {
        if term > self.term {
            (self.term, self.vote, self.leader) = (term, None, None);
        }
    }

    /// Returns whether a store in the state `store` could have left a file in this state.
    pub fn can_result_from(&self, store: &ObservedState) -> bool {
        let start = self.start.0;
        let known = start == store.start.0 || store.log.get(&start) == Some(&self.start.1);
        let last = store.last().0;
        let stored: Vec<_> = store.log.range(start + 1..).collect();
        let observed: Vec<_> = self.log.range(..=last).collect();
        // The file may still contain removed entries, and a lower commit index.
        known
            && stored == observed
            && (self.term, self.vote) == (store.term, store.vote)
            && self.commit.max(start) <= store.commit
            && (self.leader == store.leader || self.leader.is_none())
    }
}
