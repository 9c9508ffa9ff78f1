//! Replication from another server: the updates of a monitor for its whole database are applied to a copy (RFC 7047
//! section 4.1.6, `<table-updates>`; ovsdb-server(7), `<table-updates2>`).
//!
//! Unlike a transaction, an update keeps the rows' `_version`s from the other server. The checks of a commit apply
//! nevertheless, so that the copy is always valid.

use std::collections::BTreeSet;
use std::sync::Arc;

use ovsdb::json::{Json, JsonKind};
use ovsdb::{Error, Schema, TableId, Tag, Uuid, atom};

use crate::changes::Changes;
use crate::commit::commit_as_given;
use crate::draft::Draft;
use crate::record::parse_column;
use crate::row::Row;
use crate::version::Version;

/// The format of modified rows in an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpdateEncoding {
    /// Old and new values: `monitor`.
    Values,
    /// Differences: `monitor_cond` and `monitor_cond_since`.
    Differences,
}

/// A parsed `<row-update>` or `<row-update2>`.
enum RowUpdate<'a> {
    /// Inserts a row with these values, and with default values in other columns.
    Insert(Json<'a>),
    /// Replaces the values of these columns.
    Replace(Json<'a>),
    /// Applies differences to these columns.
    ApplyDiff(Json<'a>),
    Delete,
}

/// Creates a version from the initial rows of a monitor.
pub fn contents(
    schema: Arc<Schema>,
    updates: Json<'_>,
    encoding: UpdateEncoding,
) -> Result<Version, Error> {
    let mut draft = Draft::new(Version::empty(schema));
    apply_all(&mut draft, updates, encoding)?;
    Ok(commit_as_given(draft)?.0)
}

pub fn apply(
    version: &Version,
    updates: Json<'_>,
    encoding: UpdateEncoding,
) -> Result<(Version, Changes), Error> {
    let mut draft = Draft::new(version.clone());
    apply_all(&mut draft, updates, encoding)?;
    commit_as_given(draft)
}

/// Replaces the rows of a version by the initial rows of a monitor, except in the tables in `kept`. Rows that are equal
/// on both sides do not count as changed.
pub fn replace(
    version: &Version,
    updates: Json<'_>,
    encoding: UpdateEncoding,
    kept: &BTreeSet<TableId>,
) -> Result<(Version, Changes), Error> {
    let mut draft = Draft::new(version.clone());
    for (table, rows) in version.tables() {
        if !kept.contains(&table) {
            for row in rows.rows() {
                draft.delete(table, &row.uuid());
            }
        }
    }
    apply_all(&mut draft, updates, encoding)?;
    commit_as_given(draft)
}

fn apply_all(draft: &mut Draft, updates: Json<'_>, encoding: UpdateEncoding) -> Result<(), Error> {
    if updates.kind() != JsonKind::Object {
        return Err(Error::syntax(updates, "<table-updates> is not an object"));
    }
    let schema = draft.version.schema().clone();
    for (name, rows) in updates.members() {
        let name = name.string().unwrap_or_default();
        let table = schema.find(&name).ok_or_else(|| {
            let details = format!("unknown table {name}");
            Error::new(Tag::UnknownTable, details)
        })?;
        if rows.kind() != JsonKind::Object {
            return Err(Error::syntax(rows, "<table-update> is not an object"));
        }
        for (uuid, update) in rows.members() {
            let uuid = uuid.string().unwrap_or_default();
            let uuid = atom::parse_uuid(&uuid).ok_or_else(|| {
                Error::syntax(rows, format!("<table-update> has bad UUID \"{uuid}\""))
            })?;
            apply_row(draft, table, uuid, parse_update(update, encoding)?)?;
        }
    }
    Ok(())
}

fn parse_update(update: Json<'_>, encoding: UpdateEncoding) -> Result<RowUpdate<'_>, Error> {
    if update.kind() != JsonKind::Object {
        return Err(Error::syntax(update, "<row-update> is not an object"));
    }
    let parsed = match encoding {
        UpdateEncoding::Values => match (update.member("old"), update.member("new")) {
            (_, Some(new)) if new.kind() != JsonKind::Object => None,
            (None, Some(new)) => Some(RowUpdate::Insert(new)),
            (Some(_), Some(new)) => Some(RowUpdate::Replace(new)),
            (Some(_), None) => Some(RowUpdate::Delete),
            (None, None) => None,
        },
        UpdateEncoding::Differences => match (update.len(), update.members().next()) {
            (1, Some((name, columns))) => {
                match (&*name.string().unwrap_or_default(), columns.kind()) {
                    ("initial" | "insert", JsonKind::Object) => Some(RowUpdate::Insert(columns)),
                    ("modify", JsonKind::Object) => Some(RowUpdate::ApplyDiff(columns)),
                    ("delete", JsonKind::Null) => Some(RowUpdate::Delete),
                    _ => None,
                }
            }
            _ => None,
        },
    };
    parsed.ok_or_else(|| Error::syntax(update, "invalid <row-update>"))
}

fn apply_row(
    draft: &mut Draft,
    table: TableId,
    uuid: Uuid,
    update: RowUpdate<'_>,
) -> Result<(), Error> {
    let schema = draft.version.schema().clone();
    let table_schema = schema.table(table);
    let old = draft.row(table, &uuid).cloned();
    let (mut row, values, differences) = match (update, &old) {
        (RowUpdate::Insert(values), None) => {
            (Row::with_defaults(table_schema, uuid), values, false)
        }
        (RowUpdate::Replace(values), Some(old)) => ((**old).clone(), values, false),
        (RowUpdate::ApplyDiff(values), Some(old)) => ((**old).clone(), values, true),
        (RowUpdate::Delete, Some(_)) => {
            draft.delete(table, &uuid);
            return Ok(());
        }
        (update, _) => {
            let (verb, is) = match update {
                RowUpdate::Insert(_) => ("inserts", "already exists"),
                RowUpdate::Delete => ("deletes", "does not exist"),
                RowUpdate::Replace(_) | RowUpdate::ApplyDiff(_) => ("modifies", "does not exist"),
            };
            let details = format!(
                "update {verb} row {uuid} in table {} that {is}",
                table_schema.name
            );
            return Err(Error::new(Tag::OvsdbError, details));
        }
    };
    for (name, value) in values.members() {
        let unknown = || table_schema.unknown_column(values, name);
        let id = table_schema.find_json(name).ok_or_else(unknown)?;
        let value = parse_column(row.get(id), value, table_schema, id, differences)?;
        row.set(id, value);
    }
    row.set_uuid(uuid);
    draft.put(table, Arc::new(row));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::{Monitor, UpdateFormat};
    use crate::transaction::{ExecutionContext, Outcome, Transaction};
    use ovsdb::json::Document;

    const SCHEMA: &[u8] = br#"{"name":"D","tables":{
        "A":{"columns":{"n":{"type":"integer"},"s":{"type":{"key":"string","min":0,"max":"unlimited"}},
            "b":{"type":{"key":{"type":"uuid","refTable":"B","refType":"weak"},"min":0,"max":"unlimited"}}}},
        "B":{"columns":{"m":{"type":{"key":"string","value":"integer","min":0,"max":"unlimited"}}}}}}"#;

    const STEPS: [&str; 4] = [
        r#"["D",{"op":"insert","table":"B","uuid-name":"b","row":{"m":["map",[["x",1]]]}},
            {"op":"insert","table":"A","row":{"n":1,"s":["set",["a","b"]],"b":["named-uuid","b"]}}]"#,
        r#"["D",{"op":"mutate","table":"A","where":[],"mutations":[["s","insert","c"],["n","+=",4]]},
            {"op":"mutate","table":"B","where":[],"mutations":[["m","insert",["map",[["y",2]]]]]}]"#,
        r#"["D",{"op":"insert","table":"A","row":{"n":9}}]"#,
        r#"["D",{"op":"delete","table":"B","where":[]}]"#,
    ];

    fn execute(version: &Version, text: &str) -> (Version, Changes) {
        let document = Document::parse(text).expect("JSON");
        let transaction = Transaction::parse(document.root(), version.schema(), Uuid::new_v4);
        match transaction.execute(version, &mut ExecutionContext::new(&mut Uuid::new_v4)) {
            Outcome::Done {
                version, changes, ..
            } => (version, changes),
            Outcome::Blocked { .. } => panic!("blocked"),
        }
    }

    fn monitor(schema: &Schema, format: UpdateFormat) -> Monitor {
        let all = Document::parse(r#"{"A":[{}],"B":[{}]}"#).expect("JSON");
        Monitor::parse(all.root(), format, schema).expect("monitor")
    }

    fn document(text: Vec<u8>) -> Document<Vec<u8>> {
        Document::parse(text).expect("JSON")
    }

    fn is_same(a: &Version, b: &Version) -> bool {
        a.changes_to(b).is_empty()
    }

    #[test]
    fn copy_has_same_values_and_row_versions_after_each_update() {
        let schema = Arc::new(Schema::from_text(SCHEMA).expect("schema"));
        for (format, encoding) in [
            (UpdateFormat::Update, UpdateEncoding::Values),
            (UpdateFormat::Update3, UpdateEncoding::Differences),
        ] {
            let monitor = monitor(&schema, format);
            let (mut original, _) = execute(&Version::empty(schema.clone()), STEPS[0]);
            let first = document(monitor.initial(&original));
            let mut copy = contents(schema.clone(), first.root(), encoding).expect("contents");
            assert!(is_same(&original, &copy));
            for step in &STEPS[1..] {
                let (next, changes) = execute(&original, step);
                let update = document(monitor.update(&changes).expect("update"));
                let (updated, copied_changes) =
                    apply(&copy, update.root(), encoding).expect("applied");
                assert!(is_same(&next, &updated), "{step}");
                assert_eq!(copied_changes.row_count(), changes.row_count());
                assert_eq!(updated.sequence(), copy.sequence() + 1);
                (original, copy) = (next, updated);
            }
        }
    }

    #[test]
    fn replacement_changes_only_different_rows_outside_kept_tables() {
        let schema = Arc::new(Schema::from_text(SCHEMA).expect("schema"));
        let (version, _) = execute(&Version::empty(schema.clone()), STEPS[0]);
        let (newer, _) = execute(&version, STEPS[2]);
        let first = document(monitor(&schema, UpdateFormat::Update).initial(&newer));
        let nothing = BTreeSet::new();
        let (replaced, changes) =
            replace(&version, first.root(), UpdateEncoding::Values, &nothing).expect("replaced");
        assert_eq!(changes.row_count(), 1);
        assert!(is_same(&newer, &replaced));
        let kept = BTreeSet::from([schema.find("B").expect("table")]);
        let empty = document(b"{}".to_vec());
        let (replaced, _) =
            replace(&newer, empty.root(), UpdateEncoding::Values, &kept).expect("replaced");
        assert_eq!(replaced.row_count(), 1);
    }

    #[test]
    fn malformed_or_impossible_update_is_rejected() {
        let schema = Arc::new(Schema::from_text(SCHEMA).expect("schema"));
        let version = Version::empty(schema);
        let row = "00000000-0000-0000-0000-000000000001";
        for (encoding, update) in [
            (UpdateEncoding::Values, "[]".to_owned()),
            (UpdateEncoding::Values, r#"{"C":{}}"#.to_owned()),
            (UpdateEncoding::Values, r#"{"A":[]}"#.to_owned()),
            (
                UpdateEncoding::Values,
                r#"{"A":{"x":{"new":{}}}}"#.to_owned(),
            ),
            (
                UpdateEncoding::Values,
                format!(r#"{{"A":{{"{row}":{{}}}}}}"#),
            ),
            (
                UpdateEncoding::Values,
                format!(r#"{{"A":{{"{row}":{{"old":{{}}}}}}}}"#),
            ),
            (
                UpdateEncoding::Values,
                format!(r#"{{"A":{{"{row}":{{"new":{{"q":1}}}}}}}}"#),
            ),
            (
                UpdateEncoding::Differences,
                format!(r#"{{"A":{{"{row}":{{"new":{{}}}}}}}}"#),
            ),
            (
                UpdateEncoding::Differences,
                format!(r#"{{"A":{{"{row}":{{"modify":{{}}}}}}}}"#),
            ),
            (
                UpdateEncoding::Differences,
                format!(r#"{{"A":{{"{row}":{{"delete":{{}}}}}}}}"#),
            ),
            (
                UpdateEncoding::Differences,
                format!(r#"{{"A":{{"{row}":{{"insert":{{"n":"x"}}}}}}}}"#),
            ),
        ] {
            let json = document(update.clone().into_bytes());
            assert!(apply(&version, json.root(), encoding).is_err(), "{update}");
        }
    }
}
