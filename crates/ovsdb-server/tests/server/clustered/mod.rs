//! Clusters whose members all run in the test process.

mod status;
mod support;

use std::sync::Arc;

use ovsdb::Uuid;
use ovsdb_engine::RbacRole;
use ovsdb_testkit::wait::wait_until_async;

use self::support::LocalCluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_accept_writes_before_and_after_leader_change() {
    let mut cluster = LocalCluster::start().await;
    for (n, member) in cluster.members().enumerate() {
        let reply = member.insert(i64::try_from(n).expect("small")).await;
        assert!(reply.contains("uuid"), "{reply}");
        // The row is visible on this member as soon as the client has its reply.
        assert!(member.numbers().contains(&i64::try_from(n).expect("small")));
    }
    wait_until_async("all rows on all members", || {
        cluster
            .members()
            .all(|member| member.numbers() == [0, 1, 2])
    })
    .await;
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    let new_leader = cluster.leader().await;
    let reply = cluster.member(new_leader).insert(3).await;
    assert!(reply.contains("uuid"), "{reply}");
    cluster.restart(leader).await;
    wait_until_async("all rows on the restarted member", || {
        cluster.member(leader).numbers() == [0, 1, 2, 3]
    })
    .await;
    let reply = cluster.member(leader).insert(4).await;
    assert!(reply.contains("uuid"), "{reply}");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_member_of_a_client_knows_its_session() {
    let cluster = LocalCluster::with_stable_leader().await;
    for (n, member) in cluster.members().enumerate() {
        member.insert(i64::try_from(n).expect("small")).await;
    }
    let has_all_rows = |member: &support::Member| member.numbers() == [0, 1, 2];
    wait_until_async("all rows", || cluster.members().all(has_all_rows)).await;
    for (position, member) in cluster.members().enumerate() {
        let database = member.clustered().database().expect("data");
        let sessions: Vec<_> =
            database.with_history(|history| history.iter().map(|commit| commit.session).collect());
        let mut expected = [None; 3];
        expected[position] = Some(0);
        assert!(sessions.ends_with(&expected), "{position}: {sessions:?}");
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_writes_are_applied_exactly_once() {
    let cluster = LocalCluster::with_stable_leader().await;
    let leader = cluster.leader().await;
    let replies: Vec<_> = (0..3000)
        .map(|n| {
            cluster
                .member(usize::try_from(n).expect("small") % 3)
                .submit(n)
        })
        .collect();
    for reply in replies {
        let reply = reply.get().await;
        assert!(reply.contains("uuid"), "{reply}");
    }
    let expected: Vec<i64> = (0..3000).collect();
    for member in cluster.members() {
        wait_until_async("all rows", || member.numbers() == expected).await;
    }
    assert!(cluster.member(leader).is_leader());
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_during_leadership_transfer_are_applied_exactly_once() {
    const ROUNDS: i64 = 20;
    const WRITES: i64 = 60;
    let cluster = LocalCluster::start().await;
    for round in 0..ROUNDS {
        let submit = |from: i64, until: i64| -> Vec<_> {
            (from..until)
                .map(|n| {
                    let member = usize::try_from(n).expect("small") % 3;
                    cluster.member(member).submit(round * WRITES + n)
                })
                .collect()
        };
        let leader = cluster.leader().await;
        let mut replies = submit(0, WRITES / 2);
        let leader = cluster.member(leader);
        // The second transfer names a nonexistent member, and must not cancel the first.
        let (_, _, more) = tokio::join!(
            leader.transfer_leadership(None),
            leader.transfer_leadership(Some(Uuid::nil())),
            async { submit(WRITES / 2, WRITES) }
        );
        replies.extend(more);
        for reply in replies {
            let reply = reply.get().await;
            assert!(reply.contains("uuid"), "{reply}");
        }
    }
    let expected: Vec<i64> = (0..ROUNDS * WRITES).collect();
    for member in cluster.members() {
        wait_until_async("each row once", || member.numbers() == expected).await;
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_and_follower_enforce_client_permissions() {
    let cluster = LocalCluster::with_stable_leader().await;
    let leader = cluster.leader().await;
    for member in [leader, (leader + 1) % 3] {
        let member = cluster.member(member);
        let insert = |read_only, role: Option<&str>, client| {
            let role = role.and_then(|role| RbacRole::new(role, client));
            member.submit_with_permissions(1, read_only, role).get()
        };
        let reply = insert(true, None, None).await;
        assert!(
            reply.contains("not allowed when database server is in read only mode"),
            "{reply}"
        );
        let reply = insert(false, Some("a role"), Some("a client")).await;
        let error = r#"client \"a client\" role \"a role\" prohibit row insertion"#;
        assert!(reply.contains(error), "{reply}");
        let reply = insert(false, Some("a role"), None).await;
        assert!(reply.contains(r#"client \"(null)\" role"#), "{reply}");
    }
    assert!(cluster.member(leader).numbers().is_empty());
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_members_are_dropped_with_their_data() {
    let cluster = LocalCluster::with_stable_leader().await;
    let mut parts = Vec::new();
    for member in cluster.members() {
        member.insert(1).await;
        let clustered = member.clustered();
        let node = Arc::downgrade(clustered.node().expect("node"));
        let database = Arc::downgrade(clustered.database().expect("data"));
        parts.push((clustered.leadership(), node, database));
    }
    cluster.stop_all().await;
    for (leadership, node, database) in parts {
        wait_until_async("a closed channel", || leadership.has_changed().is_err()).await;
        wait_until_async("a dropped node", || node.strong_count() == 0).await;
        wait_until_async("dropped data", || database.strong_count() == 0).await;
    }
}
