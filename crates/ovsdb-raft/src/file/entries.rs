//! Log entries in memory.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use uuid::Uuid;

use crate::entry::{Entry, Index, Payload, Servers, Term};

/// Position of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Position {
    pub term: Term,
    pub index: Index,
}

/// Consecutive log entries that follow the position [`Entries::preceding`].
#[derive(Debug, Clone, Default)]
pub struct Entries {
    preceding: Position,
    entries: VecDeque<Arc<Entry>>,
    /// The subset of `entries` that changes the membership or the election timer.
    settings: VecDeque<Arc<Entry>>,
}

impl Entries {
    /// Returns an empty list for the entries after `preceding`.
    pub fn starting_after(preceding: Position) -> Entries {
        Entries {
            preceding,
            ..Entries::default()
        }
    }

    /// Returns the position before the first entry in memory.
    pub fn preceding(&self) -> Position {
        self.preceding
    }

    /// Returns the position of the last entry, or [`Entries::preceding`] if there are no entries.
    pub fn last(&self) -> Position {
        self.entries.back().map_or(self.preceding, |e| position(e))
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the entry at `index`, if it is in memory.
    pub fn get(&self, index: Index) -> Option<&Arc<Entry>> {
        let entry = self.entries.get(self.offset(index)?)?;
        debug_assert_eq!(entry.index, index, "the log has no gaps");
        Some(entry)
    }

    /// Returns the term at `index`, if that is [`Entries::preceding`] or the index of an entry in memory.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.preceding.index {
            return Some(self.preceding.term);
        }
        self.get(index).map(|entry| entry.term)
    }

    /// Returns the entries in memory within a range of indexes, up to about `max_bytes` of data. Returns at least one
    /// entry if the range has any.
    pub fn range(&self, range: Range<Index>, max_bytes: usize) -> Vec<Arc<Entry>> {
        let mut bytes = 0_usize;
        let mut found = Vec::new();
        let start = range.start.max(self.preceding.index.saturating_add(1));
        let Some(first) = self.offset(start) else {
            return found;
        };
        for entry in self.entries.iter().skip(first) {
            bytes = bytes.saturating_add(size(entry));
            if entry.index >= range.end || (bytes > max_bytes && !found.is_empty()) {
                break;
            }
            found.push(entry.clone());
        }
        found
    }

    pub fn entries_after(&self, index: Index) -> Vec<Arc<Entry>> {
        let skipped = index.saturating_sub(self.preceding.index);
        let skipped = usize::try_from(skipped).unwrap_or(usize::MAX);
        self.entries.iter().skip(skipped).cloned().collect()
    }

    /// Returns the lowest `start` such that the in-memory entries in `(start, index]` total at most `max_bytes`.
    pub fn start_of_last_bytes(&self, index: Index, max_bytes: usize) -> Index {
        let count = self.entries.partition_point(|entry| entry.index <= index);
        let mut bytes = 0_usize;
        let first_excess = self.entries.range(..count).rev().find(|entry| {
            bytes = bytes.saturating_add(size(entry));
            bytes > max_bytes
        });
        first_excess.map_or(self.preceding.index, |entry| entry.index)
    }

    /// Returns all entries in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<Entry>> {
        self.entries.iter()
    }

    /// Appends an entry if it follows the last one.
    pub fn push(&mut self, entry: Arc<Entry>) -> Result<(), EntryOrderError> {
        self.check_next(&entry, self.last())?;
        if matches!(
            entry.payload,
            Payload::Servers(_) | Payload::ElectionTimer(_)
        ) {
            self.settings.push_back(entry.clone());
        }
        self.entries.push_back(entry);
        Ok(())
    }

    /// Stores an entry at its index, replacing any existing entries from that index on. If the entry does not follow
    /// the preceding one, nothing changes.
    pub fn replace_from(&mut self, entry: Arc<Entry>) -> Result<(), EntryOrderError> {
        let index = entry.index.saturating_sub(1);
        let previous = match self.term_at(index) {
            Some(term) => Position { term, index },
            None => self.last(),
        };
        self.check_next(&entry, previous)?;
        self.truncate_after(index);
        self.push(entry)
    }

    /// Checks that `entries` can be appended in this order.
    pub fn check_order(&self, entries: &[Arc<Entry>]) -> Result<(), EntryOrderError> {
        let mut last = self.last();
        for entry in entries {
            self.check_next(entry, last)?;
            last = position(entry);
        }
        Ok(())
    }

    fn check_next(&self, entry: &Entry, last: Position) -> Result<(), EntryOrderError> {
        if last.index.checked_add(1) != Some(entry.index) {
            return Err(EntryOrderError::Index {
                index: entry.index,
                last: last.index,
            });
        }
        if entry.term < last.term {
            return Err(EntryOrderError::Term {
                index: entry.index,
                term: entry.term,
                previous: last.term,
            });
        }
        Ok(())
    }

    /// Removes all entries after `index`.
    pub fn truncate_after(&mut self, index: Index) {
        for entries in [&mut self.entries, &mut self.settings] {
            while entries.pop_back_if(|entry| entry.index > index).is_some() {}
        }
    }

    /// Removes all entries up to and including `index`.
    pub fn drop_through(&mut self, index: Index) {
        self.settings.retain(|entry| entry.index > index);
        while let Some(entry) = self.entries.pop_front_if(|entry| entry.index <= index) {
            debug_assert_eq!(entry.index - 1, self.preceding.index);
            debug_assert!(entry.term >= self.preceding.term);
            self.preceding = position(&entry);
        }
    }

    /// Returns the members as of `index`, or `None` if no entry in memory up to `index` lists them.
    pub fn servers_at(&self, index: Index) -> Option<&Servers> {
        newest_first(&self.settings, index).find_map(|payload| match payload {
            Payload::Servers(servers) => Some(servers),
            _ => None,
        })
    }

    /// Returns the election timer as of `index` in milliseconds, or `None` if no entry in memory up to `index` sets it.
    pub fn election_timer_at(&self, index: Index) -> Option<u64> {
        newest_first(&self.settings, index).find_map(|payload| match payload {
            Payload::ElectionTimer(timer) => Some(*timer),
            _ => None,
        })
    }

    /// Returns the ID of the last transaction up to `index`, or `None` if it is not in memory.
    pub fn eid_at(&self, index: Index) -> Option<Uuid> {
        newest_first(&self.entries, index).find_map(Payload::eid)
    }

    fn offset(&self, index: Index) -> Option<usize> {
        let offset = index.checked_sub(self.preceding.index)?.checked_sub(1)?;
        usize::try_from(offset).ok()
    }
}

