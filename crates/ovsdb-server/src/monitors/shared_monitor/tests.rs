//! Sessions catch up from the cached updates and blocks, from whichever commit they have seen last.

use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{Context, Waker};

use ovsdb::json::Document;
use ovsdb_engine::Version;
use ovsdb_engine::monitor::UpdateFormat;
use ovsdb_engine::record::{self, Strictness};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::commit_log::InMemoryLog;
use crate::memory::ClientMemory;

/// The text of each row, by UUID.
type Rows = BTreeMap<String, String>;

struct Fixture {
    database: Arc<Database>,
    shared: SharedMonitor,
    account: Arc<Account>,
    rows: Rows,
}

impl Fixture {
    fn new(subscribers: usize) -> Fixture {
        let schema = br#"{"name":"D","tables":{"T":{"columns":{"text":{"type":"string"}}}}}"#;
        let schema = Arc::new(Schema::from_text(schema).expect("a schema"));
        let empty = Version::empty(schema.clone());
        let database = Database::new(empty, Box::new(InMemoryLog), Box::new(|| {}));
        let request = Document::parse(r#"{"T":[{"columns":["text"]}]}"#).expect("JSON");
        let monitor =
            Monitor::parse(request.root(), UpdateFormat::Update2, &schema).expect("a monitor");
        let account = Arc::<ClientMemory>::default().shared_account(&tracing::Span::none());
        let first = database.committed();
        let shared = SharedMonitor::new(Arc::new(monitor), schema, first, account.clone());
        shared.set_subscriber_count(subscribers);
        Fixture {
            database,
            shared,
            account,
            rows: Rows::new(),
        }
    }

    /// Gives a row a new text of about `length` bytes, or deletes it.
    fn commit(&mut self, row: u128, length: Option<usize>) -> Arc<Committed> {
        let uuid = Uuid::from_u128(row + 1).to_string();
        let sequence = self.database.committed().version.sequence();
        let text = length.map(|length| sequence.to_string() + &"x".repeat(length));
        let value = match text {
            Some(text) => {
                self.rows.insert(uuid.clone(), text.clone());
                json!({"text": text})
            }
            None if self.rows.remove(&uuid).is_some() => Value::Null,
            None => return self.database.committed(),
        };
        let record = Document::parse(json!({"T": {uuid: value}}).to_string()).expect("JSON");
        let change = |version: &_| {
            record::apply(version, record.root(), Strictness::Exact, &mut Uuid::new_v4)
        };
        self.database.apply(change).expect("a valid record");
        self.database.committed()
    }

    /// Inserts rows of 4 KiB, and returns the commit before each.
    fn burst(&mut self, count: u128) -> Vec<Arc<Committed>> {
        let insert = |row| {
            let before = self.database.committed();
            let now = self.commit(row, Some(4 << 10));
            self.shared.advance(&self.database, &now);
            before
        };
        (0..count).map(insert).collect()
    }

    fn catch_up(&self, seen: &Arc<Committed>) -> Vec<(Uuid, SharedBuffer)> {
        let (now, mut all) = (self.database.committed(), Vec::new());
        let deliver = |id, updates: &SharedBuffer| all.push((id, updates.clone()));
        let reached =
            self.shared
                .catch_up(&self.database, seen, &now, &self.account, None, deliver);
        assert!(reached.is_ok_and(|it| it.version.sequence() == now.version.sequence()));
        all
    }

    fn is_cached(&self, seen: &Committed) -> bool {
        let state = self.shared.state.lock();
        state
            .recent
            .deliver_after(seen.version.sequence(), |_, _| {})
    }
}

fn apply(rows: &mut Rows, updates: &SharedBuffer) {
    let updates: Value = serde_json::from_slice(&updates.bytes).expect("JSON");
    for (uuid, update) in updates["T"].as_object().expect("rows") {
        let (kind, row) = update.as_object().and_then(|it| it.iter().next()).unwrap();
        let old = match row["text"].as_str() {
            Some(text) => rows.insert(uuid.clone(), text.to_owned()),
            None => rows.remove(uuid),
        };
        assert_eq!(old.is_none(), kind == "insert", "{kind} of {uuid}");
    }
}

#[test]
fn session_that_starts_between_merged_changes_gets_the_rest() {
    let mut it = Fixture::new(1);
    let first = it.database.committed();
    // The history is shorter than this.
    let between = (0..200).map(|_| it.commit(0, Some(1))).reduce(|_, new| new);
    let (between, now) = (between.expect("commits"), it.commit(0, None));
    assert!(it.shared.advance(&it.database, &now));
    assert!(it.is_cached(&first) && !it.is_cached(&between));
    assert_eq!(
        [first, between].map(|seen| it.catch_up(&seen).len()),
        [0, 1]
    );
}

#[test]
fn many_sessions_that_are_megabytes_behind_share_nearly_all_bytes() {
    let mut it = Fixture::new(MANY_SUBSCRIBERS);
    let commits = it.burst(1000);
    let updates: Vec<_> = commits.iter().map(|seen| it.catch_up(seen)).collect();
    let mut lengths_by_address = BTreeMap::new();
    for (_, buffer) in updates.iter().flatten() {
        lengths_by_address.insert(buffer.bytes.as_ptr(), buffer.bytes.len());
    }
    // The rows have 4 MiB, and each is encoded twice.
    assert!(lengths_by_address.values().sum::<usize>() < 9 << 20);
    assert!(updates.iter().all(|pieces| pieces.len() < 100));
}

#[test]
fn burst_is_kept_only_for_many_sessions_and_only_for_a_while() {
    let mut few = Fixture::new(MANY_SUBSCRIBERS - 1);
    let commits = few.burst(500);
    assert!(!few.is_cached(&commits[0]) && few.is_cached(&commits[400]));

    let mut many = Fixture::new(MANY_SUBSCRIBERS);
    let commits = many.burst(500);
    many.shared.tick();
    assert!(many.is_cached(&commits[0]));
    (0..10).for_each(|_| many.shared.tick());
    assert!(!many.is_cached(&commits[0]) && many.is_cached(&commits[400]));
    many.shared.shrink();
    assert_eq!(many.account.memory().used(), 0);
}

#[test]
fn burst_is_dropped_when_memory_is_short() {
    let mut it = Fixture::new(MANY_SUBSCRIBERS);
    let account = it.account.clone();
    let memory = account.memory();
    let commits = it.burst(500);
    // A client that has stopped reading keeps the first block.
    let (_, block) = it.catch_up(&commits[0]).remove(0);
    let _share = block.memory.share(&it.account);
    it.shared.shrink();
    assert!(memory.used() < 2 << 20);

    let mut held = it.account.reservation();
    held.resize(memory.limit(Limit::Total) / 2);
    let commits = it.burst(500);
    assert!(!it.is_cached(&commits[0]) && it.is_cached(&commits[450]));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn each_update_leads_to_the_rows_of_the_transaction_that_it_names(
        steps in prop::collection::vec((0..12u128, prop::option::of(1..24_000usize), 0..40u8), 1..60),
    ) {
        let mut it = Fixture::new(MANY_SUBSCRIBERS);
        let mut past = vec![(it.database.committed(), Rows::new())];
        for (row, length, event) in steps {
            let now = it.commit(row, length.map(|length| if event == 0 { 80_000 } else { length }));
            match event {
                1 => it.shared.tick(),
                2 => it.shared.set_subscriber_count(1),
                3..10 => it.shared.set_subscriber_count(MANY_SUBSCRIBERS),
                _ => _ = it.shared.advance(&it.database, &now),
            }
            past.push((now, it.rows.clone()));
        }
        for (seen, rows) in &past {
            let mut rows = rows.clone();
            for (id, updates) in it.catch_up(seen) {
                apply(&mut rows, &updates);
                prop_assert!(past.iter().any(|(at, then)| at.version.id() == id && *then == rows));
            }
            prop_assert!(rows == it.rows);
        }
    }
}

#[test]
fn session_waits_only_for_the_encoding_in_progress() {
    let shared = Fixture::new(1).shared;
    let context = &mut Context::from_waker(Waker::noop());
    assert!(pin!(shared.wait_for_encoding()).poll(context).is_ready());
    let first = Encoding::begin(&shared);
    let mut waiting = pin!(shared.wait_for_encoding());
    assert!(waiting.as_mut().poll(context).is_pending());
    drop(first);
    let _second = Encoding::begin(&shared);
    assert!(waiting.poll(context).is_ready());
}
