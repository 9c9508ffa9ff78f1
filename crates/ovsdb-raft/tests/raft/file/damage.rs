//! A file that is truncated at every byte, or has every byte changed, yields an error or a prefix of its records.

use std::path::Path;
use std::sync::Arc;

use ovsdb_file::{Appender, Disk, Lock, LogError, Magic};
use ovsdb_fixtures::raft::files::{data, header, replay, servers, uuid, write_texts};
use ovsdb_raft::entry::{Entry, Payload};
use ovsdb_raft::file::{ClusterRecord, NewLogFile, RecordBody, Replayed};

fn write(path: &Path) {
    let entry = |term, index, payload| {
        RecordBody::Entry(Entry {
            term,
            index,
            payload,
        })
    };
    let server = uuid(2);
    let bodies = [
        RecordBody::Term(3),
        entry(3, 8, Payload::Empty),
        entry(3, 9, data(9)),
        RecordBody::Vote { term: 4, server },
        RecordBody::Leader { term: 4, server },
        entry(4, 9, Payload::Servers(servers(&[1, 2]))),
        entry(4, 10, Payload::ElectionTimer(2000)),
        RecordBody::CommitIndex(10),
        RecordBody::Note("transfer leadership".to_owned()),
        entry(4, 11, data(11)),
    ];
    let new_file = NewLogFile {
        header: header(7, &[1]),
        records: bodies.into_iter().map(ClusterRecord::from).collect(),
    };
    Appender::create(
        Arc::new(Disk),
        Lock::acquire(path).unwrap(),
        Magic::Cluster,
        |writer| new_file.write(writer),
    )
    .unwrap();
}

/// Checks that a replay failed or found nothing that is not in `all`. Returns whether it succeeded.
fn check(result: Result<Replayed, LogError>, all: &Replayed, what: &str) -> bool {
    let Ok(state) = result else {
        return false;
    };
    assert_eq!(state.header, all.header, "{what}");
    assert!(
        state.term <= all.term && state.commit_index <= all.commit_index,
        "{what}"
    );
    for entry in state.entries.iter() {
        let known = all.entries.get(entry.index) == Some(entry)
            || (entry.index == 9 && entry.payload == data(9));
        assert!(known, "{what}: {entry:?}");
    }
    true
}

#[test]
fn truncated_file_yields_prefix_or_error() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    write(&path);
    let (all, bytes) = (replay(&path).unwrap(), std::fs::read(&path).unwrap());
    let header_end = 2 + bytes.windows(2).position(|w| w == b"}\n").unwrap();
    for length in 0..bytes.len() {
        std::fs::write(&path, &bytes[..length]).unwrap();
        let accepted = check(replay(&path), &all, &format!("cut at {length}"));
        assert_eq!(accepted, length >= header_end, "cut at {length}");
    }
}

#[test]
fn changed_byte_yields_prefix_or_error() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    write(&path);
    let (all, bytes) = (replay(&path).unwrap(), std::fs::read(&path).unwrap());
    let mut accepted = 0;
    for at in 0..bytes.len() {
        for flip in [1, 0x80] {
            let mut changed = bytes.clone();
            changed[at] ^= flip;
            std::fs::write(&path, &changed).unwrap();
            accepted += usize::from(check(replay(&path), &all, &format!("{flip} at {at}")));
        }
    }
    // Only damage to the last record can look like an incomplete record.
    let last = bytes.len() - bytes.windows(6).rposition(|w| w == b"OVSDB ").unwrap();
    assert!(accepted <= 2 * last, "{accepted}");
}

/// The checksums of these records are correct, but their content is invalid.
#[test]
fn invalid_record_is_reported_with_its_offset() {
    let dir = tempfile::tempdir().unwrap();
    for (n, text) in [
        "{}",
        "[]",
        "{\"term\":1",
        "not JSON",
        "{\"term\":{}}",
        "{\"term\":3,\"index\":900}",
        "",
    ]
    .iter()
    .enumerate()
    {
        let path = dir.path().join(format!("{n}.db"));
        let mut first = Vec::new();
        header(7, &[1]).write(&mut first);
        let first = std::str::from_utf8(&first).unwrap();
        write_texts(&path, &[first, text, "{\"term\":3}"]);
        let at = std::fs::read(&path).unwrap();
        let expected = at.windows(2).position(|w| w == b"}\n").unwrap() as u64 + 2;
        match replay(&path) {
            Err(LogError::Damaged { offset, .. }) => assert_eq!(offset, expected, "{text}"),
            other => panic!("{text}: {other:?}"),
        }
    }
}
