//! Compares the status of members in all states that tests can produce.

use ovsdb_fixtures::raft::transport::{Endpoint, id, local, reserve, without_timeouts};
use ovsdb_raft::admin::checks;
use ovsdb_raft::entry::{ServerId, Servers};
use ovsdb_raft::status::*;
use ovsdb_raft::wire::Body;
use ovsdb_raft::wire::message::AddServerRequest;
use rustix::process::Signal;
use test_harness::programs::Program;
use test_harness::server::Options;
use test_harness::wait::{wait_for, wait_until};

use super::cluster::{ComparedCluster, IPS};
use crate::ovn::raft::ovs_cluster::{DATABASE, id_of, insert, raft_address, shorten_timer};

#[test]
fn status_of_leader_and_follower() {
    let cluster = ComparedCluster::start(&IPS);
    let leader = cluster.members.leader().unwrap();
    insert(&cluster.members[1], 0..1);
    cluster.settle();
    let status = cluster.status(leader);
    assert_eq!(status.state, MemberState::Member);
    assert_eq!(status.leader, Some(status.server_id));
    assert!(
        status
            .servers
            .iter()
            .all(|server| server.progress.is_some())
    );
    assert_eq!((status.uncommitted(), status.unapplied()), (0, 0));
    let follower = cluster.status((leader + 1) % 3);
    assert_eq!(follower.role, Role::Follower);
    assert_eq!(follower.leader, Some(status.server_id));
}

#[test]
fn status_after_leadership_transfer() {
    let cluster = ComparedCluster::start(&IPS);
    let leader = cluster.members.leader().unwrap();
    cluster.settle();
    let test = ["cluster/failure-test", "transfer-leadership"];
    assert_eq!(cluster.reply(leader, &test), "test engaged");
    let another = wait_for("another leader", || {
        Ok(Some(cluster.members.leader()?).filter(|member| *member != leader))
    })
    .unwrap();
    let election = cluster.status(another).election.expect("an election");
    assert_eq!(election.reason, ElectionReason::LeadershipTransfer);
    assert!(election.won.is_some());
    cluster.wait("a vote for it", leader, |status| {
        status.leader == Some(cluster.status(another).server_id)
    });
}

#[test]
fn status_without_quorum() {
    let mut cluster = ComparedCluster::start(&IPS);
    let leader = cluster.members.leader().unwrap();
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    shorten_timer(&cluster.members, leader, 1000, 0);
    cluster.members[leader].kill9();
    cluster.members[others[0]].kill9();
    let last = others[1];
    let candidate = cluster.wait("a candidate", last, |status| {
        status.role == Role::Candidate && !status.connections.iter().any(|c| c.connected)
    });
    assert_eq!(candidate.leader, None);
    let own = candidate
        .servers
        .iter()
        .find(|s| s.id == candidate.server_id);
    assert_eq!(own.expect("itself").vote, Some(candidate.server_id));
    cluster.wait("a lost election", last, |status| {
        status.state == MemberState::Disconnected && status.term > candidate.term
    });
    let other = id_of(&cluster.members[last], "cluster/sid");
    let other = cluster
        .ids
        .values()
        .find(|id| **id != other)
        .expect("another");
    let other = other.to_string();
    assert_eq!(
        cluster.reply(last, &["cluster/kick", DATABASE, &other]),
        "failed to send removal request"
    );
    cluster.members[last]
        .control("cluster/leave", &[DATABASE])
        .expect("started");
    let leaving = cluster.wait("its leave", last, |s| s.state == MemberState::Leaving);
    let again = cluster.reply(last, &["cluster/leave", DATABASE]);
    assert_eq!(
        checks::leave(&leaving).expect_err("rejected").to_string(),
        again
    );
}

#[test]
fn status_of_pending_entry_and_removals() {
    let cluster = ComparedCluster::start(&IPS);
    let leader = cluster.members.leader().unwrap();
    cluster.settle();
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    let victims = followers.map(|member| id_of(&cluster.members[member], "cluster/sid"));
    let victims = victims.map(|id| id.to_string());
    for member in followers {
        cluster.members[member].signal(Signal::STOP).unwrap();
    }
    let timer = ["cluster/change-election-timer", DATABASE, "5000"];
    assert_eq!(
        cluster.reply(leader, &timer),
        "change of election timer initiated."
    );
    let waiting = cluster.wait("an entry that waits", leader, |status| {
        status.uncommitted() > 0
    });
    assert_eq!(waiting.next_election_timer, Some(5000));
    let rejected = checks::election_timer(&waiting, "5000").expect_err("rejected");
    assert_eq!(rejected.to_string(), cluster.reply(leader, &timer));

    // The first removal is in progress, and the second one waits for it.
    for victim in &victims {
        let kick = ["cluster/kick", DATABASE, &victim[..6]];
        assert_eq!(cluster.reply(leader, &kick), "started removal");
    }
    let removing = cluster.wait("a removal that waits", leader, |status| {
        let mut phases = status.servers.iter().map(|server| server.phase);
        phases.any(|phase| phase == Phase::Removing)
    });
    let changes = removing.changes.iter().map(|server| server.phase);
    assert_eq!(changes.collect::<Vec<_>>(), [Phase::Removing]);
    for victim in &victims {
        let kick = ["cluster/kick", DATABASE, &victim[..6]];
        let rejected = checks::kick(&removing, &victim[..6]).expect_err("rejected");
        assert_eq!(rejected.to_string(), cluster.reply(leader, &kick));
    }
}

#[test]
fn status_of_joining_server() {
    let mut cluster = ComparedCluster::start(&["127.0.0.1"]);
    let (address, nowhere) = (raft_address("127.0.0.1"), raft_address("::1"));
    let remotes = [cluster.members.address(0).to_owned(), nowhere];
    cluster.members[0].signal(Signal::STOP).unwrap();
    let joiner = cluster
        .members
        .add_through(
            Program::OvsdbServer,
            &address,
            &remotes,
            &Options::default(),
        )
        .unwrap();
    let status = cluster.wait("a joiner", joiner, |status| {
        status.state == MemberState::Joining
    });
    assert_eq!((status.cluster_id, status.remotes.len()), (None, 2));
    assert_eq!(
        cluster.reply(joiner, &["cluster/cid", DATABASE]),
        "cluster id not yet known"
    );
    assert_eq!(
        checks::leave(&status).expect_err("rejected").to_string(),
        cluster.reply(joiner, &["cluster/leave", DATABASE])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn status_while_server_is_added() {
    let mut cluster = ComparedCluster::start(&["127.0.0.1"]);
    let address = reserve("127.0.0.1");
    let mut own = local(4, address);
    own.db = DATABASE.to_owned();
    own.cluster = Some(id_of(&cluster.members[0], "cluster/cid"));
    cluster.ids.insert(short_id(id(4)), id(4));
    let leader: ServerId = *cluster.ids.values().find(|one| **one != id(4)).expect("it");
    let at = cluster.members.address(0).to_owned();
    let joiner = Endpoint::start(
        own,
        address,
        &Servers::from([(leader, at)]),
        without_timeouts(),
    );
    let request = Body::AddServerRequest(AddServerRequest {
        address: format!("tcp:{address}"),
    });
    let status = tokio::task::block_in_place(|| {
        // The joining server never replies to the messages that it receives.
        wait_until("the request to be sent", || {
            joiner.peers.send(leader, &request, None).is_ok()
        });
        cluster.wait("a server that is added", 0, |status| {
            !status.changes.is_empty()
        })
    });
    assert_eq!(status.changes[0].phase, Phase::CatchingUp);
}
