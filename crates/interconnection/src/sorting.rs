//! Sorting that is compiled once.
//!
//! The standard library compiles its whole algorithm for each comparison, and for each iterator that is collected into
//! a B-tree. In this crate that would be a fifth of the code.

use std::cmp::Ordering;

/// Sorts like [`slice::sort_by`]: equal items keep their order.
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    for (one, other) in sorting_swaps(items.len(), &|a, b| compare(&items[a], &items[b])) {
        items.swap(one, other);
    }
}

/// Sorts like [`slice::sort_by_key`].
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |a, b| key(a).cmp(&key(b)));
}

/// Collects into a `BTreeMap` or `BTreeSet` by inserting each item.
pub fn collect<C: Default + Extend<T> + FromIterator<T>, T>(items: impl Iterator<Item = T>) -> C {
    let mut collection = C::default();
    collection.extend(items);
    collection
}

/// Returns the positions to swap, in order, to sort `count` items.
fn sorting_swaps(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut sources: Vec<usize> = (0..count).collect();
    sources.sort_by(|a, b| compare(*a, *b));
    let mut swaps = Vec::new();
    // Follows each cycle of the permutation. A finished position becomes its own source.
    for first in 0..count {
        let mut position = first;
        while sources[position] != first {
            swaps.push((position, sources[position]));
            position = std::mem::replace(&mut sources[position], position);
        }
        sources[position] = position;
    }
    swaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_short_lists_are_sorted_as_by_the_standard_library() {
        for length in 0..=6_u32 {
            for digits in 0..length.pow(length) {
                let item = |position| (digits / length.pow(position) % length, position);
                let mut items: Vec<_> = (0..length).map(item).collect();
                let mut expected = items.clone();
                expected.sort_by_key(|item| item.0);
                sort_by_key(&mut items, |item| item.0);
                assert_eq!(items, expected);
            }
        }
    }
}
