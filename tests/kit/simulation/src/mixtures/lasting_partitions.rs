//! Draws the links that fail in a lasting partition.

use ovsdb_file::testing::Random;

use crate::scenario::LastingPartition;

/// Selects a majority, mostly without the leader. Each link outside it works, fails in one direction, or fails in both.
pub(super) fn draw(random: &mut Random, members: usize) -> LastingPartition {
    let mut majority: Vec<usize> = (random.index(2)..members).collect();
    while majority.len() > members / 2 + 1 {
        majority.remove(random.index(majority.len()));
    }
    let links = (0..members).flat_map(|a| (0..a).map(move |b| (a, b)));
    let outside = links.filter(|(a, b)| !majority.contains(a) || !majority.contains(b));
    let blocked = outside.flat_map(|(a, b)| match random.below(6) {
        0 | 1 => vec![],
        2 => vec![(a, b)],
        3 => vec![(b, a)],
        _ => vec![(a, b), (b, a)],
    });
    LastingPartition {
        blocked: blocked.collect(),
        majority,
        has_write: random.coin(),
    }
}
