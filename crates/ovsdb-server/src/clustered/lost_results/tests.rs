use std::time::Instant;

use ovsdb::{Schema, Uuid};
use ovsdb_raft::database_snapshot::{self, ApplyOutcome};

use super::super::log_data::log_data;
use super::*;
use crate::job::JobKey;
use crate::mailbox::{Mailbox, MailboxCallbacks};
use crate::memory::{ExecutedFor, JobMemory};

const SCHEMA: &[u8] = br#"{"name":"D","tables":{
    "P":{"isRoot":true,"columns":{"n":{"type":"integer"},
        "children":{"type":{"key":{"type":"uuid","refTable":"C"},"min":0,"max":"unlimited"}}}},
    "C":{"columns":{"n":{"type":"integer"}}}}}"#;
const ID: Uuid = Uuid::from_u128(7);
const TERM: u64 = 3;
const ROWS: &str =
    r#"{"op":"insert","table":"P","row":{"n":1}},{"op":"insert","table":"P","row":{"n":2}}"#;
/// Covers a reference to a later insert, a garbage-collected row, a deleted row and a client-chosen UUID.
const EVERYTHING: &str = r#"{"op":"assert","lock":"lost"},
    {"op":"select","table":"P","where":[],"columns":["_uuid","n"]},
    {"op":"insert","table":"P","row":{"n":3,"children":["set",[["named-uuid","a"],["named-uuid","b"]]]}},
    {"op":"insert","table":"C","row":{"n":4},"uuid-name":"a"},
    {"op":"insert","table":"C","row":{"n":5},"uuid-name":"b"},
    {"op":"insert","table":"P","row":{"n":6},"uuid":"00000000-0000-0000-0000-000000000001"},
    {"op":"mutate","table":"P","where":[["n","<",3]],"mutations":[["n","+=",10]]},
    {"op":"delete","table":"P","where":[["n","==",11]]},
    {"op":"wait","table":"P","where":[["n","==",12]],"columns":["n"],"until":"!=","rows":[]},
    {"op":"select","table":"P","where":[],"columns":["_uuid","n","children"]}"#;
const TRANSIENT: &str = r#"{"op":"insert","table":"C","row":{"n":7}},
    {"op":"insert","table":"P","row":{"n":8}},{"op":"insert","table":"P","row":{"n":8}},
    {"op":"insert","table":"P","row":{"n":9}},{"op":"delete","table":"P","where":[["n","==",9]]}"#;

fn job(operations: &str, version: &Version, new_uuid: impl FnMut() -> Uuid) -> Job {
    let text = format!(r#"["D",{operations}]"#);
    let document = Document::parse(text.clone()).expect("JSON");
    let mailbox = Mailbox::new(&Arc::default(), "client", &tracing::Span::none());
    let (transaction, memory) = JobMemory::parse(
        document.root(),
        version.schema(),
        new_uuid,
        &mailbox.account,
        ExecutedFor::Member,
    );
    let number = 1;
    Job {
        key: JobKey { session: 1, number },
        order: number,
        transaction,
        read_only: false,
        role: None,
        arrived: Instant::now(),
        owns_lock: Arc::new(|_| false),
        answer: Arc::new(MailboxCallbacks {
            mailbox,
            number,
            memory,
            abandonment: None,
        }),
        text: text.into(),
        id: None,
        forwarded_in_term: None,
        oversight: Default::default(),
    }
}

/// Executes operations as a leader. Returns its results, and a follower's version after the entry.
fn commit(operations: &str, before: &Version, uuids: impl FnMut() -> Uuid) -> (String, Version) {
    let mut job = job(operations, before, uuids);
    job.owns_lock = Arc::new(|_| true);
    let Outcome::Done { changes, reply, .. } = job.execute(before) else {
        panic!("blocked");
    };
    let results = String::from_utf8(reply.finish()).expect("UTF-8");
    assert!(!results.contains("error"), "{results}");
    match database_snapshot::apply(Some(before), &log_data(&changes, None), ID) {
        Ok(ApplyOutcome::Changed(after, _)) => (results, after),
        other => panic!("{other:?}"),
    }
}

fn two_rows() -> Version {
    let empty = Version::empty(Arc::new(Schema::from_text(SCHEMA).expect("a schema")));
    commit(ROWS, &empty, Uuid::new_v4).1
}

fn recovered(operations: &str, before: &Version, after: Option<Version>) -> String {
    let execution = LoggedExecution {
        id: ID,
        term: TERM,
        before: before.clone(),
        after,
    };
    let job = job(operations, before, Uuid::new_v4);
    match recover(ForwardResolution::ResultsLost(job, Box::new(execution))) {
        ForwardResolution::Done(_, results) => String::from_utf8(results).expect("UTF-8"),
        ForwardResolution::Again(_) => "again".to_owned(),
        ForwardResolution::Refused(..) => "error".to_owned(),
        ForwardResolution::ResultsLost(..) | ForwardResolution::Unknown(_) => "lost".to_owned(),
    }
}

#[test]
fn results_are_those_of_the_leader() {
    let before = two_rows();
    let operations = format!("{EVERYTHING},{TRANSIENT}");
    let (results, after) = commit(&operations, &before, row_uuids::derived(ID, TERM));
    assert_eq!(recovered(&operations, &before, Some(after)), results);
}

#[test]
fn execution_that_differs_from_the_entry_gives_no_results() {
    let before = two_rows();
    let (_, after) = commit(ROWS, &before, row_uuids::derived(ID, TERM));
    let other = ROWS.replace(":2", ":3");
    assert_eq!(recovered(&other, &before, Some(after)), "lost");
    let (_, with_other_uuids) = commit(ROWS, &before, Uuid::new_v4);
    assert_eq!(recovered(ROWS, &before, Some(with_other_uuids)), "lost");
}

#[test]
fn transaction_without_an_entry_never_has_an_effect() {
    let before = two_rows();
    let delete = |n| format!(r#"{{"op":"delete","table":"P","where":[["n","==",{n}]]}}"#);
    assert_eq!(recovered(&delete(3), &before, None), r#"[{"count":0}]"#);
    assert_eq!(recovered(&delete(1), &before, None), "error");
    let wait = r#"{"op":"wait","table":"P","where":[],"columns":["n"],"until":"==","rows":[]}"#;
    assert_eq!(recovered(wait, &before, None), "again");
}

#[test]
fn derivation_of_uuids_is_fixed() {
    let mut uuids = row_uuids::derived(ID, TERM);
    assert_eq!(uuids().to_string(), "3ef6972f-d767-4019-a867-ff1cc594c649");
    assert_ne!(uuids(), row_uuids::derived(ID, TERM)());
}
