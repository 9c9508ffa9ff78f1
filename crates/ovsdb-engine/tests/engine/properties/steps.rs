//! Generators for random transactions.

use proptest::prelude::*;

/// The target of a random reference.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Target {
    /// The row with this index in the table, if there are that many.
    Row(usize),
    /// The row with this index among those that the transaction inserts into the table.
    New(usize),
    /// A row that does not exist.
    Missing,
}

/// A random operation.
#[derive(Debug, Clone)]
pub(crate) enum Step {
    /// Inserts a row into `Root`.
    Root { name: u8, a: u8, b: u8 },
    /// Inserts a row into `Kid`.
    Kid {
        n: u8,
        next: Option<Target>,
        owner: Vec<Target>,
    },
    /// Updates a column with references in `Root`.
    Set {
        row: usize,
        column: &'static str,
        targets: Vec<Target>,
        values: Vec<Target>,
    },
    /// Updates a column with numbers in `Root`.
    Number {
        row: usize,
        column: &'static str,
        to: u8,
    },
    /// Updates the column `next` in `Kid`.
    Next { row: usize, next: Option<Target> },
    /// Swaps the names of two rows in `Root`.
    Swap(usize, usize),
    /// Deletes a row.
    Delete { table: &'static str, row: usize },
    /// Inserts or deletes a pair in the column `tags` of `Root`.
    Tags {
        row: usize,
        insert: bool,
        key: u8,
        value: u8,
    },
}

fn target() -> impl Strategy<Value = Target> {
    prop_oneof![
        8 => (0usize..12).prop_map(Target::Row),
        4 => (0usize..3).prop_map(Target::New),
        1 => Just(Target::Missing),
    ]
}

fn targets() -> impl Strategy<Value = Vec<Target>> {
    proptest::collection::vec(target(), 0..4)
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0u8..20, 0u8..4, 0u8..9).prop_map(|(name, a, b)| Step::Root { name, a, b }),
        4 => (0u8..9, proptest::option::of(target()), proptest::collection::vec(target(), 0..3))
            .prop_map(|(n, next, owner)| Step::Kid { n, next, owner }),
        8 => (0usize..12, proptest::sample::select(vec!["kids", "friends", "must", "map"]), targets(), targets())
            .prop_map(|(row, column, targets, values)| Step::Set { row, column, targets, values }),
        2 => (0usize..12, proptest::sample::select(vec!["a", "b", "scratch"]), 0u8..9)
            .prop_map(|(row, column, to)| Step::Number { row, column, to }),
        2 => (0usize..12, proptest::option::of(target())).prop_map(|(row, next)| Step::Next { row, next }),
        2 => (0usize..12, 0usize..12).prop_map(|(x, y)| Step::Swap(x, y)),
        2 => (proptest::sample::select(vec!["Root", "Kid"]), 0usize..12)
            .prop_map(|(table, row)| Step::Delete { table, row }),
        2 => (0usize..12, any::<bool>(), 0u8..4, 0u8..3)
            .prop_map(|(row, insert, key, value)| Step::Tags { row, insert, key, value }),
    ]
}

/// Generates up to `end` - 1 transactions.
pub(crate) fn transactions(end: usize) -> impl Strategy<Value = Vec<Vec<Step>>> {
    proptest::collection::vec(proptest::collection::vec(step(), 1..7), 1..end)
}
