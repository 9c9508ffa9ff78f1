//! Checks the integrity of a whole database. The engine only checks changed rows.

use std::collections::{BTreeMap, BTreeSet};

use ovsdb::{Atom, BaseType, Column, TableId, Uuid};
use ovsdb_engine::{Row, Version};

/// Checks the numbers of rows and elements, unique indexes, and references.
pub(crate) fn check(version: &Version) {
    let mut referenced = BTreeSet::new();
    for (id, table) in version.tables() {
        let schema = version.schema().table(id);
        assert!(table.len() <= schema.max_rows as usize, "{}", schema.name);
        for index in &schema.indexes {
            let values = |row: &Row| -> Vec<String> {
                let values = index.iter().map(|column| row.get(*column));
                values.map(|value| format!("{value:?}")).collect()
            };
            let mut seen = BTreeMap::new();
            for row in table.rows() {
                let other = seen.insert(values(row), row.uuid());
                assert_eq!(
                    other, None,
                    "two rows of {} have the same index values",
                    schema.name
                );
            }
        }
        for row in table.rows() {
            for (column_id, column) in schema.own_columns() {
                let value = row.get(column_id);
                let column_type = &column.column_type;
                let max = column_type.max as usize;
                assert!((column_type.min as usize..=max).contains(&value.len()));
                for (table, uuid) in targets(column, row, BaseType::weak_reference, column_id) {
                    assert!(
                        version.row(table, &uuid).is_some(),
                        "dangling reference in {}",
                        column.name
                    );
                }
                for (table, uuid) in targets(column, row, BaseType::strong_reference, column_id) {
                    assert!(
                        version.row(table, &uuid).is_some(),
                        "dangling reference in {}",
                        column.name
                    );
                    // A row's reference to itself does not prevent its deletion.
                    if (table, uuid) != (id, row.uuid()) {
                        referenced.insert((table, uuid));
                    }
                }
            }
        }
    }
    for (id, table) in version.tables() {
        let schema = version.schema().table(id);
        if !schema.is_root {
            for row in table.rows() {
                let is_referenced = referenced.contains(&(id, row.uuid()));
                assert!(
                    is_referenced,
                    "unreferenced row {} in {}",
                    row.uuid(),
                    schema.name
                );
            }
        }
    }
}

/// Returns the rows that a column references strongly or weakly, as `kind` selects.
fn targets(
    column: &Column,
    row: &Row,
    kind: impl Fn(&BaseType) -> Option<TableId>,
    column_id: ovsdb::ColumnId,
) -> Vec<(TableId, Uuid)> {
    let column_type = &column.column_type;
    let value = row.get(column_id);
    let mut found = Vec::new();
    let mut add = |base: Option<&BaseType>, atom: &Atom| {
        found.extend(base.and_then(&kind).zip(atom.as_uuid()));
    };
    for atom in value.atoms() {
        add(Some(&column_type.key), atom);
    }
    for (key, value) in value.pairs() {
        add(Some(&column_type.key), key);
        add(column_type.value.as_ref(), value);
    }
    found
}