/// Reason why an entry cannot follow the preceding one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EntryOrderError {
    /// The entry does not have the next index.
    #[error("an entry with index {index} does not follow index {last}")]
    Index {
        index: Index,
        /// Index of the preceding entry.
        last: Index,
    },
    /// The entry has a lower term than the preceding one.
    #[error(
        "the entry with index {index} has term {term}, which precedes the previous entry's term {previous}"
    )]
    Term {
        index: Index,
        term: Term,
        /// Term of the preceding entry.
        previous: Term,
    },
}

/// Returns the payloads of the entries up to `index`, newest first.
fn newest_first(entries: &VecDeque<Arc<Entry>>, index: Index) -> impl Iterator<Item = &Payload> {
    let count = entries.partition_point(|entry| entry.index <= index);
    entries.range(..count).rev().map(|entry| &entry.payload)
}

fn position(entry: &Entry) -> Position {
    Position {
        term: entry.term,
        index: entry.index,
    }
}

/// Returns the approximate size of an entry in a file or a message, in bytes.
pub fn size(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        Payload::Empty => 0,
        Payload::Data { data, .. } => data.len() + 50,
        Payload::Servers(servers) => servers.values().map(|address| address.len() + 45).sum(),
        Payload::ElectionTimer(_) => 30,
    };
    payload + 60
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn entry(term: Term, index: Index) -> Arc<Entry> {
        Arc::new(Entry {
            term,
            index,
            payload: Payload::ElectionTimer(index * 100),
        })
    }

    fn log(before: Index, n: u64) -> Entries {
        let mut entries = Entries::starting_after(Position {
            term: 1,
            index: before,
        });
        for i in 1..=n {
            entries.push(entry(2, before + i)).unwrap();
        }
        entries
    }

    #[test]
    fn entry_out_of_order_is_rejected() {
        let mut entries = log(5, 2);
        assert_eq!(
            entries.push(entry(2, 7)),
            Err(EntryOrderError::Index { index: 7, last: 7 })
        );
        assert_eq!(
            entries.push(entry(3, 9)),
            Err(EntryOrderError::Index { index: 9, last: 7 })
        );
        assert_eq!(
            entries.push(entry(1, 8)),
            Err(EntryOrderError::Term {
                index: 8,
                term: 1,
                previous: 2
            })
        );
        assert!(entries.check_order(&[entry(2, 8), entry(4, 9)]).is_ok());
        for wrong in [entry(1, 7), entry(2, 5), entry(2, 9)] {
            assert!(entries.replace_from(wrong).is_err());
            assert_eq!(entries.len(), 2, "a rejected entry changes nothing");
        }
        entries.replace_from(entry(3, 6)).unwrap();
        assert_eq!(entries.last(), Position { term: 3, index: 6 });
        assert!(entries.check_order(&[entry(4, 8), entry(3, 9)]).is_err());
        let mut full = Entries::starting_after(Position {
            term: 1,
            index: u64::MAX,
        });
        assert!(full.push(entry(1, 0)).is_err());
    }

    #[test]
    fn last_bytes_end_at_the_index_and_contain_whole_entries() {
        let (entries, one) = (log(5, 10), size(&entry(2, 6)));
        let start = |index, bytes| entries.start_of_last_bytes(index, bytes);
        assert_eq!([start(12, 3 * one), start(12, 3 * one - 1)], [9, 10]);
        assert_eq!([start(12, one - 1), start(12, usize::MAX)], [12, 5]);
        assert_eq!([start(3, 0), start(99, one)], [5, 14]);
    }

    proptest! {
        #[test]
        fn entries_behave_like_a_plain_list(before in 0..5_u64, n in 0..20_u64, cut in 0..30_u64, purge in 0..30_u64, from in 0..30_u64, to in 0..30_u64) {
            let mut entries = log(before, n);
            let mut plain: Vec<u64> = (before + 1..=before + n).collect();
            entries.truncate_after(cut);
            plain.retain(|i| *i <= cut);
            let last_before_purge = entries.last();
            entries.drop_through(purge);
            plain.retain(|i| *i > purge);
            prop_assert_eq!(entries.len(), plain.len());
            let expected: Vec<u64> = plain.iter().copied().filter(|i| (from..to).contains(i)).collect();
            let found: Vec<u64> = entries.range(from..to, usize::MAX).iter().map(|e| e.index).collect();
            prop_assert_eq!(&found, &expected);
            prop_assert_eq!(entries.range(from..to, 0).len(), expected.len().min(1));
            for i in 0..35 {
                prop_assert_eq!(entries.get(i).map(|e| e.index), plain.contains(&i).then_some(i));
                let timer = plain.iter().rfind(|index| **index <= i).map(|index| index * 100);
                prop_assert_eq!(entries.election_timer_at(i), timer);
            }
            prop_assert_eq!(entries.last(), last_before_purge);
            prop_assert_eq!(entries.term_at(entries.preceding().index), Some(entries.preceding().term));
        }
    }
}
