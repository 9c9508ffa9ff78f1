//! Replies of a member to scripted peers, also while its disk is slow.

mod disk;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb::{Error, Uuid};
use ovsdb_engine::Version;
use ovsdb_file::testing::Faults;
use ovsdb_file::{Lock, Options};
use ovsdb_fixtures::raft::member_file::{DATA, new_log_file};
use ovsdb_fixtures::raft::peer::Peer;
use ovsdb_fixtures::raft::transport::{id, reserve, without_timeouts};
use ovsdb_raft::database_snapshot::DatabaseSnapshot as Data;
use ovsdb_raft::entry::{Entry, Index, ServerId};
use ovsdb_raft::file::ClusterFile;
use ovsdb_raft::node::{Node, NodeConfig};
use ovsdb_raft::replica::{Leadership, Replica};
use ovsdb_raft::wire::Announcement;
use ovsdb_raft::wire::message::{ExecuteCommandReply, ExecuteCommandRequest, ExtensionMessage};
use ovsdb_raft::wire::transport::MessageMemory;
use ovsdb_testkit::wait::wait_until;
use serde_json::{Value, json};

use self::disk::SlowDisk;

/// Replica without clients.
#[derive(Default)]
struct NoClients(parking_lot::Mutex<Option<(Index, Version)>>);

impl Replica for NoClients {
    fn apply(&self, entries: &[Entry]) -> Result<(), Error> {
        if let (Some((index, _)), Some(last)) = (&mut *self.0.lock(), entries.last()) {
            *index = last.index;
        }
        Ok(())
    }

    fn install(&self, data: &Data) {
        *self.0.lock() = Some((data.meta.index, data.version.clone()));
    }

    fn version(&self) -> Option<(Index, Version)> {
        self.0.lock().clone()
    }

    fn leadership_changed(&self, _: &Leadership) {}
    fn received(&self, _: ServerId, _: ExtensionMessage, _: MessageMemory) {}
    fn disconnected(&self, _: ServerId) {}
    fn command(&self, _: ServerId, _: ExecuteCommandRequest) {}
    fn command_reply(&self, _: ServerId, _: ExecuteCommandReply) {}
}

/// Member 1 of three. Its log begins with entry 7 of term 4, and its election timer never expires.
struct Member {
    node: Node,
    disk: SlowDisk,
    /// Member 2, an `ovsdb-server`.
    legacy: Peer,
    /// Member 3, an ovn-ic-db server.
    ic_db: Peer,
    addresses: [SocketAddr; 3],
    _dir: tempfile::TempDir,
}

impl Member {
    async fn start() -> Member {
        let addresses = ["127.0.0.1", "127.0.0.2", "127.0.0.3"].map(reserve);
        let dir = tempfile::tempdir().expect("a directory");
        let disk = SlowDisk::new();
        let fs = Arc::new(disk.clone());
        let lock = Lock::acquire(&dir.path().join("d.db")).expect("a lock");
        let file = new_log_file(&addresses);
        let file = ClusterFile::create(fs.clone(), lock, &file).expect("a file");
        let settings = NodeConfig {
            db: "d".to_owned(),
            listen: vec![addresses[0].into()],
            wire: without_timeouts(),
            log: Options::default(),
            announcement: Announcement::new([]),
        };
        let replica = Arc::new(NoClients::default());
        let node = Node::start(file, fs, replica, settings, None)
            .await
            .expect("a member");
        Member {
            node,
            disk,
            legacy: connect(2, &addresses),
            ic_db: connect(3, &addresses),
            addresses,
            _dir: dir,
        }
    }

    /// Blocks the disk while the member writes its vote for member 3 in `term`.
    fn block_vote(&mut self, term: u64) {
        self.disk.set_slow(true);
        let request = json!({"term": term, "last_log_index": 7, "last_log_term": 4, "leadership_transfer": true});
        self.ic_db.send("vote_request", request);
        wait_until("a blocked write", || self.disk.has_waiting());
    }
}

/// Connects member `n` to member 1.
fn connect(n: usize, addresses: &[SocketAddr]) -> Peer {
    let comment = (n == 3).then_some("ovn-ic-db/1 own-messages pre-vote");
    Peer::connect(n as u128, addresses[0], addresses[n - 1], comment)
}

fn request(term: u64, last: u64, is_prevote: bool) -> Value {
    let mut request = json!({"term": term, "last_log_index": last, "last_log_term": 4});
    if is_prevote {
        request["is_prevote"] = true.into();
    }
    request
}

fn vote(term: u64, of: u128) -> Value {
    json!({"term": term, "vote": id(of).to_string()})
}

fn pre_vote(term: u64, of: u128) -> Value {
    json!({"term": term, "vote": id(of).to_string(), "is_prevote": true})
}

fn heartbeat(term: u64) -> Value {
    json!({"term": term, "prev_log_index": 7, "prev_log_term": 4, "leader_commit": 7, "log": []})
}

