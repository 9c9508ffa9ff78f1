//! Replays the files of an `ovsdb-server` cluster after all kinds of events, writes to them, and starts the cluster on
//! them again.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, mpsc};

use ovsdb_file::{Disk, Lock, Options};
use ovsdb_fixtures::raft::files::{done, read_all, replay};
use ovsdb_fixtures::raft::replay::{dump_data, version_of};
use ovsdb_raft::entry::{Entry, Payload};
use ovsdb_raft::file::record::LEFT;
use ovsdb_raft::file::{
    ClusterFile, ClusterRecord, FileMembership, Header, LogStart, RecordBody, Replayed, Snapshot,
    TermRecord,
};
use test_harness::server::Members;
use test_harness::wait::wait_until;

use super::ovsdb_tool::{dump_standalone, ovsdb_tool, text};
use crate::ovn::raft::ovs_cluster::{self, DATABASE, exit, insert, settle, shorten_timer};

/// Returns the lines of `ovsdb-tool show-log` for a record, without its data.
fn shown(record: &ClusterRecord) -> Vec<String> {
    let mut lines: Vec<String> = record
        .comment
        .iter()
        .map(|comment| format!("comment: \"{comment}\""))
        .collect();
    let mut line = |key: &str, value: String| lines.push(format!("{key}: {value}"));
    let short = |id: &uuid::Uuid| id.to_string()[..4].to_owned();
    match &record.body {
        RecordBody::Term(term) => line("term", term.to_string()),
        RecordBody::Vote { term, server } => {
            line("term", term.to_string());
            line("vote", short(server));
        }
        RecordBody::Leader { term, server } => {
            line("term", term.to_string());
            line("leader", short(server));
        }
        RecordBody::CommitIndex(index) => line("commit_index", index.to_string()),
        RecordBody::Note(note) => line("note", format!("\"{note}\"")),
        RecordBody::Entry(entry) => {
            line("term", entry.term.to_string());
            line("index", entry.index.to_string());
            match &entry.payload {
                Payload::Empty | Payload::ElectionTimer(_) => {}
                Payload::Data { eid, .. } => line("eid", short(eid)),
                Payload::Servers(servers) => {
                    let servers: Vec<String> = servers
                        .iter()
                        .map(|(id, address)| format!("{}(\"{address}\")", short(id)))
                        .collect();
                    line("servers", servers.join(", "));
                }
            }
        }
    }
    lines
}

fn shown_header(header: &Header) -> Vec<String> {
    let LogStart::Snapshot(snapshot) = &header.origin else {
        panic!("{header:?}");
    };
    let short = |id: &uuid::Uuid| id.to_string()[..4].to_owned();
    let servers: Vec<String> = snapshot
        .meta
        .servers
        .iter()
        .map(|(id, address)| format!("{}(\"{address}\")", short(id)))
        .collect();
    vec![
        format!("local address: \"{}\"", header.identity.local_address),
        format!("server_id: {}", short(&header.identity.server_id)),
        format!(
            "cluster_id: {}",
            short(&header.identity.cluster_id.unwrap())
        ),
        format!("prev_index: {}", snapshot.meta.index),
        format!("prev_term: {}", snapshot.meta.term),
        format!("prev_servers: {}", servers.join(", ")),
        format!("prev_eid: {}", short(&snapshot.meta.eid)),
    ]
}

/// Compares the records of a file with the output of `ovsdb-tool show-log`.
fn compare_with_show_log(path: &Path) -> Vec<ClusterRecord> {
    let (header, records) = read_all(path);
    let log = ovsdb_tool(&["-m", "show-log", text(path)]);
    let keys = [
        "comment",
        "term",
        "index",
        "servers",
        "eid",
        "vote",
        "note",
        "commit_index",
        "leader",
        "local address",
        "server_id",
        "cluster_id",
        "prev_index",
        "prev_term",
        "prev_servers",
        "prev_eid",
    ];
    let mut expected_lines: Vec<Vec<String>> = Vec::new();
    for line in log.lines() {
        if line.starts_with("record ") {
            expected_lines.push(Vec::new());
        } else if let Some(line) = line.strip_prefix(' ')
            && keys.iter().any(|key| line.starts_with(&format!("{key}: ")))
        {
            expected_lines.last_mut().unwrap().push(line.to_owned());
        }
    }
    let found_lines: Vec<Vec<String>> = [shown_header(&header)]
        .into_iter()
        .chain(records.iter().map(shown))
        .collect();
    assert_eq!(found_lines, expected_lines, "{}", path.display());
    records
}

