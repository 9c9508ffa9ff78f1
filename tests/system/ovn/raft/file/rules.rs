//! Compares which random sequences of records are valid here and for `ovsdb-tool check-cluster`.

use std::sync::Arc;

use ovsdb_file::{Appender, Disk, Lock, Magic};
use ovsdb_fixtures::raft::files::{data, header, servers, uuid};
use ovsdb_fixtures::raft::replay::{CheckResult, replay_result};
use ovsdb_raft::entry::{Entry, Payload};
use ovsdb_raft::file::{ClusterRecord, NewLogFile, RecordBody};
use proptest::prelude::*;

use super::ovsdb_tool::rejection;

fn bodies() -> impl Strategy<Value = Vec<RecordBody>> {
    let payload = prop_oneof![
        3 => (1..9_u64).prop_map(data),
        1 => Just(Payload::Empty),
        1 => Just(Payload::Servers(servers(&[1, 2]))),
    ];
    let entry = |term, index, payload| {
        RecordBody::Entry(Entry {
            term,
            index,
            payload,
        })
    };
    let body = prop_oneof![
        6 => (2..5_u64, 0..4_u64, payload).prop_map(move |(t, i, p)| entry(t, i, p)),
        1 => (2..6_u64).prop_map(RecordBody::Term),
        2 => (2..6_u64, 1..3_u64).prop_map(|(term, s)| RecordBody::Vote { term, server: uuid(s) }),
        1 => (2..6_u64, 1..3_u64).prop_map(|(term, s)| RecordBody::Leader { term, server: uuid(s) }),
        2 => (0..3_u64).prop_map(RecordBody::CommitIndex),
        1 => Just(RecordBody::Note("hello".to_owned())),
    ];
    proptest::collection::vec(body, 1..14).prop_map(|mut bodies| {
        // Up to here, indexes are distances from the end of the log. Most of the resulting ones are valid.
        let (mut end, mut term) = (7_u64, 2);
        for body in &mut bodies {
            match body {
                RecordBody::Entry(entry) => {
                    entry.index = match entry.index {
                        0 | 1 => end + 1,
                        2 => end,
                        _ => end + 2,
                    };
                    term = entry.term.max(term);
                    entry.term = term;
                    end = entry.index;
                }
                RecordBody::CommitIndex(index) => *index = end + 1 - *index,
                _ => {}
            }
        }
        bodies
    })
}

fn check_cluster_result(bodies: &[RecordBody], path: &std::path::Path) -> CheckResult {
    let _ = std::fs::remove_file(path);
    let new_file = NewLogFile {
        header: header(7, &[1, 2]),
        records: bodies.iter().cloned().map(ClusterRecord::from).collect(),
    };
    let lock = Lock::acquire(path).unwrap();
    Appender::create(Arc::new(Disk), lock, Magic::Cluster, |writer| {
        new_file.write(writer)
    })
    .unwrap();
    rejection(path).map_or(CheckResult::Accepted, CheckResult::Rejected)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]
    #[test]
    fn validity_matches_check_cluster(bodies in bodies()) {
        let dir = tempfile::tempdir().unwrap();
        let (found, expected) = (replay_result(&bodies), check_cluster_result(&bodies, &dir.path().join("a.db")));
        match (&found, &expected) {
            (CheckResult::Accepted, CheckResult::Rejected(why)) => {
                // These are valid for a single server: a leader that replaces entries, and a late record about the
                // leader of an earlier term. The other errors come from comparing the files of several servers.
                let known = [
                    "while server is leader",
                    "previously reported the leader",
                    "all logs are empty",
                    "was committed in a previous term",
                ];
                prop_assert!(known.iter().any(|k| why.contains(k)), "{}", why);
            }
            (CheckResult::Rejected(why), CheckResult::Accepted) => {
                // Only ovn-ic-db rejects replacing the last committed entry, or the snapshot's.
                prop_assert!(why.contains("attempts to replace"), "{}", why);
            }
            _ => {}
        }
    }
}
