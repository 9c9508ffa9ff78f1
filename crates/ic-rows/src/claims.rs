//! Tracks the owners of values that should be unique, such as addresses, and finds the values with several owners.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::row::RowId;

/// Keys with their owners, and those that have several owners. A change costs the logarithm of their number.
#[derive(Debug)]
pub struct Claims<K> {
    /// Key and owner, and how often the owner has the key.
    claims: BTreeMap<(K, RowId), usize>,
    shared: BTreeSet<K>,
}

impl<K> Default for Claims<K> {
    fn default() -> Claims<K> {
        Claims {
            claims: BTreeMap::new(),
            shared: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone> Claims<K> {
    /// Adds a claim, or removes it.
    pub fn set(&mut self, key: K, owner: RowId, is_present: bool) {
        count_key(&mut self.claims, (key.clone(), owner), is_present);
        if self.owners(&key).nth(1).is_some() {
            self.shared.insert(key);
        } else {
            self.shared.remove(&key);
        }
    }

    fn owners(&self, key: &K) -> impl Iterator<Item = RowId> + '_ {
        let range = (key.clone(), 0)..=(key.clone(), RowId::MAX);
        self.claims.range(range).map(|((_, owner), _)| *owner)
    }

    /// Returns the keys with several owners, and these owners.
    pub fn shared(&self) -> impl Iterator<Item = (&K, Vec<RowId>)> + '_ {
        let shared = self.shared.iter();
        shared.map(|key| (key, self.owners(key).collect()))
    }
}

/// Counts something that was added or removed.
pub fn count(count: &mut usize, is_present: bool) {
    *count = if is_present {
        *count + 1
    } else {
        count.saturating_sub(1)
    };
}

/// Counts something that was added or removed under a key. A key whose count is 0 is removed.
pub fn count_key<K: Ord>(counts: &mut BTreeMap<K, usize>, key: K, is_present: bool) {
    match counts.entry(key) {
        entry if is_present => *entry.or_default() += 1,
        Entry::Occupied(entry) if *entry.get() == 1 => drop(entry.remove()),
        Entry::Occupied(mut entry) => *entry.get_mut() -= 1,
        Entry::Vacant(_) => debug_assert!(false, "only what was added is removed"),
    }
}

pub fn set<T: Ord>(ids: &mut BTreeSet<T>, id: T, is_present: bool) {
    if is_present {
        ids.insert(id);
    } else {
        ids.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_several_owners_are_shared() {
        let mut claims = Claims::default();
        claims.set('a', 1, true);
        claims.set('a', 1, true);
        claims.set('b', 2, true);
        assert_eq!(claims.shared().count(), 0);
        claims.set('a', 3, true);
        claims.set('a', 1, false);
        let shared: Vec<_> = claims.shared().collect();
        assert_eq!(shared, [(&'a', vec![1, 3])]);
        claims.set('a', 1, false);
        assert_eq!(claims.shared().count(), 0);
    }
}
