//! Tables: rows, and indexes that make checks possible without a table scan.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use ovsdb::{ColumnId, TableId, TableSchema, Uuid};

use crate::changes::RowChange;
use crate::index::{Index, index_hash};
use crate::row::Row;

/// A weak reference to a row of the table that contains this entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WeakReference {
    /// The referenced row.
    pub(crate) target: Uuid,
    /// The table of the referring row.
    pub(crate) source_table: TableId,
    /// The referring row.
    pub(crate) source: Uuid,
}

/// A row's UUID as two numbers, which have the same order as its bytes and compare faster.
type RowKey = (u64, u64);

/// A table of a version. Clones are cheap, as they share unchanged data.
#[derive(Debug, Clone, Default)]
pub struct Table {
    rows: OrdMap<RowKey, Arc<Row>>,
    /// Sum of the sizes of the rows in bytes.
    size: usize,
    /// The unique indexes, in the order of the schema.
    pub(crate) indexes: Arc<[Index]>,
    /// The number of strong references from other rows to each row; rows without references are omitted.
    strong: OrdMap<Uuid, u64>,
    /// The weak references from other rows to rows of this table.
    weak: OrdSet<WeakReference>,
    /// An index of rows by the strings in one column, built on first use and dropped at the next change.
    names: OnceLock<Arc<NameIndex>>,
}

/// An index of rows by the strings in a column. For a map, these are the keys.
#[derive(Debug)]
struct NameIndex {
    column: ColumnId,
    rows: HashMap<Box<str>, Uuid>,
}

impl NameIndex {
    fn new<'a>(rows: impl Iterator<Item = &'a Arc<Row>>, column: ColumnId) -> NameIndex {
        let mut names = NameIndex {
            column,
            rows: HashMap::new(),
        };
        for row in rows {
            for name in row.get(column).keys().filter_map(|key| key.as_str()) {
                names.rows.entry(name.into()).or_insert(row.uuid());
            }
        }
        names
    }
}

impl Table {
    pub(crate) fn new(schema: &TableSchema) -> Self {
        Table {
            indexes: vec![Index::default(); schema.indexes.len()].into(),
            ..Table::default()
        }
    }

    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns the approximate size of the rows in memory in bytes, as if they shared no values.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the row with a UUID, or `None` if there is none.
    pub fn get(&self, uuid: &Uuid) -> Option<&Arc<Row>> {
        self.rows.get(&uuid.as_u64_pair())
    }

    /// Returns all rows, sorted by UUID.
    pub fn rows(&self) -> impl Iterator<Item = &Arc<Row>> {
        self.rows.values()
    }

    /// Finds a row whose `column` equals `name`. Only the first column asked for gets a cached index.
    pub(crate) fn row_named(&self, column: ColumnId, name: &str) -> Option<&Arc<Row>> {
        let names = self
            .names
            .get_or_init(|| Arc::new(NameIndex::new(self.rows(), column)));
        let uuid = if names.column == column {
            names.rows.get(name).copied()
        } else {
            NameIndex::new(self.rows(), column).rows.get(name).copied()
        };
        self.get(&uuid?)
    }

    /// Returns the changes from this table to a newer version of it, sorted by UUID.
    pub fn changes_to(&self, new: &Table) -> Vec<RowChange> {
        let change = |item| match item {
            DiffItem::Add(uuid, new) => (*uuid, None, Some(Arc::clone(new))),
            DiffItem::Update { old, new } => {
                (*old.0, Some(Arc::clone(old.1)), Some(Arc::clone(new.1)))
            }
            DiffItem::Remove(uuid, old) => (*uuid, Some(Arc::clone(old)), None),
        };
        self.rows
            .diff(&new.rows)
            .map(change)
            .map(|((high, low), old, new)| RowChange {
                uuid: Uuid::from_u64_pair(high, low),
                old,
                new,
            })
            .collect()
    }

    /// Inserts, replaces or, for `None`, deletes a row. Returns the previous one.
    pub(crate) fn set(
        &mut self,
        schema: &TableSchema,
        uuid: Uuid,
        new: Option<&Arc<Row>>,
    ) -> Option<Arc<Row>> {
        self.names.take();
        let key = uuid.as_u64_pair();
        let old = match new {
            Some(new) => self.rows.insert(key, new.clone()),
            None => self.rows.remove(&key),
        };
        let (before, after) = (old.as_deref(), new.map(|row| &**row));
        self.size += after.map_or(0, |row| row.size_beside(before));
        self.size -= before.map_or(0, |row| row.size_beside(after));
        for (number, columns) in schema.indexes.iter().enumerate() {
            if matches!((&old, new), (Some(old), Some(new)) if old.is_equal_in(columns, new)) {
                continue;
            }
            let index = &mut Arc::make_mut(&mut self.indexes)[number];
            if let Some(old) = &old {
                index.remove(index_hash(old.values(columns)), uuid);
            }
            if let Some(new) = new {
                index.insert(index_hash(new.values(columns)), uuid);
            }
        }
        old
    }

    /// Sets the column `_version` of a row, and returns the row.
    pub(crate) fn set_version(&mut self, uuid: Uuid, version: Uuid) -> Option<Arc<Row>> {
        let row = self.rows.get_mut(&uuid.as_u64_pair())?;
        Arc::make_mut(row).set_version(version);
        Some(row.clone())
    }

    /// Returns the number of strong references from other rows to a row.
    pub(crate) fn strong_references(&self, uuid: &Uuid) -> u64 {
        self.strong.get(uuid).copied().unwrap_or(0)
    }

    pub(crate) fn set_strong_references(&mut self, uuid: Uuid, count: u64) {
        if count == 0 {
            self.strong.remove(&uuid);
        } else {
            self.strong.insert(uuid, count);
        }
    }

    /// Returns the weak references from other rows to `target`.
    pub(crate) fn weak_references(&self, target: Uuid) -> impl Iterator<Item = &WeakReference> {
        let bound = |source_table, source| WeakReference {
            target,
            source_table,
            source,
        };
        let first = bound(TableId(0), Uuid::nil());
        let last = bound(TableId(u32::MAX), Uuid::max());
        self.weak.range(first..=last)
    }

    pub(crate) fn set_weak_reference(&mut self, reference: WeakReference, exists: bool) {
        if exists {
            self.weak.insert(reference)
        } else {
            self.weak.remove(&reference)
        };
    }
}
