//! Compatibility of the active server's schema with that of the backup.

use ovsdb::Schema;

/// Returns whether this server's schema has every table and column of the active server's schema, with the same types.
/// Logs the first difference.
pub(super) fn is_compatible(name: &str, own: &Schema, active: &Schema) -> bool {
    for (_, table) in active.all_tables() {
        let Some(own_table) = own.find(&table.name) else {
            tracing::info!(
                db = name,
                "Table {} not present in the local db schema",
                table.name
            );
            return false;
        };
        let own_table = own.table(own_table);
        for (_, column) in table.own_columns() {
            let Some(own_column) = own_table.find(&column.name) else {
                tracing::info!(
                    db = name,
                    "Column {} not present in the local db schema table {}.",
                    column.name,
                    table.name
                );
                return false;
            };
            if own_table.column(own_column) != column {
                tracing::info!(
                    db = name,
                    "Column {} mismatch in local db schema table {}.",
                    column.name,
                    table.name
                );
                return false;
            }
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_with_more_columns_is_compatible() {
        let schema = |columns: &str| {
            let text = format!(r#"{{"name":"D","tables":{{"T":{{"columns":{{{columns}}}}}}}}}"#);
            Schema::from_text(text.as_bytes()).expect("schema")
        };
        let small = schema(r#""a":{"type":"integer"}"#);
        let large = schema(r#""a":{"type":"integer"},"b":{"type":"string"}"#);
        let other = schema(r#""a":{"type":"string"}"#);
        assert!(is_compatible("D", &large, &small) && is_compatible("D", &small, &small));
        assert!(!is_compatible("D", &small, &large) && !is_compatible("D", &other, &small));
    }
}
