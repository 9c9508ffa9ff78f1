//! The rules for sequences of records.

use ovsdb_fixtures::raft::files::{data, header, servers, uuid};
use ovsdb_fixtures::raft::replay::{CheckResult, replay_result};
use ovsdb_raft::entry::{Entry, Payload};
use ovsdb_raft::file::{FileMembership, LogStart, Position, RecordBody, Replay};

#[test]
fn invalid_record_is_reported_with_its_number() {
    let entry = |term, index| {
        RecordBody::Entry(Entry {
            term,
            index,
            payload: data(index),
        })
    };
    let vote = |term, n| RecordBody::Vote {
        term,
        server: uuid(n),
    };
    let leader = |term, n| RecordBody::Leader {
        term,
        server: uuid(n),
    };
    for (bodies, why) in [
        (
            vec![entry(2, 9)],
            "record 1 is invalid: an entry with index 9 does not follow index 7",
        ),
        (
            vec![entry(2, 7)],
            "record 1 attempts to replace the log's entries from index 7 on, but commit index is already 7",
        ),
        (
            vec![entry(1, 8)],
            "record 1 is invalid: the entry with index 8 has term 1, which precedes the previous entry's term 2",
        ),
        (
            vec![entry(2, 8), RecordBody::CommitIndex(9)],
            "record 2 advances commit index to 9 but last log index is 8",
        ),
        (
            vec![
                entry(2, 8),
                RecordBody::CommitIndex(8),
                RecordBody::CommitIndex(7),
            ],
            "record 3 regresses commit index from 8 to 7",
        ),
        (
            vec![entry(2, 8), RecordBody::CommitIndex(8), entry(3, 8)],
            "record 3 attempts to replace the log's entries from index 8 on, but commit index is already 8",
        ),
        (
            vec![RecordBody::Term(4), vote(3, 1)],
            "record 2 votes for term 3 but current term is 4",
        ),
        (
            vec![vote(4, 1), vote(4, 1), vote(4, 2)],
            "record 3 votes for 00000002-0000-4000-8000-000000000002 in term 4 but a previous record for the same term voted for 00000001-0000-4000-8000-000000000001",
        ),
        (
            vec![leader(4, 1), leader(4, 2)],
            "record 2 reports leader 00000002-0000-4000-8000-000000000002 for term 4, but a previous record reported 00000001-0000-4000-8000-000000000001",
        ),
    ] {
        assert_eq!(
            replay_result(&bodies),
            CheckResult::Rejected(why.to_owned())
        );
    }
    // A later leader has replaced the end of the log, and a committed entry is written a second time. So is the
    // leader, and that of an earlier term is ignored.
    let bodies = [
        entry(2, 8),
        entry(2, 9),
        entry(2, 10),
        entry(3, 9),
        RecordBody::CommitIndex(9),
        entry(3, 9),
        entry(4, 10),
        vote(4, 2),
        leader(4, 2),
        leader(4, 2),
        leader(3, 1),
    ];
    let mut replay = Replay::new(header(7, &[1, 2]));
    for body in bodies {
        replay.apply(body.into()).unwrap();
    }
    let state = replay.finish();
    let terms: Vec<_> = state.entries.iter().map(|e| (e.index, e.term)).collect();
    assert_eq!(terms, [(8, 2), (9, 3), (10, 4)]);
    assert_eq!(
        (state.term, state.vote, state.leader, state.commit_index),
        (4, Some(uuid(2)), Some(uuid(2)), 9)
    );
}

#[test]
fn only_the_next_entry_of_the_same_term_may_follow_lost_records() {
    let replay = Replay::new(header(7, &[1]));
    for (term, index, may_follow) in [(2, 8, true), (3, 8, false), (2, 9, false)] {
        let payload = Payload::Empty;
        let entry = Entry {
            term,
            index,
            payload,
        };
        assert_eq!(replay.continues_with(&entry), may_follow, "{entry:?}");
    }
}

#[test]
fn last_member_list_determines_membership() {
    let membership = |of: &[u64], bodies: &[RecordBody]| {
        let mut replay = Replay::new(header(7, of));
        for body in bodies {
            replay.apply(body.clone().into()).unwrap();
        }
        replay.finish().membership()
    };
    let members = |index, of: &[u64]| {
        RecordBody::Entry(Entry {
            term: 2,
            index,
            payload: Payload::Servers(servers(of)),
        })
    };
    assert_eq!(membership(&[1, 2], &[]), FileMembership::Member);
    assert_eq!(membership(&[2], &[]), FileMembership::NotAMember);
    assert_eq!(
        membership(&[2], &[members(8, &[1, 2])]),
        FileMembership::Member
    );
    assert_eq!(
        membership(&[1, 2], &[members(8, &[2])]),
        FileMembership::NotAMember
    );
    assert_eq!(
        membership(
            &[1, 2],
            &[RecordBody::Note("left".to_owned()), RecordBody::Term(8)]
        ),
        FileMembership::Left
    );
}

#[test]
fn new_cluster_starts_one_term_before_its_snapshot() {
    let term = |at: Position, of: &[u64], bodies: &[RecordBody]| {
        let mut header = header(at.index, of);
        if let LogStart::Snapshot(snapshot) = &mut header.origin {
            snapshot.meta.term = at.term;
        }
        let mut replay = Replay::new(header);
        for body in bodies {
            replay.apply(body.clone().into()).unwrap();
        }
        replay.finish().term
    };
    let first = Position::FIRST;
    // A new cluster starts at term 0, so its first leader gets the snapshot's term, as in `ovsdb-server`.
    assert_eq!(term(first, &[1], &[]), 0);
    assert_eq!(term(first, &[1], &[RecordBody::Term(4)]), 4);
    assert_eq!(term(first, &[2], &[]), 1);
    assert_eq!(term(first, &[1, 2], &[]), 1);
    assert_eq!(term(Position { term: 2, index: 7 }, &[1], &[]), 2);
}
