//! Returns the memory of deleted rows, which a hash table would keep for ever.

use std::collections::HashMap;
use std::hash::Hash;

/// Capacity up to which a table is too small to matter.
const MIN_CAPACITY: usize = 64;

/// Shrinks a table that is mostly empty. It keeps room to grow, so that rows that come and go do not resize it each time.
pub fn shrink_if_sparse<K: Eq + Hash, V>(table: &mut HashMap<K, V>) {
    if table.capacity() > MIN_CAPACITY.max(table.len() * 4) {
        table.shrink_to(table.len() * 2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mostly_empty_table_shrinks() {
        let mut table: HashMap<u32, ()> = HashMap::with_capacity(3000);
        table.extend((0..1500).map(|key| (key, ())));
        shrink_if_sparse(&mut table);
        assert!(table.capacity() >= 3000);
        for key in 10..1500 {
            table.remove(&key);
            shrink_if_sparse(&mut table);
        }
        assert!(table.len() == 10 && table.capacity() <= MIN_CAPACITY);
    }
}
