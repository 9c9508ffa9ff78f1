//! Restrictions that the engine's caller can impose on a transaction: hiding rows from the client, and reviewing the
//! transaction's changes.

use std::collections::{BTreeMap, BTreeSet};

use ovsdb::{ColumnId, Error, TableId, Uuid};

use crate::changes::RowChange;
use crate::draft::Draft;
use crate::placeholder::Placeholder;
use crate::row::Row;
use crate::transaction::Transaction;
use crate::version::Version;

/// Hides the private rows of some tables from all but their owners. The row itself says that it is private and whose it is,
/// so the filter gives the same answer for an old row at any time.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RowFilter {
    /// The tables, each with a column that is a map of strings.
    pub columns: Vec<(TableId, ColumnId)>,
    /// The key in that column that makes a row private. Its value is the owner.
    pub key: &'static str,
    /// The owners whose private rows are shown.
    pub owners: BTreeSet<String>,
}

impl RowFilter {
    /// Returns the tables that can have private rows.
    pub fn tables(&self) -> impl Iterator<Item = TableId> {
        self.columns.iter().map(|(table, _)| *table)
    }

    /// Returns the owner of a private row, or `None` if the row is public.
    fn owner_of<'a>(&self, table: TableId, row: &'a Row) -> Option<&'a str> {
        let (_, column) = self.columns.iter().find(|(other, _)| *other == table)?;
        row.get(*column).map_value(self.key)
    }

    /// Returns the owners of the private rows among those that `rows_of` returns for each of the filter's tables.
    pub fn owners_among<'a, I: Iterator<Item = &'a Row>>(
        &self,
        rows_of: impl Fn(TableId) -> I,
    ) -> BTreeSet<String> {
        let of_table = |table| rows_of(table).filter_map(move |row| self.owner_of(table, row));
        let owners: BTreeSet<&str> = self.tables().flat_map(of_table).collect();
        owners.into_iter().map(str::to_owned).collect()
    }

    pub(crate) fn shows(&self, table: TableId, row: &Row) -> bool {
        self.owner_of(table, row)
            .is_none_or(|it| self.owners.contains(it))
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
        self.touched
            .iter()
            .map(|((table, _), change)| (*table, change))
    }

    /// Returns the changed rows of one table.
    pub fn changes_in(&self, table: TableId) -> impl Iterator<Item = &'a RowChange> + use<'a> {
        let rows = self
            .touched
            .range((table, Uuid::nil())..=(table, Uuid::max()));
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
    pub placeholder: Option<Placeholder>,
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
