//! Properties of random transactions: invariants hold, and log records and monitor updates are complete.

mod conditions;
mod database;
mod invariants;
mod steps;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{ColumnId, Condition, NoNames};
use ovsdb_engine::monitor::UpdateFormat;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_engine::{Changes, Version};
use proptest::prelude::*;

use self::conditions::{conditions, monitor_requests, parse_monitor};
use self::database::{SampleDatabase, next_uuid};
use self::invariants::{check_invariants, contents};
use self::steps::{Step, transactions};
use self::view::{View, apply_updates};

fn apply(version: &Version, record: Vec<u8>, uuid_count: &mut u128) -> Version {
    let document = Document::parse(record).expect("JSON");
    match record::apply(version, document.root(), Strictness::Exact, &mut || {
        next_uuid(uuid_count)
    }) {
        Ok((version, _)) => version,
        Err(error) => panic!("{error}"),
    }
}
proptest! {
    #![proptest_config(ProptestConfig {
        max_global_rejects: 4000,
        ..ProptestConfig::with_cases(400)
    })]

    #[test]
    fn invariants_hold_and_failed_transaction_changes_nothing(steps in transactions(16)) {
        let mut db = SampleDatabase::new();
        for steps in &steps {
            let before = db.version.clone();
            let operations = db.operations(steps);
            let (done, reply) = db.execute(&operations);
            check_invariants(&db.version);
            if done.failed {
                prop_assert!(done.changes.is_empty());
                prop_assert_eq!(db.version.sequence(), before.sequence());
            }
            if done.changes.is_empty() {
                prop_assert_eq!(contents(&before, true), contents(&db.version, true), "{}", reply);
            } else {
                prop_assert_eq!(db.version.sequence(), before.sequence() + 1);
            }
        }
        // The test is useful only if most transactions succeed.
        prop_assume!(2 * db.version.sequence() >= steps.len() as u64);
    }

    /// Indexes and reference counts are checked as well, as each later transaction must have the same reply on the
    /// restored databases.
    #[test]
    fn records_restore_database(steps in transactions(16)) {
        let mut db = SampleDatabase::new();
        let mut replayed = Version::empty(db.schema.clone());
        let mut uuid_count = 1 << 64;
        for mut steps in steps {
            // Records do not contain ephemeral columns. Changes of such a column would lead to different error
            // messages, as these mention whether a row has been modified.
            steps.retain(|step| !matches!(step, Step::Number { column: "scratch", .. }));
            let operations = db.operations(&steps);
            let mut whole = Vec::new();
            record::write_contents(&mut whole, &db.version, 7, None);
            let loaded = apply(&Version::empty(db.schema.clone()), whole, &mut uuid_count);
            let replies: Vec<_> = [&replayed, &loaded]
                .into_iter()
                .map(|version| {
                    let mut copy = SampleDatabase {
                        schema: db.schema.clone(),
                        version: version.clone(),
                        uuid_count: db.uuid_count,
                    };
                    let (_, reply) = copy.execute(&operations);
                    (reply, contents(&copy.version, false))
                })
                .collect();
            let (done, reply) = db.execute(&operations);
            let now = contents(&db.version, false);
            for (copy_reply, copy_contents) in &replies {
                prop_assert_eq!(&reply, copy_reply);
                prop_assert_eq!(&now, copy_contents);
            }
            let mut out = Vec::new();
            if record::write_changes(&mut out, &done.changes, 7, Some("why")) {
                replayed = apply(&replayed, out, &mut uuid_count);
            }
            prop_assert_eq!(contents(&replayed, false), now);
        }
    }

    #[test]
    fn merged_changes_equal_changes_between_versions(steps in transactions(12)) {
        let mut db = SampleDatabase::new();
        let half = steps.len() / 2;
        let mut all = Vec::new();
        let mut before = BTreeMap::new();
        let mut first = db.version.clone();
        for (i, steps) in steps.iter().enumerate() {
            if i == half {
                before = contents(&db.version, true);
                first = db.version.clone();
            }
            let operations = db.operations(steps);
            let (done, _) = db.execute(&operations);
            if i >= half {
                all.push(done.changes);
            }
        }
        let merged = Changes::merge(db.schema.clone(), &all);
        let between = first.changes_to(&db.version);
        prop_assert_eq!(format!("{:?}", merged.tables), format!("{:?}", between.tables));
        let after = contents(&db.version, true);
        let own = |row: &Option<Arc<ovsdb_engine::Row>>| {
            row.as_ref().map(|row| row.columns()[ColumnId::STANDARD_COUNT..].to_vec())
        };
        let mut rebuilt = before.clone();
        for table in &merged.tables {
            for row in &table.rows {
                let key = (table.table, row.uuid);
                prop_assert_eq!(own(&row.old), before.get(&key).cloned());
                match own(&row.new) {
                    Some(new) => rebuilt.insert(key, new),
                    None => rebuilt.remove(&key),
                };
            }
        }
        prop_assert_eq!(rebuilt, after);
    }

    /// The initial rows with all updates applied must be equal to the initial rows of the newest version. This holds
    /// for every format, even if the conditions change.
    #[test]
    fn monitor_updates_reproduce_all_changes(
        steps in transactions(12),
        first in conditions(),
        changes in proptest::collection::vec(proptest::option::of(conditions()), 12),
    ) {
        for format in [UpdateFormat::Update, UpdateFormat::Update2, UpdateFormat::Update3] {
            let mut db = SampleDatabase::new();
            let schema = db.schema.clone();
            let mut monitor = parse_monitor(&schema, format, &first);
            let mut view = View::new();
            apply_updates(&mut view, &monitor.initial(&db.version), &schema);
            for (steps, change) in steps.iter().zip(&changes) {
                let operations = db.operations(steps);
                let (done, _) = db.execute(&operations);
                if let Some(update) = monitor.update(&done.changes) {
                    apply_updates(&mut view, &update, &schema);
                }
                if let (Some(change), true) = (change, format != UpdateFormat::Update) {
                    let requests = monitor_requests(&schema, change);
                    let document = Document::parse(requests).expect("JSON");
                    let new = monitor.with_conditions(document.root(), &schema).expect("conditions");
                    if let Some(update) = monitor.condition_change(&new, &db.version) {
                        apply_updates(&mut view, &update, &schema);
                    }
                    monitor = new;
                }
                let mut expected = View::new();
                apply_updates(&mut expected, &monitor.initial(&db.version), &schema);
                prop_assert_eq!(&view, &expected);
            }
        }
    }

    /// Exactly one of a clause and its opposite is true for a row.
    #[test]
    fn opposite_conditions_match_different_rows(steps in transactions(8), a in 0i64..4, k in 0u8..4) {
        let mut db = SampleDatabase::new();
        for steps in &steps {
            let operations = db.operations(steps);
            db.execute(&operations);
        }
        let table = db.schema.table(db.table("Root"));
        let condition = |text: String| {
            let document = Document::parse(text).expect("JSON");
            Condition::parse(document.root(), table, &mut NoNames).expect("condition")
        };
        let tag = format!(r#"["map",[["k{k}","v1"]]]"#);
        for (one, other) in [
            (format!(r#"[["a","==",{a}]]"#), format!(r#"[["a","!=",{a}]]"#)),
            (format!(r#"[["a","<",{a}]]"#), format!(r#"[["a",">=",{a}]]"#)),
            (format!(r#"[["a",">",{a}]]"#), format!(r#"[["a","<=",{a}]]"#)),
            (format!(r#"[["tags","includes",{tag}]]"#), format!(r#"[["tags","excludes",{tag}]]"#)),
        ] {
            let (one, other) = (condition(one), condition(other));
            for row in db.version.table(db.table("Root")).rows() {
                let columns = row.columns();
                prop_assert_ne!(one.matches_all(columns, table), other.matches_all(columns, table));
            }
        }
    }
}
