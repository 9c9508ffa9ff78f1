//! The working copy of a database version, which a transaction modifies before it commits.

use std::collections::BTreeMap;
use std::sync::Arc;

use ovsdb::{TableId, Uuid};

use crate::changes::RowChange;
use crate::row::Row;
use crate::version::Version;

/// Memory for each changed row in `touched` and in the resulting changes, in bytes.
const CHANGE_SIZE: usize = 112;

/// A version that a transaction modifies. Dropping the draft rolls the transaction back.
#[derive(Debug, Clone)]
pub(crate) struct Draft {
    pub(crate) version: Version,
    /// The modified rows, before the transaction and now.
    pub(crate) touched: BTreeMap<(TableId, Uuid), RowChange>,
    /// Size of the version before the transaction, in bytes.
    old_size: usize,
    /// Size of the copies of modified rows without their values, in bytes.
    copied: usize,
}

impl Draft {
    pub(crate) fn new(version: Version) -> Self {
        Draft {
            old_size: version.size(),
            version,
            touched: BTreeMap::new(),
            copied: 0,
        }
    }

    /// Returns the approximate memory that the changes use in bytes. `request` is the size of the parsed request, whose
    /// values the rows share. What exceeds it is either new or repeated in many rows, and counts in both cases: a
    /// server that reads the record has a copy for each row.
    pub(crate) fn memory(&self, request: usize) -> usize {
        let growth = self.version.size().saturating_sub(self.old_size);
        self.touched.len() * CHANGE_SIZE + self.copied + growth.saturating_sub(request)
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
        let first_change = || {
            if let (Some(_), Some(new)) = (&old, &new) {
                self.copied += Row::base_size(new.columns().len());
            }
            RowChange {
                uuid,
                old,
                new: None,
            }
        };
        let change = change.or_insert_with(first_change);
        change.new = new;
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
