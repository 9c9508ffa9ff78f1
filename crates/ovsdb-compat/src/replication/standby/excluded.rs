//! The tables that a backup does not replicate.

use std::collections::BTreeSet;

use ovsdb::{Schema, TableId};

/// The excluded tables of one database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExcludedTables {
    database: String,
    tables: BTreeSet<String>,
}

impl ExcludedTables {
    /// Returns the tables of a database from a list of `DATABASE:TABLE`, separated by spaces or commas. `TABLE` alone
    /// excludes that table of every database.
    pub fn parse(list: &str, database: &str) -> ExcludedTables {
        let names = list.split([' ', ',']).filter(|name| !name.is_empty());
        let tables = names.filter_map(|name| match name.split_once(':') {
            Some((of, table)) => (of == database).then_some(table),
            None => Some(name),
        });
        ExcludedTables {
            database: database.to_owned(),
            tables: tables.map(str::to_owned).collect(),
        }
    }

    pub(super) fn contains(&self, table: &str) -> bool {
        self.tables.contains(table)
    }

    /// Returns the IDs of those tables that are in a schema.
    pub(super) fn table_ids(&self, schema: &Schema) -> BTreeSet<TableId> {
        self.tables
            .iter()
            .filter_map(|table| schema.find(table))
            .collect()
    }

    /// Returns `DATABASE:TABLE` for each table, in alphabetical order.
    pub fn full_names(&self) -> Vec<String> {
        let database = &self.database;
        let name = |table| format!("{database}:{table}");
        self.tables.iter().map(name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tables_of_the_database_are_excluded() {
        let list = "mydb:b,other:c mydb:a,,d";
        let names = ExcludedTables::parse(list, "mydb").full_names();
        assert_eq!(names, ["mydb:a", "mydb:b", "mydb:d"]);
        assert!(ExcludedTables::parse("", "mydb").full_names().is_empty());
    }
}
