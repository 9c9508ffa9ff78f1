//! Reads the names of transit switches and routers. The zones know them by nothing else.

use std::collections::BTreeSet;

use ovsdb::ColumnId;
use ovsdb_engine::{Row, Version};

pub(super) const SWITCH_TABLES: [&str; 2] = ["Transit_Switch", "Transit_Router"];

pub(super) fn name_of(row: &Row, column: Option<ColumnId>) -> Option<&str> {
    row.get(column?).atoms().first()?.as_str()
}

/// Returns the names of the transit switches and routers of a northbound database.
pub fn switch_names(version: &Version) -> BTreeSet<String> {
    let schema = version.schema();
    let mut names = BTreeSet::new();
    for id in SWITCH_TABLES.into_iter().filter_map(|it| schema.find(it)) {
        let column = schema.table(id).find("name");
        let own = version
            .table(id)
            .rows()
            .filter_map(|row| name_of(row, column));
        names.extend(own.map(str::to_owned));
    }
    names
}
