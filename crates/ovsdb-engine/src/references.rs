//! Referential integrity (RFC 7047 section 3.2, `refTable`).
//!
//! A row with strong references cannot be deleted. A row outside the root set is deleted with its last strong
//! reference. Weak references are removed when their row is deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ovsdb::{Atom, BaseType, Column, ColumnId, Datum, Error, Schema, TableId, Tag, Uuid};

use crate::draft::Draft;
use crate::row::Row;
use crate::table::WeakReference;

type RowId = (TableId, Uuid);

/// Checks the strong references of a draft, deletes rows outside the root set that have none, and removes dangling
/// weak references.
pub(crate) fn check_references(draft: &mut Draft) -> Result<(), Error> {
    let schema = draft.version.schema().clone();
    let mut counts = StrongCounts::default();
    count_strong_references(draft, &schema, &mut counts)?;
    check_deleted_rows(draft, &schema, &counts)?;
    delete_unreferenced_rows(draft, &schema, &mut counts)?;
    check_row_counts(draft, &schema)?;
    while remove_dangling_weak_references(draft, &schema, &mut counts)? {
        // A pair of a map can contain a weak and a strong reference. Removing the pair can remove the last strong
        // reference to a row.
        delete_unreferenced_rows(draft, &schema, &mut counts)?;
    }
    for ((table, uuid), count) in counts.0 {
        draft
            .version
            .table_mut(table)
            .set_strong_references(uuid, count);
    }
    update_weak_references(draft, &schema);
    Ok(())
}

/// The numbers of strong references to rows, for rows where the transaction changes them.
#[derive(Debug, Default)]
struct StrongCounts(BTreeMap<RowId, u64>);

impl StrongCounts {
    /// Returns the number of strong references to a row.
    fn get(&self, draft: &Draft, row: RowId) -> u64 {
        let stored = || draft.version.table(row.0).strong_references(&row.1);
        self.0.get(&row).copied().unwrap_or_else(stored)
    }

    /// Adds `delta` to the number of strong references to a row, and returns the new number.
    fn change(&mut self, draft: &Draft, row: RowId, delta: i64) -> u64 {
        let count = self.get(draft, row).saturating_add_signed(delta);
        self.0.insert(row, count);
        count
    }
}

/// A function that returns the table that a type refers to, for either strong or weak references.
type ReferencedTable = fn(&BaseType) -> Option<TableId>;
const STRONG: ReferencedTable = BaseType::strong_reference;
const WEAK: ReferencedTable = BaseType::weak_reference;

/// Returns the rows that a key and its value refer to.
fn referenced_rows(
    column: &Column,
    key: &Atom,
    value: Option<&Atom>,
    kind: ReferencedTable,
) -> impl Iterator<Item = RowId> + use<> {
    let column_type = &column.column_type;
    let of_key = kind(&column_type.key).zip(key.as_uuid());
    let of_value = column_type
        .value
        .as_ref()
        .and_then(kind)
        .zip(value.and_then(Atom::as_uuid));
    of_key.into_iter().chain(of_value)
}

/// Returns the other rows that a row refers to, once for each reference. Its references to itself disappear with it.
fn references_of(
    schema: &Schema,
    table: TableId,
    row: &Row,
    columns: &[ColumnId],
    kind: ReferencedTable,
) -> impl Iterator<Item = RowId> {
    columns
        .iter()
        .flat_map(move |&id| {
            let column = schema.table(table).column(id);
            let elements = row.get(id).elements();
            elements.flat_map(move |(key, value)| referenced_rows(column, key, value, kind))
        })
        .filter(move |target| *target != (table, row.uuid()))
}

