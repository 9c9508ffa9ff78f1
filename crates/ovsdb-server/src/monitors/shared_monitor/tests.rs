use ovsdb::json::Document;
use ovsdb_engine::Version;
use ovsdb_engine::monitor::UpdateFormat;
use ovsdb_engine::record::{self, Strictness};

use super::*;
use crate::commit_log::InMemoryLog;
use crate::memory::ClientMemory;

#[test]
fn session_that_starts_between_merged_changes_gets_the_rest() {
    let schema = br#"{"name":"D","tables":{"T":{"columns":{"n":{"type":"integer"}}}}}"#;
    let schema = Arc::new(Schema::from_text(schema).expect("a schema"));
    let database = Database::new(
        Version::empty(schema.clone()),
        Box::new(InMemoryLog),
        Box::new(|| {}),
    );
    let request = Document::parse(r#"{"T":[{}]}"#).expect("JSON");
    let monitor =
        Monitor::parse(request.root(), UpdateFormat::Update2, &schema).expect("a monitor");
    let first = database.committed();
    let account = Arc::<ClientMemory>::default().shared_account(&tracing::Span::none());
    let shared = SharedMonitor::new(Arc::new(monitor), schema, first.clone(), account.clone());
    let commit = |row: &str| {
        let record =
            Document::parse(format!(r#"{{"T":{{"{}":{row}}}}}"#, Uuid::max())).expect("JSON");
        let change = |version: &_| {
            record::apply(version, record.root(), Strictness::Exact, &mut Uuid::new_v4)
        };
        database.apply(change).expect("a valid record");
    };
    // Commit more transactions than the history holds.
    (0..200).for_each(|n| commit(&format!(r#"{{"n":{n}}}"#)));
    let between = database.committed();
    commit("null");
    let now = database.committed();
    assert!(shared.advance(&database, &now));
    let is_cached = |seen: &Committed| {
        shared
            .state
            .lock()
            .deliver_after(seen.version.sequence(), |_| {})
    };
    assert!(is_cached(&first) && !is_cached(&between));
    for (seen, expected) in [(first, 0), (between, 1)] {
        let mut updates = 0;
        let reached = shared.catch_up(&database, &seen, &now, &account, None, |_, _| updates += 1);
        assert!(reached.is_ok());
        assert_eq!(updates, expected);
    }
}