fn appended(term: u64, prev: u64, count: u64, log_end: u64, result: &str) -> Value {
    json!({"term": term, "log_end": log_end, "prev_log_index": prev, "prev_log_term": 4, "n_entries": count,
        "result": result})
}

/// A granted pre-vote contains the term of the request, because `ovsdb-server` 3.3.0 to 3.6.1 counts one with a later
/// term as a vote.
#[tokio::test(flavor = "multi_thread")]
async fn votes_and_pre_votes_contain_the_right_term() {
    let mut member = Member::start().await;
    let Member { legacy, ic_db, .. } = &mut member;
    let ask = |peer: &mut Peer, request: Value, expected: Option<Value>| {
        peer.send("vote_request", request.clone());
        match expected {
            Some(expected) => assert_eq!(peer.reply(), expected, "{request}"),
            None => peer.expect_no_reply(),
        }
    };
    // Granted, with the current term of the candidate.
    ask(legacy, request(4, 7, true), Some(pre_vote(4, 2)));
    // The member adopts a later term, even if the log of the candidate is older.
    ask(legacy, request(6, 7, true), Some(pre_vote(6, 2)));
    ask(ic_db, request(8, 6, true), Some(pre_vote(8, 1)));
    // A request with an older term is dropped, but an ovn-ic-db candidate gets a reply with the later term.
    ask(legacy, request(7, 7, true), None);
    ask(ic_db, request(7, 7, true), Some(pre_vote(8, 1)));
    // Requests for votes with an older term are dropped, too. There is one vote per term.
    ask(legacy, request(7, 7, false), None);
    ask(legacy, request(9, 7, false), Some(vote(9, 2)));
    ask(ic_db, request(9, 7, false), Some(vote(9, 2)));
    ask(ic_db, request(8, 7, false), None);
    // No vote for a candidate with an older log, but the member adopts the term.
    ask(ic_db, request(10, 6, false), None);
    ask(legacy, request(10, 7, true), Some(pre_vote(10, 2)));
    // No votes while there is a leader.
    legacy.send("append_request", heartbeat(10));
    assert_eq!(legacy.reply(), appended(10, 7, 0, 8, "OK"));
    ask(ic_db, request(10, 7, true), Some(pre_vote(10, 1)));
    ask(ic_db, request(12, 7, true), Some(pre_vote(10, 1)));
    ask(ic_db, request(12, 7, false), None);
}