/// Counts the strong references that the transaction adds and removes. Fails if an added one refers to a row that
/// does not exist.
fn count_strong_references(
    draft: &Draft,
    schema: &Schema,
    counts: &mut StrongCounts,
) -> Result<(), Error> {
    for ((table, uuid), change) in &draft.touched {
        let table_schema = schema.table(*table);
        for &id in &table_schema.strong_columns {
            let column = table_schema.column(id);
            let (before, after) = values(change.old.as_ref(), change.new.as_ref(), id);
            let (mut added, mut removed) = (Vec::new(), Vec::new());
            Datum::compare(
                before,
                after,
                |key, value| removed.extend(referenced_rows(column, key, value, STRONG)),
                |key, value| added.extend(referenced_rows(column, key, value, STRONG)),
            );
            // A row's references to itself do not count, as they must not prevent its deletion.
            let itself = (*table, *uuid);
            for target in removed.into_iter().filter(|target| *target != itself) {
                counts.change(draft, target, -1);
            }
            for target in added.into_iter().filter(|target| *target != itself) {
                if draft.row(target.0, &target.1).is_none()
                    && draft.old(target.0, &target.1).is_none()
                {
                    return Err(Error::new(
                        Tag::ReferentialIntegrityViolation,
                        format!(
                            "Table {} column {} row {uuid} references nonexistent row {} in \
                             table {}.",
                            table_schema.name,
                            column.name,
                            target.1,
                            schema.table(target.0).name
                        ),
                    ));
                }
                counts.change(draft, target, 1);
            }
        }
    }
    Ok(())
}

/// Returns the old and the new value of a column; empty ones if the row did not or does not exist.
fn values<'a>(
    old: Option<&'a Arc<Row>>,
    new: Option<&'a Arc<Row>>,
    column: ColumnId,
) -> (&'a Datum, &'a Datum) {
    let value = |row: Option<&'a Arc<Row>>| row.map_or(&Datum::Empty, |row| row.get(column));
    (value(old), value(new))
}

/// Checks that the transaction deletes no rows with strong references.
fn check_deleted_rows(draft: &Draft, schema: &Schema, counts: &StrongCounts) -> Result<(), Error> {
    for ((table, uuid), change) in &draft.touched {
        if change.new.is_some() {
            continue;
        }
        let count = counts.get(draft, (*table, *uuid));
        if count > 0 {
            return Err(Error::new(
                Tag::ReferentialIntegrityViolation,
                format!(
                    "cannot delete {} row {uuid} because of {count} remaining reference(s)",
                    schema.table(*table).name
                ),
            ));
        }
    }
    Ok(())
}

/// Deletes rows outside the root set that have no strong references, including rows whose last reference is in another
/// deleted row.
fn delete_unreferenced_rows(
    draft: &mut Draft,
    schema: &Schema,
    counts: &mut StrongCounts,
) -> Result<(), Error> {
    let mut candidates: Vec<RowId> = draft
        .touched
        .keys()
        .chain(counts.0.keys())
        .filter(|(table, _)| !schema.table(*table).is_root)
        .copied()
        .collect();
    while let Some((table, uuid)) = candidates.pop() {
        if schema.table(table).is_root || counts.get(draft, (table, uuid)) > 0 {
            continue;
        }
        let Some(row) = draft.row(table, &uuid).cloned() else {
            continue;
        };
        draft.delete(table, &uuid);
        let columns = &schema.table(table).strong_columns;
        for target in references_of(schema, table, &row, columns, STRONG) {
            if counts.change(draft, target, -1) == 0 {
                candidates.push(target);
            }
        }
    }
    Ok(())
}

/// Checks that no table has more rows than its `maxRows`.
pub(crate) fn check_row_counts(draft: &Draft, schema: &Schema) -> Result<(), Error> {
    let mut checked = None;
    for (table, _) in draft.touched.keys() {
        if checked.replace(*table) == Some(*table) {
            continue;
        }
        let rows = draft.version.table(*table).len();
        let table = schema.table(*table);
        if rows > table.max_rows as usize {
            return Err(Error::constraint(format!(
                "transaction causes \"{}\" table to contain {rows} rows, greater than the \
                 schema-defined limit of {} row(s)",
                table.name, table.max_rows
            )));
        }
    }
    Ok(())
}

