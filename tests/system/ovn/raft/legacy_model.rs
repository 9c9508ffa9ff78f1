//! Checks that the model of `ovsdb-server` replies like the real program.

use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb_file::{Disk, Lock};
use ovsdb_fixtures::raft::member_file::{DATA, ELECTION_TIMER, first_entry, new_log_file};
use ovsdb_fixtures::raft::peer::{self, Peer};
use ovsdb_fixtures::raft::transport::{cluster, id, reserve};
use ovsdb_raft::file::ClusterFile;
use ovsdb_raft::wire::{Body, Head, Message};
use ovsdb_simulation::legacy::{self, DurableState, LegacyRaft, PreVotes};
use serde_json::{Value, json};
use test_harness::programs::{Program, newer_ovsdb_server, require};
use test_harness::server::{Options, Server, Source};
use test_harness::wait::wait_until;

/// Returns the messages of two other members in their order: sender, method and parameters.
fn conversation(addresses: &[SocketAddr], pre_votes: bool) -> Vec<(u128, &'static str, Value)> {
    let vote = |term: u64, index: u64, log_term: u64, transfer: bool| {
        let mut request = json!({"term": term, "last_log_index": index, "last_log_term": log_term});
        if transfer {
            request["leadership_transfer"] = true.into();
        }
        request
    };
    let append = |term: u64, index: u64, previous: u64, terms: &[u64]| {
        let log: Vec<Value> = terms.iter().map(|term| json!({"term": term})).collect();
        json!({"term": term, "prev_log_index": index, "prev_log_term": previous, "leader_commit": 7, "log": log})
    };
    let address = |index: usize| format!("tcp:{}", addresses[index]);
    let snapshot = json!({"term": 6, "last_index": 20, "last_term": 6, "last_eid": id(0x900).to_string(),
        "last_servers": {id(1).to_string(): address(0), id(3).to_string(): address(2)},
        "election_timer": ELECTION_TIMER, "data": serde_json::from_str::<Value>(DATA).unwrap()});
    let command = json!({"data": [null, {}], "prereq": id(0x700).to_string(), "result": id(0x701).to_string()});
    let mut all = vec![
        // Elections: before the election timer expires, with an old log, with a current log, a second candidate, an old
        // term.
        (2, "vote_request", vote(5, 7, 4, false)),
        (2, "vote_request", vote(5, 6, 4, true)),
        (2, "vote_request", vote(5, 7, 4, true)),
        (3, "vote_request", vote(5, 9, 4, true)),
        (3, "vote_request", vote(4, 9, 4, true)),
        // Entries: the next one, a gap, another term, a leader of an old term, a heartbeat.
        (2, "append_request", append(5, 7, 4, &[5])),
        (2, "append_request", append(5, 20, 5, &[5])),
        (2, "append_request", append(5, 8, 4, &[5])),
        (3, "append_request", append(4, 8, 5, &[])),
        (2, "append_request", append(5, 8, 5, &[])),
        // Entries that the snapshot contains, all of them or some.
        (2, "append_request", append(5, 3, 2, &[])),
        (2, "append_request", append(5, 6, 4, &[4, 5])),
        // A new leader replaces an entry.
        (3, "append_request", append(6, 7, 4, &[6, 6])),
        (2, "execute_command_request", command),
        (2, "vote_request", vote(7, 9, 6, false)),
        (3, "install_snapshot_request", snapshot),
        (3, "append_request", append(6, 20, 6, &[6])),
        (3, "append_request", append(6, 9, 6, &[])),
    ];
    if pre_votes {
        let pre_vote = |term: u64, index: u64, log_term: u64, transfer: bool| {
            let mut request = vote(term, index, log_term, transfer);
            request["is_prevote"] = true.into();
            request
        };
        all.extend([
            // This server voted for server 2 in term 6. A pre-vote ignores that vote, the log and the leader.
            (3, "vote_request", pre_vote(6, 21, 6, false)),
            (3, "vote_request", pre_vote(6, 19, 6, false)),
            (2, "vote_request", pre_vote(6, 19, 6, false)),
            (2, "vote_request", pre_vote(7, 21, 6, false)),
            // Later terms, with leadership transfers.
            (2, "vote_request", pre_vote(7, 21, 6, true)),
            (3, "vote_request", vote(7, 21, 6, true)),
            (2, "vote_request", pre_vote(7, 21, 6, true)),
            (3, "append_request", append(8, 21, 6, &[8])),
            (2, "vote_request", pre_vote(8, 21, 6, true)),
            (2, "vote_request", vote(9, 21, 6, true)),
            (2, "vote_request", vote(9, 22, 8, false)),
        ]);
    }
    all
}