/// Compares the replayed state of a file with the output of `ovsdb-tool`.
fn check(path: &Path) -> Replayed {
    let records = compare_with_show_log(path);
    let state = replay(path).unwrap();
    let tool = |command: &str| ovsdb_tool(&[command, text(path)]);
    let identity = &state.header.identity;
    assert_eq!(tool("db-sid"), identity.server_id.to_string());
    assert_eq!(tool("db-cid"), identity.cluster_id.unwrap().to_string());
    assert_eq!(tool("db-local-address"), identity.local_address);
    assert_eq!(tool("db-name"), identity.name);
    let standalone = path.with_extension("standalone");
    let _ = std::fs::remove_file(&standalone);
    ovsdb_tool(&["cluster-to-standalone", text(&standalone), text(path)]);
    assert_eq!(dump_standalone(&standalone), dump_data(&state));

    // The simplest interpretation of the records has the same result.
    let mut last_of_each: BTreeMap<u64, Entry> = BTreeMap::new();
    let (mut commit_index, mut term) = (state.snapshot().unwrap().index, 0);
    for record in &records {
        match &record.body {
            RecordBody::Entry(entry) => {
                last_of_each.insert(entry.index, entry.clone());
                term = term.max(entry.term);
            }
            RecordBody::CommitIndex(index) => commit_index = *index,
            RecordBody::Term(t)
            | RecordBody::Vote { term: t, .. }
            | RecordBody::Leader { term: t, .. } => {
                term = term.max(*t);
            }
            RecordBody::Note(_) => {}
        }
    }
    let entries: BTreeMap<u64, Entry> = state
        .entries
        .iter()
        .map(|entry| (entry.index, (**entry).clone()))
        .collect();
    assert_eq!(entries, last_of_each);
    assert_eq!((state.commit_index, state.term), (commit_index, term));
    state
}

/// Takes a cluster through all kinds of events, and stops it. It ends with 30 rows, and a fourth member that has left.
fn cluster_with_history() -> Members {
    let mut members = ovs_cluster::start(&["127.0.0.1"; 3]);
    insert(&members[0], 0..5);
    insert(&members[2], 5..10);

    // A follower and the leader compact their logs. The leader transfers its leadership first.
    for (member, rows) in [(1, 10..13), (0, 13..16)] {
        settle(members.iter());
        members[member]
            .control("ovsdb-server/compact", &[DATABASE])
            .unwrap();
        settle(members.iter());
        insert(&members[member], rows);
    }

    // A fourth member joins and leaves.
    ovs_cluster::add(&mut members, "127.0.0.1");
    insert(&members[3], 16..18);
    settle(members.iter());
    members[3].control("cluster/leave", &[DATABASE]).unwrap();
    wait_until("the fourth to have left", || {
        let file = std::fs::read_to_string(members[3].database()).unwrap();
        file.contains("\"note\":\"left\"")
    });
    exit(&mut members[3]);
    settle(&members[..3]);

    // The leader is killed, another member takes over, and the old leader returns.
    let old = members.leader().unwrap();
    shorten_timer(&members[..3], old, 1500, 18);
    members[old].kill9();
    members.leader().unwrap();
    insert(&members[(old + 1) % 3], 19..25);
    members[old].start_again().unwrap();
    insert(&members[old], 25..30);
    settle(&members[..3]);
    members[..3].iter_mut().for_each(exit);
    members
}

