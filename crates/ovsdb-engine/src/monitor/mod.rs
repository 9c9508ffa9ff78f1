//! Monitors, by which clients receive changes of a database (RFC 7047 section 4.1.5; ovsdb-server(7), "Monitor_Cond"
//! and "Monitor_Cond_Since").

mod compose;
mod parse;

use std::collections::BTreeMap;

use ovsdb::{ColumnId, Condition, TableId};

use crate::supervision::RowFilter;
use crate::version::Version;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum UpdateFormat {
    /// `monitor` and `update`: old and new values.
    Update,
    /// `monitor_cond` and `update2`: differences.
    Update2,
    /// `monitor_cond_since` and `update3`: differences, and the transaction's id.
    Update3,
}

impl UpdateFormat {
    /// Returns the method of notifications in this format.
    pub fn method(self) -> &'static str {
        match self {
            UpdateFormat::Update => "update",
            UpdateFormat::Update2 => "update2",
            UpdateFormat::Update3 => "update3",
        }
    }
}

/// A set of kinds of changes to report (`<monitor-select>`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Select(u8);

impl Select {
    pub(crate) const NONE: Select = Select(0);
    pub(crate) const INITIAL: Select = Select(1);
    pub(crate) const INSERT: Select = Select(2);
    pub(crate) const DELETE: Select = Select(4);
    pub(crate) const MODIFY: Select = Select(8);
    pub(crate) const ALL: Select = Select(15);

    pub(crate) fn with(self, other: Select) -> Select {
        Select(self.0 | other.0)
    }

    pub(crate) fn has(self, other: Select) -> bool {
        self.0 & other.0 != 0
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct MonitoredColumn {
    pub(crate) column: ColumnId,
    /// The kinds of changes for which the column is reported.
    pub(crate) select: Select,
}

/// The part of a monitor that concerns one table.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct TableMonitor {
    /// The columns, sorted by id.
    pub(crate) columns: Vec<MonitoredColumn>,
    /// The kinds of changes for which any column is reported.
    pub(crate) select: Select,
    /// The condition for rows to report. It is always empty, that is, true, for [`UpdateFormat::Update`].
    pub(crate) condition: Condition,
    /// Columns of the condition that are not monitored. A row that changes only in these is still reported as modified,
    /// without columns.
    pub(crate) condition_columns: Vec<ColumnId>,
}

/// A parsed monitor request. Equal monitors get equal updates, so that clients can share them.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Monitor {
    pub(crate) format: UpdateFormat,
    pub(crate) tables: BTreeMap<TableId, TableMonitor>,
    /// The filter that applies besides the conditions; `None` if all rows are shown.
    pub(crate) filter: Option<RowFilter>,
}

impl Monitor {
    pub fn format(&self) -> UpdateFormat {
        self.format
    }

    pub fn filter(&self) -> Option<&RowFilter> {
        self.filter.as_ref()
    }

    /// Returns the monitor with another filter. It reports a row that becomes hidden as deleted.
    pub fn with_filter(self, filter: Option<RowFilter>) -> Monitor {
        Monitor { filter, ..self }
    }

    /// Returns the approximate size in memory in bytes.
    pub fn size(&self) -> usize {
        let size = |table: &TableMonitor| {
            size_of::<TableMonitor>()
                + size_of_val(&table.columns[..])
                + table.condition.heap_size()
        };
        self.tables.values().map(size).sum()
    }

    /// Returns the size of the tables whose rows are in the initial data, in bytes.
    pub fn initial_size(&self, version: &Version) -> usize {
        let tables = self.tables.iter();
        let tables = tables.filter(|(_, table)| table.select.has(Select::INITIAL));
        tables.map(|(id, _)| version.table(*id).size()).sum()
    }

    pub fn tables(&self) -> impl Iterator<Item = TableId> {
        self.tables.keys().copied()
    }
}
