//! The modified version of a transaction that has not committed yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use ovsdb::{TableId, Uuid};

use crate::changes::RowChange;
use crate::row::Row;
use crate::version::Version;

/// A version that a transaction modifies. Dropping the draft rolls the transaction back.
#[derive(Debug, Clone)]
pub(crate) struct Draft {
    pub(crate) version: Version,
    /// The modified rows, before the transaction and now.
    pub(crate) touched: BTreeMap<(TableId, Uuid), RowChange>,
}

impl Draft {
    pub(crate) fn new(version: Version) -> Self {
        Draft {
            version,
            touched: BTreeMap::new(),
        }
    }

    pub(crate) fn row(&self, table: TableId, uuid: &Uuid) -> Option<&Arc<Row>> {
        self.version.row(table, uuid)
    }

    /// Returns the row as it was before the transaction.
    pub(crate) fn old(&self, table: TableId, uuid: &Uuid) -> Option<&Arc<Row>> {
        match self.touched.get(&(table, *uuid)) {
            Some(change) => change.old.as_ref(),
            None => self.version.row(table, uuid),
        }
    }

    /// Inserts a row, or replaces the row with the same UUID.
    pub(crate) fn put(&mut self, table: TableId, row: Arc<Row>) {
        self.set(table, row.uuid(), Some(row));
    }

    pub(crate) fn delete(&mut self, table: TableId, uuid: &Uuid) {
        self.set(table, *uuid, None);
        // A row that this transaction inserted is not a change after its deletion.
        if self.old(table, uuid).is_none() {
            self.touched.remove(&(table, *uuid));
        }
    }

    fn set(&mut self, table: TableId, uuid: Uuid, new: Option<Arc<Row>>) {
        let old = self.version.set_row(table, uuid, new.as_ref());
        let change = self.touched.entry((table, uuid));
        change
            .or_insert(RowChange {
                uuid,
                old,
                new: None,
            })
            .new = new;
    }

    /// Removes rows from `touched` that are equal to their state before the transaction.
    ///
    /// The version gets the original object of such a row back, so that it is shared with older versions.
    pub(crate) fn drop_unchanged(&mut self) {
        self.touched.retain(|(table, uuid), change| {
            let is_changed = change.old != change.new;
            if !is_changed {
                self.version.set_row(*table, *uuid, change.old.as_ref());
            }
            is_changed
        });
    }
}