/// If a reply did not wait, a crash could revoke a term or a vote that other members rely on.
#[tokio::test(flavor = "multi_thread")]
async fn replies_wait_for_the_disk() {
    let mut member = Member::start().await;
    member.legacy.send("append_request", heartbeat(5));
    assert_eq!(member.legacy.reply(), appended(5, 7, 0, 8, "OK"));
    member.block_vote(6);
    // This pre-vote request gets no reply at all, because a new election would cancel the vote that is being synced.
    member.legacy.send("vote_request", request(6, 7, true));
    let snapshot = json!({"term": 5, "last_index": 7, "last_term": 4, "last_eid": id(0x700).to_string(),
        "last_servers": {id(1).to_string(): format!("tcp:{}", member.addresses[0])}, "election_timer": 1000,
        "data": serde_json::from_str::<Value>(DATA).expect("JSON")});
    wait_until("the request", || {
        member.node.since_campaign(id(2)).is_some()
    });
    member.legacy.send("install_snapshot_request", snapshot);
    member.legacy.expect_no_reply();
    member.ic_db.expect_no_reply();
    member.disk.set_slow(false);
    let installed = json!({"term": 6, "last_index": 7, "last_term": 4});
    assert_eq!(member.legacy.reply(), installed);
    assert_eq!(member.ic_db.reply(), vote(6, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_sync_is_slow_at_first_and_then_a_failure_until_it_returns() {
    let mut member = Member::start().await;
    let began = Instant::now();
    member.block_vote(6);
    let failure = || member.node.file_status().and_then(|status| status.failed);
    // The disk counts as slow after one second, and as stalled after `STALL_TIME`.
    std::thread::sleep(Duration::from_millis(1100));
    let is_slow = member.node.is_busy(id(1)) == Some(true);
    assert!(is_slow || began.elapsed() >= ovsdb_file::STALL_TIME);
    wait_until("a disk that hangs", || failure().is_some());
    assert!(began.elapsed() >= ovsdb_file::STALL_TIME);
    assert_eq!(member.node.is_busy(id(1)), Some(false));
    member.disk.set_slow(false);
    assert_eq!(member.ic_db.reply(), vote(6, 3));
    assert!(failure().is_none());
}

/// The leader commits entries on the basis of these replies.
#[tokio::test(flavor = "multi_thread")]
async fn append_reply_contains_the_end_of_the_synced_log() {
    let mut member = Member::start().await;
    let entries = |prev: u64, count: usize| {
        let mut request = heartbeat(5);
        request["prev_log_index"] = prev.into();
        request["log"] = vec![json!({"term": 5}); count].into();
        request
    };
    member.legacy.send("append_request", entries(9, 1));
    assert_eq!(member.legacy.reply(), appended(5, 9, 1, 8, "inconsistency"));
    member.disk.set_slow(true);
    member.legacy.send("append_request", entries(7, 2));
    member.legacy.expect_no_reply();
    member.disk.set_slow(false);
    assert_eq!(member.legacy.reply(), appended(5, 7, 2, 10, "OK"));
    // The reply to a leader of an earlier term contains the later one.
    member.ic_db.send("append_request", heartbeat(4));
    assert_eq!(member.ic_db.reply(), appended(5, 7, 0, 10, "inconsistency"));
}

#[tokio::test(flavor = "multi_thread")]
async fn deposed_leader_learns_the_term_although_its_entry_was_replaced() {
    let mut member = Member::start().await;
    let entry = |term: u64, commit: u64| {
        let mut request = heartbeat(term);
        request["log"] = json!([{"term": term}]);
        request["leader_commit"] = commit.into();
        request
    };
    member.legacy.send("append_request", entry(5, 8));
    assert_eq!(member.legacy.reply(), appended(5, 7, 1, 9, "OK"));
    wait_until("the commit", || member.node.applied() == 8);
    member.ic_db.send("append_request", entry(4, 7));
    assert_eq!(member.ic_db.reply(), appended(5, 7, 1, 9, "inconsistency"));
}

/// The reply has no term, so the entry at that index can be a different one, which a later leader appended.
#[tokio::test(flavor = "multi_thread")]
async fn execute_command_reply_commits_only_its_own_transaction() {
    let mut member = Member::start().await;
    let Member { node, legacy, .. } = &mut member;
    let (replaced, replacing) = (id(0x800), id(0x801));
    let mut request = heartbeat(5);
    request["log"] =
        json!([{"term": 5, "eid": replaced.to_string(), "data": [null, {"_is_diff": true}]}]);
    legacy.send("append_request", request);
    assert_eq!(legacy.reply(), appended(5, 7, 1, 9, "OK"));
    let mut reply = |transaction: Uuid| {
        let reply =
            json!({"result": transaction.to_string(), "status": "success", "commit_index": 8});
        legacy.send("execute_command_reply", reply);
        // Messages on a connection are handled in order, so this reply shows that the first message was handled.
        legacy.send("append_request", heartbeat(5));
        assert_eq!(legacy.reply(), appended(5, 7, 0, 8, "OK"));
    };
    reply(replacing);
    std::thread::sleep(Duration::from_millis(50));
    assert_eq!(node.applied(), 7);
    reply(replaced);
    wait_until("the entry to be applied", || node.applied() == 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn removal_request_needs_a_leader() {
    let mut member = Member::start().await;
    assert!(!member.node.ask_to_remove(id(3)));
    member.legacy.send("append_request", heartbeat(5));
    assert_eq!(member.legacy.reply(), appended(5, 7, 0, 8, "OK"));
    assert!(member.node.ask_to_remove(id(3)));
}

/// Members use the old server ID of a member that lost its disk, until they know the new one.
#[tokio::test(flavor = "multi_thread")]
async fn issue_with_a_peer_is_cleared_by_a_valid_message() {
    let mut member = Member::start().await;
    let troubles = || member.node.status().troubles;
    member.ic_db.to = id(9);
    member.ic_db.send("vote_request", request(4, 7, true));
    wait_until("a rejection", || {
        troubles()
            .iter()
            .any(|line| line.contains("message is for server"))
    });
    let mut again = connect(3, &member.addresses);
    again.send("vote_request", request(4, 7, true));
    wait_until("the end of the issue", || troubles().is_empty());
}

/// openraft does not see the write of the commit index. Without reopening the file, the member would answer heartbeats
/// forever, but accept no entries.
///
/// With a second worker thread, the member could close the file while a stalled thread still holds the heartbeat's
/// reply.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn failed_write_of_the_commit_index_reopens_the_file() {
    let mut member = Member::start().await;
    let mut append = heartbeat(4);
    append["log"] = json!([{"term": 4}]);
    member.ic_db.send("append_request", append);
    assert_eq!(member.ic_db.reply(), appended(4, 7, 1, 9, "OK"));
    let disk = &member.disk.simulated;
    disk.set_faults(Faults::new([100, 0, 0, 0, 0], None));
    let after = |index: u64| json!({"term": 4, "prev_log_index": index, "prev_log_term": 4, "leader_commit": 8, "log": []});
    member.ic_db.send("append_request", after(8));
    assert_eq!(member.ic_db.reply(), appended(4, 8, 0, 9, "OK"));
    wait_until("the failure", || {
        member.node.counters().file_failures.get() > 0
    });
    disk.set_faults(Faults::default());
    wait_until("the reopened file", || member.node.term() == 4);
    member.ic_db.send("append_request", after(9));
    assert_eq!(member.ic_db.reply(), appended(4, 9, 0, 9, "inconsistency"));
}
