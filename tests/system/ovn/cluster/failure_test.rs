//! `cluster/failure-test`, the command by which Open vSwitch's tests inject failures into a member. No acknowledged
//! write is lost.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, Plan, Wiring, Workload, run, under_workload};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;

fn with_workload(test: impl FnOnce(&mut Cluster, &Workload) -> Result<()>) -> Result<()> {
    let options = Options::steady();
    under_workload(&options, &Plan::default(), test)
}

fn leader(cluster: &Cluster) -> Result<usize> {
    cluster.wait_for_leader(SIDE, |_| true)
}

fn inject(cluster: &Cluster, node: usize, scenario: &str) -> Result<()> {
    let reply = cluster
        .node(node)
        .control(SIDE, &["cluster/failure-test", scenario])?;
    let expected = if scenario == "clear" {
        "test dismissed"
    } else {
        "test engaged"
    };
    ensure!(reply.trim_end() == expected, "{scenario}: {reply}");
    Ok(())
}

/// Injects a leadership transfer, lets `trigger` set it off at the leader, and waits for a leader in a new term. That can
/// be the same member, because a transfer gives up on a slow successor, and leaves the choice to an election.
fn transfer(
    cluster: &mut Cluster,
    scenario: &str,
    trigger: impl FnOnce(&mut Cluster, usize) -> Result<()>,
) -> Result<()> {
    let before = leader(cluster)?;
    let term = cluster.status(before, SIDE)?.term;
    inject(cluster, before, scenario)?;
    trigger(cluster, before)?;
    wait_for("a leader in a new term", || {
        Ok((cluster.status(leader(cluster)?, SIDE)?.term > term).then_some(()))
    })
}

fn wait_for_role(cluster: &Cluster, node: usize, role: &str) -> Result<()> {
    wait_for(role, || {
        let status = cluster.status(node, SIDE)?;
        Ok((status.role == role).then_some(()))
    })
}

/// `far_behind` tests the crash at a snapshot.
#[test]
fn injected_crashes_lose_no_data() -> Result<()> {
    with_workload(|cluster, workload| {
        for (scenario, at_leader) in [
            ("crash-before-sending-append-request", true),
            ("crash-after-sending-append-request", true),
            ("crash-before-sending-execute-command-reply", true),
            ("crash-after-sending-execute-command-reply", true),
            ("crash-before-sending-execute-command-request", false),
            ("crash-after-sending-execute-command-request", false),
            ("crash-after-receiving-append-request-update", false),
        ] {
            let leader = leader(cluster)?;
            let victim = if at_leader { leader } else { (leader + 1) % 3 };
            let socket = cluster.node(victim).socket(SIDE);
            inject(cluster, victim, scenario)?;
            let ended = wait_for("the process's end", || {
                Ok(cluster.node_mut(victim).check_alive().err())
            });
            let ended = ended.with_context(|| scenario.to_owned())?;
            ensure!(
                format!("{ended}").contains("exit status: 1"),
                "{scenario}: {ended}"
            );
            ensure!(
                !socket.exists(),
                "{scenario}: the file of its socket is left"
            );
            cluster.node_mut(victim).kill9();
            workload.wait_until_all_write(cluster, &[])?;
            cluster.start(victim)?;
            cluster
                .wait_until_whole()
                .with_context(|| scenario.to_owned())?;
        }
        Ok(())
    })
}

#[test]
fn server_joins_despite_leadership_transfer() -> Result<()> {
    let options = Options {
        spare: 1,
        ..Options::steady()
    };
    under_workload(&options, &Plan::default(), |cluster, _| {
        let scenario = "transfer-leadership-after-starting-to-add";
        let spare = cluster.allow_node()?;
        transfer(cluster, scenario, |cluster, _| {
            cluster.start_as(spare, Kind::OvnIcDb)
        })?;
        cluster.wait_for_servers(4)?;
        cluster.wait_until_whole()
    })
}

/// Inserts a row. Ignores a failed write, as an injected failure can lose the reply.
fn insert(cluster: &Cluster, node: usize, name: &str) -> Result<()> {
    let insert = json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}});
    let mut client = Client::unix(&cluster.node(node).socket(SIDE))?;
    let _ = client.transact(SIDE.database(), &[insert]);
    Ok(())
}

fn terms(cluster: &Cluster) -> Result<Vec<u64>> {
    let all = (0..3).map(|node| Ok(cluster.status(node, SIDE)?.term));
    all.collect()
}