/// Sends a message to the model. Returns its replies without the members that every message has.
fn reply_of_model(raft: &mut LegacyRaft, from: u128, method: &str, body: &Value) -> Vec<Value> {
    let mut body = body.clone();
    for (name, id) in [("cluster", cluster()), ("from", id(from)), ("to", id(1))] {
        body[name] = id.to_string().into();
    }
    let text = json!({"method": method, "params": [body], "id": null}).to_string();
    let message = Message::parse(&Bytes::from(text)).expect("a message");
    raft.receive(Duration::ZERO, id(from), message.body);
    let replies = raft.take_outgoing().into_iter();
    let text = |(to, body): (Uuid, Body)| {
        assert_eq!(to, id(from));
        let head = Head {
            cluster: Some(cluster()),
            from: id(1),
            to: Some(to),
            comment: None,
        };
        let text = Message { head, body }.frame().to_vec();
        peer::plain(serde_json::from_slice(&text).expect("JSON"))
    };
    replies.map(text).collect()
}

fn compare_replies(program: PathBuf, pre_votes: PreVotes) {
    let addresses = ["127.0.0.1", "127.0.0.2", "127.0.0.3"].map(reserve);
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("d.db");
    let lock = Lock::acquire(&path).expect("a lock");
    drop(ClusterFile::create(Arc::new(Disk), lock, &new_log_file(&addresses)).expect("a file"));
    let options = Options {
        executable: Some(program),
        ..Options::default()
    };
    let _server = Server::start(Program::OvsdbServer, &Source::File(path), &options).unwrap();
    wait_until("the Raft port", || TcpStream::connect(addresses[0]).is_ok());
    let mut peers = [2, 3].map(|n| Peer::connect(n as u128, addresses[0], addresses[n - 1], None));

    // The file has no term and no vote yet.
    let mut disk = DurableState::new(id(1));
    let first = first_entry(&addresses);
    disk.snapshot = legacy::Snapshot {
        index: first.index,
        term: first.term,
        eid: first.eid,
        servers: first.servers,
        election_timer: ELECTION_TIMER,
        data: DATA.into(),
    };
    let mut raft = LegacyRaft::start(disk, pre_votes, 1, Duration::ZERO);
    for (step, (from, method, body)) in conversation(&addresses, pre_votes != PreVotes::None)
        .into_iter()
        .enumerate()
    {
        let expected = reply_of_model(&mut raft, from, method, &body);
        let peer = &mut peers[from as usize - 2];
        peer.send(method, body.clone());
        for expected in &expected {
            assert_eq!(peer.reply(), *expected, "step {step}: {method} {body}");
        }
        if expected.is_empty() {
            peer.expect_no_reply();
        }
    }
}

#[test]
fn model_replies_like_open_vswitch_3_1() {
    let program = require("ovsdb-server", "openvswitch-common").expect("the program");
    compare_replies(program, PreVotes::None);
}

#[test]
fn model_replies_like_open_vswitch_3_5() {
    let program = newer_ovsdb_server().expect("the program");
    compare_replies(program, PreVotes::Confused);
}
