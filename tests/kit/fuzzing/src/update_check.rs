//! Checks that a copy that applies a monitor's updates has the same data.

use std::collections::BTreeSet;
use std::sync::Arc;

use ovsdb::json::{Document, write};
use ovsdb::{Atom, Schema};
use ovsdb_engine::monitor::UpdateFormat;
use ovsdb_engine::updates::{self, UpdateEncoding};
use ovsdb_engine::{Changes, Monitor, Version};

/// The update formats, and how each one encodes changed columns.
const FORMATS: [(UpdateFormat, UpdateEncoding); 3] = [
    (UpdateFormat::Update, UpdateEncoding::Values),
    (UpdateFormat::Update2, UpdateEncoding::Differences),
    (UpdateFormat::Update3, UpdateEncoding::Differences),
];

/// Checks the initial data of two versions and the update between them, in all formats.
pub(crate) fn check(before: &Version, after: &Version, changes: &Changes) {
    if !(has_exact_reals(before) && has_exact_reals(after)) {
        return;
    }
    let schema = after.schema();
    for (format, encoding) in FORMATS {
        let monitor = all(schema, format);
        let first = Document::parse(monitor.initial(after)).expect("initial data is JSON");
        let copy = updates::contents(schema.clone(), first.root(), encoding);
        assert_same(&copy.expect("valid initial data"), after);
        let kept = BTreeSet::new();
        let replaced = updates::replace(before, first.root(), encoding, &kept);
        let (replaced, differences) = replaced.expect("valid initial data");
        assert_same(&replaced, after);
        assert_eq!(differences.row_count(), changes.row_count());
        let Some(update) = monitor.update(changes) else {
            assert!(changes.is_empty(), "the monitor has no update for changes");
            continue;
        };
        let update = Document::parse(update).expect("an update is JSON");
        let (updated, applied) =
            updates::apply(before, update.root(), encoding).expect("a valid update");
        assert_same(&updated, after);
        assert_eq!(applied.row_count(), changes.row_count());
        assert_eq!(updated.sequence(), before.sequence() + 1);
    }
}

/// Asserts that two versions have the same rows, with the same row versions.
pub(crate) fn assert_same(a: &Version, b: &Version) {
    let differences = a.changes_to(b);
    assert!(differences.is_empty(), "{differences:?}");
}

/// Returns a monitor of all tables and columns.
fn all(schema: &Arc<Schema>, format: UpdateFormat) -> Monitor {
    let mut requests = b"{".to_vec();
    for (index, table) in schema.tables.iter().enumerate() {
        if index > 0 {
            requests.push(b',');
        }
        write::string(&mut requests, &table.name);
        requests.extend_from_slice(b":{}");
    }
    requests.push(b'}');
    let requests = Document::parse(requests).expect("requests are JSON");
    Monitor::parse(requests.root(), format, schema).expect("a monitor of all tables")
}

/// Returns whether all reals have at most 15 digits. Updates contain no more, so other reals differ in a copy.
fn has_exact_reals(version: &Version) -> bool {
    let is_exact = |atom: &Atom| match atom {
        Atom::Real(real) => format!("{real:.14e}").parse() == Ok(*real),
        _ => true,
    };
    version.tables().all(|(_, table)| {
        table.rows().all(|row| {
            row.columns().iter().all(|value| {
                let pairs = value.pairs().iter();
                value.atoms().iter().all(is_exact)
                    && pairs
                        .into_iter()
                        .all(|(key, value)| is_exact(key) && is_exact(value))
            })
        })
    })
}