/// Runs without writers, because only a member whose log is complete can win an election.
#[test]
fn injected_silence_and_delays_affect_elections() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let first = leader(cluster)?;
        let [second, third] = [(first + 1) % 3, (first + 2) % 3];
        let before = terms(cluster)?;
        // A member that neither sends nor receives does not disturb the others.
        inject(cluster, second, "stop-raft-rpc")?;
        wait_for_role(cluster, second, "candidate")?;
        inject(cluster, second, "clear")?;
        wait_for_role(cluster, second, "follower")?;
        inject(cluster, second, "force-election")?;
        insert(cluster, second, "z")?;
        cluster.wait_until_whole()?;
        ensure!(terms(cluster)? == before, "unexpected election");
        // A member with a delayed election does not become the next leader.
        inject(cluster, second, "delay-election")?;
        cluster.wait_until_even()?;
        cluster.node_mut(first).kill9();
        let next = cluster.wait_for_leader(SIDE, |node| node != first)?;
        ensure!(next == third, "node {next} is the leader");
        cluster.start(first)?;
        cluster.wait_until_whole()?;
        // Neither does a member that sends no vote requests.
        inject(cluster, second, "dont-send-vote-request")?;
        cluster.wait_until_even()?;
        cluster.node_mut(third).kill9();
        let next = cluster.wait_for_leader(SIDE, |node| node != third)?;
        ensure!(next == first, "node {next} is the leader");
        cluster.start(third)?;
        inject(cluster, second, "clear")?;
        cluster.wait_until_whole()?;
        for scenario in [
            "transfer-leadership-after-sending-append-request",
            "transfer-leadership",
        ] {
            transfer(cluster, scenario, |cluster, leader| {
                insert(cluster, leader, scenario)
            })?;
            cluster.wait_until_whole()?;
        }
        let node = cluster.node(first);
        let wrong = node.control(SIDE, &["cluster/failure-test", "explode"]);
        let wrong = wrong.expect_err("an unknown one").to_string();
        ensure!(wrong.contains("unknown test scenario"), "{wrong}");
        Ok(())
    })
}

/// `cluster/status` shows a change of members or settings while it cannot be committed, as the followers are frozen.
#[test]
fn status_shows_pending_changes() -> Result<()> {
    let options = Options {
        spare: 1,
        ..Options::steady()
    };
    run(&options, |cluster| {
        let database = SIDE.database();
        // The leader must not step down, nor a follower campaign, however long the followers stay frozen.
        let timer = 16_000;
        cluster.set_election_timer(SIDE, timer)?;
        let leader = leader(cluster)?;
        let followers = [(leader + 1) % 3, (leader + 2) % 3];
        let status_text = |cluster: &Cluster| {
            cluster
                .node(leader)
                .control(SIDE, &["cluster/status", database])
        };
        let wait = |cluster: &Cluster, what: &str| {
            let mut last = String::new();
            let seen = wait_for(what, || {
                last = status_text(cluster)?;
                Ok(last.contains(what).then_some(()))
            });
            seen.context(last)
        };
        for follower in followers {
            cluster.node_mut(follower).freeze()?;
        }
        let control = cluster.node(leader);
        control.control(SIDE, &["cluster/change-election-timer", database, "20000"])?;
        wait(
            cluster,
            &format!("Election timer: {timer} (changing to 20000)"),
        )?;
        for follower in followers {
            cluster.node_mut(follower).thaw()?;
        }
        wait(cluster, "Election timer: 20000\n")?;
        cluster.wait_until_whole()?;

        let leader_now = cluster.wait_for_leader(SIDE, |_| true)?;
        ensure!(leader_now == leader, "node {leader_now} is the leader");
        let spare = cluster.allow_node()?;
        for follower in followers {
            cluster.node_mut(follower).freeze()?;
        }
        cluster.start_as(spare, Kind::OvnIcDb)?;
        wait(cluster, "(adding: committing)")?;
        for follower in followers {
            cluster.node_mut(follower).thaw()?;
        }
        cluster.wait_for_servers(4)?;
        cluster.wait_until_whole()?;
        wait_for("the end of the addition", || {
            Ok((!status_text(cluster)?.contains("adding")).then_some(()))
        })?;

        let id = cluster.status(spare, SIDE)?.server_id;
        for frozen in [followers[0], followers[1], spare] {
            cluster.node_mut(frozen).freeze()?;
        }
        cluster
            .node(leader)
            .control(SIDE, &["cluster/kick", database, &id])?;
        wait(cluster, "Removing server ")?;
        for frozen in [followers[0], followers[1], spare] {
            cluster.node_mut(frozen).thaw()?;
        }
        wait_for("the end of the removal", || {
            let three = cluster.status(leader, SIDE)?.servers.len() == 3;
            Ok((three && !status_text(cluster)?.contains("Removing")).then_some(()))
        })
    })
}

/// Rejects the arguments that `ovsdb-server` rejects, with the same errors. The smallest threshold is enough for a
/// cluster that serves clients.
#[test]
fn smallest_backlog_threshold_is_enough() -> Result<()> {
    let kind = Kind::under_test()?;
    let options = Options::three(kind, Wiring::Loopback);
    under_workload(&options, &Plan::default(), |cluster, workload| {
        let database = SIDE.database();
        let set = |cluster: &Cluster, node: usize, arguments: [&str; 2]| {
            let arguments = [&["cluster/set-backlog-threshold", database][..], &arguments].concat();
            let control = cluster.node(node);
            control.control(SIDE, &arguments)
        };
        for (arguments, words) in [
            (["49", "1000"], "values out of range"),
            (["x", "1000"], "invalid argument"),
            (["50", "1k"], "invalid argument"),
        ] {
            let refused = set(cluster, 0, arguments).expect_err(words).to_string();
            ensure!(refused.contains(words), "{refused}");
        }
        for node in 0..3 {
            set(cluster, node, ["50", "100000"])?;
        }
        workload.wait_until_all_write(cluster, &[])?;
        // While a follower is frozen, the queue of its connection grows to the limit.
        let follower = (leader(cluster)? + 1) % 3;
        cluster.node_mut(follower).freeze()?;
        workload.wait_for_progress(300)?;
        cluster.node_mut(follower).thaw()?;
        cluster.wait_until_whole()
    })
}