#[test]
fn files_of_ovsdb_server_cluster_can_be_read_and_continued() {
    let mut members = cluster_with_history();
    let (fourth, servers) = members.split_last_mut().unwrap();
    let files: Vec<_> = servers.iter().map(|it| it.database().to_owned()).collect();
    let names: Vec<&str> = files.iter().map(|file| text(file)).collect();
    ovsdb_tool(&[&["check-cluster"], &names[..]].concat());
    let states: Vec<Replayed> = files.iter().map(|file| check(file)).collect();
    let last_eid = |state: &Replayed| {
        let logged = state.entries.eid_at(u64::MAX);
        logged.unwrap_or(state.snapshot().unwrap().eid)
    };
    for state in &states {
        assert_eq!(state.membership(), FileMembership::Member);
        assert_eq!(state.servers().unwrap().len(), 3);
        assert_eq!(state.election_timer(), 1500);
        assert_eq!(dump_data(state), dump_data(&states[0]));
        assert_eq!(last_eid(state), last_eid(&states[0]));
    }
    assert_eq!(dump_data(&states[0]).matches("\"s\":\"row").count(), 30);
    let left = check(fourth.database());
    assert_eq!(left.membership(), FileMembership::Left);
    let (_, records) = read_all(fourth.database());
    assert!(
        records
            .iter()
            .any(|record| record.body == RecordBody::Note(LEFT.to_owned()))
    );

    write_on(&files, &states);
    ovsdb_tool(&[&["check-cluster"], &names[..]].concat());
    // `ovsdb-server` continues on the files that were written here.
    for server in &mut *servers {
        server.start_again().unwrap();
    }
    insert(&servers[1], 30..33);
    settle(servers.iter());
    servers.iter_mut().for_each(exit);
    ovsdb_tool(&[&["check-cluster"], &names[..]].concat());
    for file in &files {
        let state = check(file);
        assert_eq!(state.membership(), FileMembership::Member);
        assert_eq!(dump_data(&state).matches("\"s\":\"row").count(), 34);
    }
}

/// Continues the three files for a term: the first member with the longest log leads, appends entries, and compacts its
/// log.
fn write_on(files: &[std::path::PathBuf], states: &[Replayed]) {
    let term = states.iter().map(|state| state.term).max().unwrap() + 1;
    let last = states.iter().map(|s| s.entries.last().index).max().unwrap();
    let leader = states
        .iter()
        .position(|state| state.entries.last().index == last)
        .unwrap();
    let lead = states[leader].header.identity.server_id;
    let row = uuid::Uuid::new_v4();
    let change = format!(
        r#"[null,{{"_date":1700000000000,"_is_diff":true,"t":{{"{row}":{{"n":-1,"s":"row of ours"}}}}}}]"#
    );
    let payload = Payload::Data {
        eid: uuid::Uuid::new_v4(),
        data: change.into(),
    };
    for (n, file) in files.iter().enumerate() {
        let lock = Lock::acquire(file).unwrap();
        let opened = ClusterFile::open(Arc::new(Disk), lock).unwrap();
        let (store, snapshot) = opened.start(Options::default()).unwrap();
        for record in [
            TermRecord::Vote { term, server: lead },
            TermRecord::Leader { term, server: lead },
        ] {
            let (done, receiver) = done();
            store.save(record, done).unwrap();
            receiver.recv().unwrap().unwrap();
        }
        let end = store.ends().1.index;
        assert!(n != leader || end == last);
        let mut new: Vec<Arc<Entry>> = states[leader]
            .entries
            .iter()
            .filter(|e| e.index > end)
            .cloned()
            .collect();
        for payload in [Payload::Empty, payload.clone()] {
            new.push(Arc::new(Entry {
                term,
                index: last + if payload == Payload::Empty { 1 } else { 2 },
                payload,
            }));
        }
        let (append_done, receiver) = done();
        store.append(&new, append_done).unwrap();
        receiver.recv().unwrap().unwrap();
        store.commit(last + 2).unwrap();
        if n == leader {
            let data = data_of(
                &snapshot.unwrap(),
                &store.range(0..u64::MAX, usize::MAX)[..],
            );
            let (sender, receiver) = mpsc::channel();
            let write = Box::new(move |out: &mut Vec<u8>| out.extend_from_slice(&data));
            store
                .compact(
                    last + 2,
                    write,
                    Box::new(move |result| sender.send(result).unwrap()),
                )
                .unwrap();
            receiver.recv().unwrap().unwrap();
        }
        store.close().unwrap();
    }
}

/// Returns the data after the entries, in the format of a snapshot.
fn data_of(snapshot: &Snapshot, entries: &[Arc<Entry>]) -> Vec<u8> {
    let mut out = Vec::new();
    let version = version_of(snapshot, entries);
    ovsdb_raft::file::create::write_data(&mut out, &version, 1_700_000_000_000, None);
    out
}
