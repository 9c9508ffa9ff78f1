//! The data of a unique index: rows by the hash of their values in its columns.

use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::sync::LazyLock;

use imbl::{OrdMap, OrdSet};
use ovsdb::{Datum, Uuid};

/// It has a random key, so that clients cannot choose values that collide.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Returns the hash of the values in the columns of an index.
pub(crate) fn index_hash<'a>(values: impl Iterator<Item = &'a Datum>) -> u64 {
    let mut hasher = HASHER.build_hasher();
    values.for_each(|value| value.hash(&mut hasher));
    hasher.finish()
}

/// Rows by hash. Rows with equal hashes must be compared by value.
#[derive(Debug, Clone, Default)]
pub(crate) struct Index {
    /// The row with the lowest UUID for each hash.
    first: OrdMap<u64, Uuid>,
    /// The other rows. Outside a transaction there is hardly ever one.
    others: OrdSet<(u64, Uuid)>,
}

impl Index {
    pub(crate) fn insert(&mut self, hash: u64, row: Uuid) {
        if let Some(other) = self.first.insert(hash, row) {
            self.first.insert(hash, row.min(other));
            self.others.insert((hash, row.max(other)));
        }
    }

    /// Removes a row, which must be in the index.
    pub(crate) fn remove(&mut self, hash: u64, row: Uuid) {
        if self.others.remove(&(hash, row)).is_none() {
            self.first.remove(&hash);
            let next = self.find(hash).next();
            self.first
                .extend(next.and_then(|next| self.others.remove(&(hash, next))));
        }
    }

    /// Returns the rows with a hash, sorted by UUID.
    pub(crate) fn find(&self, hash: u64) -> impl Iterator<Item = Uuid> {
        let others = self.others.range((hash, Uuid::nil())..=(hash, Uuid::max()));
        let first = self.first.get(&hash).copied();
        first.into_iter().chain(others.map(|(_, row)| *row))
    }

    pub(crate) fn has_equal_hashes(&self) -> bool {
        !self.others.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn index_has_the_rows_of_a_plain_set(steps in prop::collection::vec((0..3_u64, 0..4_u128), 0..40)) {
            let (mut index, mut model) = (Index::default(), BTreeSet::new());
            for (hash, row) in steps {
                let row = Uuid::from_u128(row);
                if model.remove(&(hash, row)) {
                    index.remove(hash, row);
                } else {
                    model.insert((hash, row));
                    index.insert(hash, row);
                }
                let found = (0..3).flat_map(|hash| index.find(hash).map(move |row| (hash, row)));
                prop_assert!(found.eq(model.iter().copied()));
                let hashes: BTreeSet<u64> = model.iter().map(|(hash, _)| *hash).collect();
                prop_assert_eq!(index.has_equal_hashes(), hashes.len() < model.len());
            }
        }
    }
}
