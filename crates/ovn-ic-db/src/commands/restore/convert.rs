//! Converts the data of a backup to the schema of the server that it is restored to.

use std::sync::Arc;

use anyhow::{Context, bail};
use ic_files::conversion::data_without_room;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::convert::convert;

/// Converts the data of a backup to `schema`.
///
/// # Errors
/// If the schema lacks a table or column that contains data, or if a value violates one of its constraints.
pub fn convert_losslessly(backup: &Version, schema: &Arc<Schema>) -> anyhow::Result<Version> {
    if **backup.schema() == **schema {
        return Ok(backup.clone().with_schema(Arc::clone(schema)));
    }
    let (from, to) = (&backup.schema().version, &schema.version);
    let missing = data_without_room(backup, schema);
    if !missing.is_empty() {
        bail!(
            "the server's schema {to} lacks tables or columns of the backup (schema {from}): {}; start the server with a newer OVN_IC_DB_SCHEMA, or a newer version of it",
            missing.join(", ")
        );
    }
    convert(backup, Arc::clone(schema), &mut Uuid::new_v4).with_context(|| {
        format!("the backup (schema {from}) does not fit the server's schema {to}")
    })
}

#[cfg(test)]
mod tests {
    use ovsdb::json::Document;
    use ovsdb_engine::record::{self, Strictness};

    use super::*;

    fn schema(version: &str, tables: &str) -> Arc<Schema> {
        let text = format!(r#"{{"name":"D","version":"{version}","tables":{{{tables}}}}}"#);
        Arc::new(Schema::from_text(text.as_bytes()).expect("a schema"))
    }

    fn rows(schema: &Arc<Schema>, text: &str) -> Version {
        let record = Document::parse(text).expect("JSON");
        let empty = Version::empty(Arc::clone(schema));
        let strictness = Strictness::Exact;
        let replayed = record::replay(empty, record.root(), strictness, &mut Uuid::new_v4);
        replayed.expect("rows").0
    }

    #[test]
    fn schema_without_room_for_data_is_rejected() {
        let wide = schema(
            "2.0.0",
            r#""T":{"columns":{"a":{"type":"string"},"b":{"type":"integer"}},"isRoot":true},
               "U":{"columns":{"c":{"type":"string"}},"isRoot":true}"#,
        );
        let narrow = schema(
            "1.0.0",
            r#""T":{"columns":{"a":{"type":"string"}},"isRoot":true}"#,
        );
        let id = "00000000-0000-4000-8000-000000000001";
        let fits = rows(&wide, &format!(r#"{{"T":{{"{id}":{{"a":"x"}}}}}}"#));
        let down = convert_losslessly(&fits, &narrow).expect("fits");
        assert_eq!(down.row_count(), 1);
        assert_eq!(
            convert_losslessly(&down, &wide).expect("fits").row_count(),
            1
        );
        let too_much = rows(
            &wide,
            &format!(r#"{{"T":{{"{id}":{{"b":7}}}},"U":{{"{id}":{{}}}}}}"#),
        );
        let error = convert_losslessly(&too_much, &narrow)
            .expect_err("lost")
            .to_string();
        assert!(error.contains("T.b of 1 rows, 1 rows of U;"), "{error}");
        let forbidding = schema(
            "3.0.0",
            r#""T":{"columns":{"a":{"type":{"key":{"type":"string","enum":["set",["y",""]]}}},"b":{"type":"integer"}},"isRoot":true}"#,
        );
        let error = convert_losslessly(&fits, &forbidding).expect_err("forbidden");
        let error = format!("{error:#}");
        assert!(
            error.contains("does not fit the server's schema 3.0.0"),
            "{error}"
        );
    }
}