/// Removes weak references to rows that do not exist.
///
/// Only rows that the transaction has modified and rows that refer to deleted rows can contain them. Returns whether
/// another row has lost its last strong reference, because it was in the same pair of a map.
fn remove_dangling_weak_references(
    draft: &mut Draft,
    schema: &Schema,
    counts: &mut StrongCounts,
) -> Result<bool, Error> {
    let mut candidates: BTreeSet<RowId> = BTreeSet::new();
    for ((table, uuid), change) in &draft.touched {
        if change.new.is_some() {
            if !schema.table(*table).weak_columns.is_empty() {
                candidates.insert((*table, *uuid));
            }
            continue;
        }
        let sources = draft.version.table(*table).weak_references(*uuid);
        candidates.extend(sources.map(|weak| (weak.source_table, weak.source)));
    }
    let mut lost_last_reference = false;
    for (table, uuid) in candidates {
        let Some(row) = draft.row(table, &uuid).cloned() else {
            continue;
        };
        let mut cleaned: Option<Row> = None;
        for &id in &schema.table(table).weak_columns {
            let column = schema.table(table).column(id);
            let dangles = |key: &Atom, value: Option<&Atom>| {
                referenced_rows(column, key, value, WEAK)
                    .any(|(table, target)| draft.row(table, &target).is_none())
            };
            let before = row.get(id);
            let after = before.retain(|key, value| !dangles(key, value));
            if after.len() == before.len() {
                continue;
            }
            if after.len() < column.column_type.min as usize {
                return Err(empty_column_error(
                    draft,
                    (table, uuid),
                    column,
                    before,
                    &after,
                ));
            }
            Datum::compare(
                before,
                &after,
                |key, value| {
                    for target in referenced_rows(column, key, value, STRONG) {
                        lost_last_reference |=
                            target != (table, uuid) && counts.change(draft, target, -1) == 0;
                    }
                },
                |_, _| {},
            );
            cleaned.get_or_insert_with(|| (*row).clone()).set(id, after);
        }
        if let Some(cleaned) = cleaned {
            draft.put(table, Arc::new(cleaned));
        }
    }
    Ok(lost_last_reference)
}

fn empty_column_error(
    draft: &Draft,
    (table, uuid): RowId,
    column: &Column,
    before: &Datum,
    after: &Datum,
) -> Error {
    let schema = draft.version.schema();
    let table_name = &schema.table(table).name;
    let inserted = draft.old(table, &uuid).is_none();
    let name = &column.name;
    let has_nil_reference = before
        .elements()
        .flat_map(|(key, value)| referenced_rows(column, key, value, WEAK))
        .any(|(_, target)| target.is_nil());
    if has_nil_reference && inserted {
        return Error::constraint(format!(
            "Weak reference column \"{name}\" in \"{table_name}\" row {uuid} (inserted within \
             this transaction) contained all-zeros UUID (probably as the default value for this \
             column) but deleting this value caused a constraint volation because this column \
             is not allowed to be empty."
        ));
    }
    let inserted = if inserted {
        "(inserted within this transaction) "
    } else {
        ""
    };
    Error::constraint(format!(
        "Deletion of {} weak reference(s) to deleted (or never-existing) rows from column \
         \"{name}\" in \"{table_name}\" row {uuid} {inserted}caused this column to become empty, \
         but constraints on this column disallow an empty column.",
        before.len() - after.len()
    ))
}

/// Updates the tables' indexes of weak references.
fn update_weak_references(draft: &mut Draft, schema: &Schema) {
    for (&(table, source), change) in &draft.touched {
        let columns = &schema.table(table).weak_columns;
        if columns.is_empty() {
            continue;
        }
        let [before, after] = [&change.old, &change.new].map(|row| -> BTreeSet<RowId> {
            let targets = |row| references_of(schema, table, row, columns, WEAK);
            row.as_deref().into_iter().flat_map(targets).collect()
        });
        for changed @ &(target_table, target) in before.symmetric_difference(&after) {
            let reference = WeakReference {
                target,
                source_table: table,
                source,
            };
            let targets = draft.version.table_mut(target_table);
            targets.set_weak_reference(reference, after.contains(changed));
        }
    }
}
