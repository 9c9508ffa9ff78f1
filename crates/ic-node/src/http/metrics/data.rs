//! Metrics of a database's schema and rows.

use std::sync::Arc;

use ovsdb_server::database::Database;
use ovsdb_server::service::Service;

use super::catalogue::{COMMITS, MONITORS, ROWS, SCHEMA_INFO};
use super::exposition::Exposition;

/// Adds the metrics and returns the database. Returns `None` if the database has no data yet.
pub fn add(exposition: &mut Exposition, name: &str, service: &Service) -> Option<Arc<Database>> {
    let (stats, database) = service.contents(name)?;
    exposition.number(&SCHEMA_INFO, &[name, &stats.schema_version], 1);
    for (table, rows) in &stats.rows {
        exposition.number(&ROWS, &[name, table], *rows);
    }
    exposition.number(&COMMITS, &[name], stats.commits);
    exposition.number(&MONITORS, &[name], stats.monitors);
    Some(database)
}
