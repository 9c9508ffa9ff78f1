//! The status that members report.

use ovsdb_raft::admin::MemberAdmin as _;
use ovsdb_raft::status::{MemberState, MemberStatus, Role};
use ovsdb_testkit::wait::wait_until_async;
use tokio::net::UnixListener;

use super::support::LocalCluster;

fn status(cluster: &LocalCluster, n: usize) -> MemberStatus {
    cluster.member(n).clustered().status()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_shows_leader_log_and_connections() {
    let cluster = LocalCluster::with_stable_leader().await;
    let leader = cluster.leader().await;
    cluster.member(leader).insert(1).await;
    let leader_status = status(&cluster, leader);
    assert_eq!(
        (leader_status.state, leader_status.role),
        (MemberState::Member, Role::Leader)
    );
    assert_eq!(leader_status.leader, Some(leader_status.server_id));
    for n in 0..3 {
        wait_until_async("the whole log and all connections", || {
            let status = status(&cluster, n);
            let connected = status.connections.iter().filter(|c| c.connected);
            status.log.end == leader_status.log.end
                && status.unapplied() == 0
                && connected.count() == 4
        })
        .await;
        let status = status(&cluster, n);
        assert_eq!(status.leader, Some(leader_status.server_id));
        assert_eq!(status.servers.len(), 3);
        let text = status.to_string();
        assert!(text.contains("Status: cluster member\n"), "{text}");
    }
    let progress = || {
        let servers = status(&cluster, leader).servers;
        servers.iter().all(|server| {
            let matched = server.progress.map(|progress| progress.matched);
            matched == Some(leader_status.log.end - 1)
        })
    };
    wait_until_async(
        "the leader knows that all members have the whole log",
        progress,
    )
    .await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_follows_leadership_and_quorum() {
    let mut cluster = LocalCluster::start().await;
    let leader = cluster.leader().await;
    // Every member must know the final configuration before two of them stop.
    cluster.member(leader).insert(1).await;
    wait_until_async("the row on all members", || {
        cluster.members().all(|member| member.numbers() == [1])
    })
    .await;
    let last = (leader + 1) % 3;
    for n in [leader, (leader + 2) % 3] {
        cluster.stop(n).await;
    }
    let mut disconnected = status(&cluster, last);
    wait_until_async("a candidate without quorum and connections", || {
        disconnected = status(&cluster, last);
        disconnected.state == MemberState::Disconnected
            && (disconnected.role, disconnected.leader) == (Role::Candidate, None)
            && disconnected
                .connections
                .iter()
                .all(|c| c.dialled && !c.connected)
    })
    .await;
    assert_eq!(disconnected.connections.len(), 2, "{disconnected}");
    let text = disconnected.to_string();
    let expected = "Status: disconnected from the cluster (election timeout)\nRole: candidate\n";
    assert!(text.contains(expected), "{text}");
    cluster.restart(leader).await;
    wait_until_async("a member with a new leader", || {
        let status = status(&cluster, last);
        status.leader.is_some() && status.state == MemberState::Member
    })
    .await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn candidate_shows_the_votes_of_its_term() {
    let mut cluster = LocalCluster::start().await;
    let first = cluster.leader().await;
    cluster.member(first).insert(1).await;
    wait_until_async("the row on all members", || {
        cluster.members().all(|member| member.numbers() == [1])
    })
    .await;
    cluster.stop(first).await;
    let second = cluster.leader().await;
    cluster.stop(3 - first - second).await;
    let mut candidate = status(&cluster, second);
    wait_until_async("a candidate", || {
        candidate = status(&cluster, second);
        candidate.role == Role::Candidate
    })
    .await;
    let own = candidate
        .servers
        .iter()
        .find(|it| it.id == candidate.server_id);
    assert_eq!(own.expect("its own entry").vote, candidate.vote);
    assert!(
        candidate.to_string().contains("(self) (voted for "),
        "{candidate}"
    );
    cluster.stop_all().await;
}

/// Another program may have taken the member's place, so it counts neither for a majority nor for a schema upgrade.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listener_that_has_not_answered_is_not_a_member() {
    let mut cluster = LocalCluster::with_stable_leader().await;
    let first = cluster.leader().await;
    let (leader, gone) = (cluster.member(first).clustered().clone(), (first + 1) % 3);
    let (node, id) = (
        leader.node().expect("node"),
        status(&cluster, gone).server_id,
    );
    wait_until_async("all announcements", || leader.all_members_have_extensions()).await;
    cluster.stop(gone).await;
    wait_until_async("the disconnection", || !node.is_connected(id)).await;
    let _silent = UnixListener::bind(&cluster.member(gone).listen).expect("a listener");
    wait_until_async("a new connection", || node.is_connected(id)).await;
    assert_eq!(node.connected_members().map(|it| it.len()), Some(2));
    assert!(!leader.all_members_have_extensions());
    assert!(node.announcement(id).is_some(), "the guard still needs it");
    cluster.stop_all().await;
}
