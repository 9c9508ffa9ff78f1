//! What a program around the engine can impose on a transaction: rows that the client does not see, and a review of
//! its changes.

use std::collections::{BTreeMap, BTreeSet};

use ovsdb::{ColumnId, Error, TableId, Uuid};

use crate::changes::RowChange;
use crate::draft::Draft;
use crate::row::Row;
use crate::transaction::Transaction;
use crate::version::Version;

/// Hides the private rows of a table from all but their owners. The row itself says that it is private and whose it is,
/// so the filter gives the same answer for an old row at any time.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RowFilter {
    pub table: TableId,
    /// A map of strings.
    pub column: ColumnId,
    /// The key in `column` that makes a row private. Its value is the owner.
    pub key: &'static str,
    /// The owners whose private rows are shown.
    pub owners: BTreeSet<String>,
}

impl RowFilter {
    /// Returns the owner of a private row of the filter's table, or `None` if the row is public.
    pub fn owner_of<'a>(&self, row: &'a Row) -> Option<&'a str> {
        row.get(self.column).map_value(self.key)
    }

    /// Returns the owners of the private ones among rows of the filter's table.
    pub fn owners_among<'a>(&self, rows: impl Iterator<Item = &'a Row>) -> BTreeSet<String> {
        let owners: BTreeSet<&str> = rows.filter_map(|row| self.owner_of(row)).collect();
        owners.into_iter().map(str::to_owned).collect()
    }

    pub(crate) fn shows(&self, table: TableId, row: &Row) -> bool {
        table != self.table || (self.owner_of(row)).is_none_or(|it| self.owners.contains(it))
    }
}

/// A transaction that is about to commit. Garbage is collected and weak references are removed, but unique indexes are
/// not checked yet: their errors describe other rows.
#[derive(Clone, Copy)]
pub struct Proposed<'a> {
    pub transaction: &'a Transaction,
    pub before: &'a Version,
    pub after: &'a Version,
    touched: &'a BTreeMap<(TableId, Uuid), RowChange>,
}

impl<'a> Proposed<'a> {
    /// Returns all changed rows. A modified row still has its old `_version`.
    pub fn changes(&self) -> impl Iterator<Item = (TableId, &'a RowChange)> + use<'a> {
        (self.touched.iter()).map(|((table, _), change)| (*table, change))
    }

    /// Returns the changed rows of one table.
    pub fn changes_in(&self, table: TableId) -> impl Iterator<Item = &'a RowChange> + use<'a> {
        let rows = (self.touched).range((table, Uuid::nil())..=(table, Uuid::max()));
        rows.map(|(_, change)| change)
    }
}

/// Rows that replace those with the same UUIDs in the new version. They must have the same references.
pub type Amendments = Vec<(TableId, Row)>;

/// A function that rejects a transaction, or amends it.
pub type Review<'a> = &'a dyn Fn(Proposed<'_>) -> Result<Amendments, Error>;

/// The limits on one execution. The default has none.
#[derive(Clone, Copy, Default)]
pub struct Supervision<'a> {
    /// The filter for all `where` clauses. No operation finds, counts or changes a row that it hides.
    pub filter: Option<&'a RowFilter>,
    /// The review of a transaction whose operations have succeeded, even if it changes nothing.
    pub review: Option<Review<'a>>,
}

/// Has a draft reviewed, and amends it.
pub(crate) fn review_draft(
    review: Review<'_>,
    transaction: &Transaction,
    before: &Version,
    draft: &mut Draft,
) -> Result<(), Error> {
    let amendments = review(Proposed {
        transaction,
        before,
        after: &draft.version,
        touched: &draft.touched,
    })?;
    if amendments.is_empty() {
        return Ok(());
    }
    for (table, row) in amendments {
        let schema = before.schema().table(table);
        debug_assert!(
            draft.row(table, &row.uuid()).is_some_and(|present| {
                present.is_equal_in(&schema.strong_columns, &row)
                    && present.is_equal_in(&schema.weak_columns, &row)
            }),
            "references are checked already"
        );
        draft.put(table, row.into());
    }
    draft.drop_unchanged();
    Ok(())
}
