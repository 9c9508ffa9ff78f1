//! Logging of row changes in selected tables (`ovsdb-server/tlog-set`).

use std::collections::BTreeSet;
use std::fmt::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ovsdb::TableSchema;
use ovsdb_engine::{Changes, Row, RowChange};
use ovsdb_util::LogRateLimiter;
use parking_lot::Mutex;

/// Maximum number of logged rows in a burst, as in `ovsdb-server`.
const BURST: u32 = 60;
/// Time after which one more row is allowed.
const REFILL: Duration = Duration::from_secs(2);

/// The tables of a database whose changes are logged.
#[derive(Debug)]
pub struct TableLog {
    /// Whether `tables` has entries.
    any: AtomicBool,
    tables: Mutex<BTreeSet<String>>,
    limit: LogRateLimiter,
}

impl Default for TableLog {
    fn default() -> Self {
        TableLog {
            any: AtomicBool::new(false),
            tables: Mutex::default(),
            limit: LogRateLimiter::with(BURST, REFILL),
        }
    }
}

impl TableLog {
    pub fn set(&self, table: &str, logged: bool) {
        let mut tables = self.tables.lock();
        if logged {
            tables.insert(table.to_owned())
        } else {
            tables.remove(table)
        };
        self.any.store(!tables.is_empty(), Ordering::Relaxed);
    }

    /// Returns the tables whose changes are logged.
    pub fn tables(&self) -> BTreeSet<String> {
        self.tables.lock().clone()
    }

    /// Logs a commit's changes to the selected tables.
    pub(crate) fn log_changes(&self, changes: &Changes) {
        if !self.any.load(Ordering::Relaxed) {
            return;
        }
        let tables = self.tables();
        for table in &changes.tables {
            let schema = changes.schema.table(table.table);
            if !tables.contains(&*schema.name) {
                continue;
            }
            for change in &table.rows {
                if let Some(line) = line(schema, change)
                    && self.limit.allow().is_some()
                {
                    let name = &*changes.schema.name;
                    tracing::info!(target: "transaction", db = name, "{line}");
                }
            }
        }
    }
}

fn line(schema: &TableSchema, change: &RowChange) -> Option<String> {
    let (operation, row): (_, &Row) = match (&change.old, &change.new) {
        (None, Some(new)) => ("inserted", new),
        (Some(_), Some(new)) => ("updated", new),
        (Some(old), None) => ("deleted", old),
        (None, None) => return None,
    };
    let mut line = format!("table:{},op:{operation}", schema.name);
    for (column, value) in schema.columns.iter().zip(row.columns()) {
        let text = value.to_text(&column.column_type);
        // Writing to a string cannot fail.
        let _ = write!(line, ",{}:{text}", column.name);
    }
    Some(line)
}
