//! The status that members report.

use ovsdb_raft::admin::MemberAdmin as _;
use ovsdb_raft::status::{MemberState, MemberStatus, Role};

use super::support::{Cluster, wait_for};

fn status(cluster: &Cluster, n: usize) -> MemberStatus {
    cluster.member(n).clustered().status()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_follows_leadership_and_quorum() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    cluster.member(leader).insert(1).await;
    let leader_status = status(&cluster, leader);
    assert_eq!(
        (leader_status.state, leader_status.role),
        (MemberState::Member, Role::Leader)
    );
    assert_eq!(leader_status.leader, Some(leader_status.server_id));
    for n in 0..3 {
        wait_for("the whole log and all connections", || {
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
    wait_for(
        "the leader knows that all members have the whole log",
        progress,
    )
    .await;

    // The last member notices that it has lost its quorum.
    let last = (leader + 1) % 3;
    for n in [leader, (leader + 2) % 3] {
        cluster.stop(n).await;
    }
    wait_for("the loss of the quorum", || {
        status(&cluster, last).state == MemberState::Disconnected
    })
    .await;
    let disconnected = status(&cluster, last);
    assert_eq!(
        (disconnected.role, disconnected.leader),
        (Role::Candidate, None)
    );
    assert_eq!(disconnected.connections.len(), 2, "{disconnected}");
    assert!(
        disconnected
            .connections
            .iter()
            .all(|c| c.dialled && !c.connected)
    );
    let text = disconnected.to_string();
    let expected = "Status: disconnected from the cluster (election timeout)\nRole: candidate\n";
    assert!(text.contains(expected), "{text}");
    cluster.restart(leader).await;
    wait_for("a member with a new leader", || {
        let status = status(&cluster, last);
        status.leader.is_some() && status.state == MemberState::Member
    })
    .await;
    cluster.stop_all().await;
}
