//! A snapshot of a database's statistics, for metrics.

use std::sync::Arc;

use super::ServiceCounters;
use crate::database::Database;
use crate::service::Service;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseStats {
    /// Number of rows of each table, in the schema's order.
    pub rows: Vec<(String, u64)>,
    pub monitors: u64,
    /// Number of transactions with changes, whichever server has executed them.
    pub commits: u64,
    pub schema_version: String,
}

impl Service {
    pub fn counters(&self) -> &Arc<ServiceCounters> {
        &self.counters
    }

    /// Returns the statistics of a database, and the database. Returns `None` if it has no data or does not
    /// exist.
    pub fn contents(&self, name: &str) -> Option<(DatabaseStats, Arc<Database>)> {
        let served = self.served(name)?;
        let version = served.database.committed().version.clone();
        let schema = version.schema();
        let rows = version.tables().map(|(id, table)| {
            let rows = u64::try_from(table.len()).unwrap_or(u64::MAX);
            (schema.table(id).name.to_string(), rows)
        });
        let contents = DatabaseStats {
            rows: rows.collect(),
            monitors: u64::try_from(served.monitors.subscription_count()).unwrap_or(u64::MAX),
            commits: version.sequence(),
            schema_version: schema.version.clone(),
        };
        Some((contents, served.database.clone()))
    }
}
