//! A small database that uses all column types, references, indexes and roles, and checks of its versions.

use std::sync::{Arc, LazyLock};

use ovsdb::datum_print::RealFormat;
use ovsdb::json::Document;
use ovsdb::{Datum, NoNames, Schema, Uuid};
use ovsdb_engine::record::{self, Strictness};
use ovsdb_engine::{Changes, ExecutionContext, Outcome, RbacRole, Transaction, Version};

use crate::integrity;

/// The schema of the sample database.
pub(crate) const SCHEMA: &str = include_str!("schema.json");

const ROWS: &str = r#"["D",
    {"op":"insert","table":"A","uuid":"00000000-0000-4000-8000-00000000000a","uuid-name":"a",
     "row":{"s":"one","i":1,"r":1.5,"tags":["map",[["k","v"]]],"few":["set",[1,2]]}},
    {"op":"insert","table":"A","uuid":"00000000-0000-4000-8000-00000000000b",
     "row":{"s":"two","i":2,"b":true,"e":"red","weak":["named-uuid","a"]}},
    {"op":"insert","table":"B","uuid":"00000000-0000-4000-8000-00000000000c","uuid-name":"b",
     "row":{"n":1}},
    {"op":"insert","table":"C","row":{"strong":["set",[["named-uuid","b"]]],
     "both":["map",[[["named-uuid","a"],["named-uuid","b"]]]]}},
    {"op":"insert","table":"P","uuid-name":"p",
     "row":{"authorization":["set",["s","tags:k"]],"insert_delete":true,"update":["set",["i","tags"]]}},
    {"op":"insert","table":"RBAC_Role","row":{"name":"role","permissions":
     ["map",[["A",["named-uuid","p"]],["B",["named-uuid","p"]]]]}}]"#;

static VERSION: LazyLock<Version> = LazyLock::new(|| {
    let schema = Schema::from_text(SCHEMA.as_bytes()).expect("the schema");
    let empty = Version::empty(Arc::new(schema));
    let document = Document::parse(ROWS).expect("JSON");
    let mut uuids = UuidSequence(0);
    let transaction = Transaction::parse(document.root(), empty.schema(), || uuids.next());
    match transaction.execute(&empty, &mut unrestricted(&mut || uuids.next())) {
        Outcome::Done {
            version,
            failure: None,
            ..
        } => version,
        other => panic!("{other:?}"),
    }
});

/// Returns the sample database.
pub(crate) fn version() -> Version {
    VERSION.clone()
}

/// A sequence of UUIDs that is the same in each run.
pub(crate) struct UuidSequence(pub(crate) u128);

impl UuidSequence {
    pub(crate) fn next(&mut self) -> Uuid {
        self.0 += 1;
        Uuid::from_u128(0xd0 << 120 | self.0)
    }
}

/// Returns the context of a client without restrictions.
pub(crate) fn unrestricted(new_uuid: &mut dyn FnMut() -> Uuid) -> ExecutionContext<'_> {
    ExecutionContext {
        read_only: false,
        role: None,
        elapsed: 0,
        owns_lock: &|name| name == "mine",
        new_uuid,
    }
}

/// Returns the role of a restricted client.
pub(crate) fn role() -> RbacRole {
    RbacRole::new("role", Some("one")).expect("a name")
}

/// Returns all durable data of a version as text.
pub(crate) fn text(version: &Version) -> Vec<u8> {
    let mut out = Vec::new();
    record::write_contents(&mut out, version, 0, None);
    out
}

/// Checks a version, and the changes between it and the preceding one.
pub(crate) fn check(before: &Version, after: &Version, changes: &Changes) {
    let between = before.changes_to(after);
    assert_eq!(between.row_count(), changes.row_count());
    integrity::check(after);
    let mut record = Vec::new();
    let recorded = record::write_changes(&mut record, changes, 0, None);
    let again = if recorded {
        let document = Document::parse(record).expect("a record is JSON");
        let mut uuids = UuidSequence(1 << 64);
        let root = document.root();
        let applied = record::apply(before, root, Strictness::Exact, &mut || uuids.next());
        applied.expect("a record can be applied").0
    } else {
        before.clone()
    };
    assert_eq!(
        text(&again),
        text(after),
        "applying the record gives other data"
    );
    for table in &changes.tables {
        let schema = after.schema().table(table.table);
        for row in table.rows.iter().filter_map(|row| row.new.as_ref()) {
            for (id, column) in schema.all_columns() {
                let value = row.get(id);
                // A conversion gives new columns the default value, even if their type forbids it.
                if *value == column.column_type.default_datum() {
                    continue;
                }
                let mut printed = b"[".to_vec();
                value.write_json(&mut printed, &column.column_type, RealFormat::Exact);
                printed.push(b']');
                let document = Document::parse(printed).expect("values are JSON");
                let json = document.root().element(0).expect("a value");
                let parsed = Datum::parse(json, &column.column_type, &mut NoNames);
                assert_eq!(parsed.as_ref(), Ok(value), "{}", column.name);
            }
        }
    }
}
