//! Memory statistics for `memory/show` (ovsdb-server(1)): counts of everything that can grow.

use std::collections::BTreeMap;

use ovsdb::{Atom, BaseType, TableSchema};
use ovsdb_engine::{Row, Version};

use crate::service::Service;

/// Counts by name.
pub type MemoryStats = BTreeMap<&'static str, usize>;

/// Statistics that are shown even if they are 0, as by `ovsdb-server`.
const ALWAYS: [&str; 2] = ["monitors", "n-weak-refs"];

/// Formats the statistics as one line, omitting most zeros.
pub fn line(memory_stats: &MemoryStats) -> String {
    let shown = memory_stats
        .iter()
        .filter(|(name, number)| **number > 0 || ALWAYS.contains(name));
    let words: Vec<String> = shown
        .map(|(name, number)| format!("{name}:{number}"))
        .collect();
    words.join(" ")
}

impl Service {
    /// Returns the memory statistics. This visits every row, and must not run on a thread that other tasks
    /// need.
    pub fn memory_stats(&self) -> MemoryStats {
        let mut memory_stats = MemoryStats::new();
        let mut add = |name, number| *memory_stats.entry(name).or_default() += number;
        for served in self.all_served() {
            let version = served.database.committed().version.clone();
            let row_stats = RowStats::of(&version);
            add("atoms", row_stats.atoms);
            add("cells", row_stats.cells);
            add("n-weak-refs", row_stats.weak_references);
            let (monitors, updates) = served.monitors.cached();
            add("monitors", monitors);
            add("json-caches", updates);
            let commits: Vec<_> = served.database.with_history(|history| {
                let commits = history.iter().map(|past| past.changes.clone());
                commits.collect()
            });
            add("txn-history", commits.len());
            for changes in commits {
                for table in &changes.tables {
                    let schema = changes.schema.table(table.table);
                    let rows = table.rows.iter();
                    let rows = rows.flat_map(|change| change.old.iter().chain(&change.new));
                    let number = rows.map(|row| atoms(schema, row)).sum();
                    add("txn-history-atoms", number);
                }
            }
        }
        add("sessions", self.session_count());
        add("triggers", self.session_registry.transactions());
        let backlog = self.counters.backlog.get();
        add("backlog", usize::try_from(backlog).unwrap_or(usize::MAX));
        memory_stats
    }
}

/// Numbers of items in the rows of a database.
#[derive(Default)]
struct RowStats {
    cells: usize,
    atoms: usize,
    weak_references: usize,
}

impl RowStats {
    fn of(version: &Version) -> RowStats {
        let mut row_stats = RowStats::default();
        for (id, table) in version.tables() {
            let schema = version.schema().table(id);
            row_stats.cells += table.len() * schema.columns.len();
            let weak = weak_columns(schema);
            for row in table.rows() {
                row_stats.atoms += atoms(schema, row);
                let weak = weak.iter().map(|weak| weak.count(row));
                row_stats.weak_references += weak.sum::<usize>();
            }
        }
        row_stats
    }
}

fn atoms(schema: &TableSchema, row: &Row) -> usize {
    let columns = schema.columns.iter().zip(row.columns());
    let numbers = columns.map(|(column, value)| {
        if column.column_type.is_map() {
            2 * value.len()
        } else {
            value.len()
        }
    });
    numbers.sum()
}

/// A column with weak references.
struct WeakColumn {
    index: usize,
    keys: bool,
    values: bool,
}

impl WeakColumn {
    /// Returns the number of references from a row to others. References to itself do not count, as in
    /// `ovsdb-server`.
    fn count(&self, row: &Row) -> usize {
        let to_others = |atom: &Atom| atom.as_uuid().is_some_and(|uuid| uuid != row.uuid());
        let value = &row.columns()[self.index];
        let atoms = value.atoms().iter().filter(|atom| to_others(atom)).count();
        let pairs = value.pairs().iter().map(|(key, value)| {
            usize::from(self.keys && to_others(key)) + usize::from(self.values && to_others(value))
        });
        atoms + pairs.sum::<usize>()
    }
}

fn weak_columns(schema: &TableSchema) -> Vec<WeakColumn> {
    let is_weak = |base: &BaseType| base.weak_reference().is_some();
    let columns = schema.columns.iter().enumerate();
    let weak = columns.map(|(index, column)| WeakColumn {
        index,
        keys: is_weak(&column.column_type.key),
        values: column.column_type.value.as_ref().is_some_and(is_weak),
    });
    weak.filter(|weak| weak.keys || weak.values).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_some_zeros_are_shown() {
        let memory_stats = MemoryStats::from([("monitors", 0), ("sessions", 0), ("cells", 3)]);
        assert_eq!(line(&memory_stats), "cells:3 monitors:0");
    }
}
