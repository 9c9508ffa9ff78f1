//! Tests of commands on the members of a cluster of three nodes.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster;
use test_harness::cluster::{Cluster, Kind, Wiring};
use test_harness::node::Node;
use test_harness::wait::{eventually, wait_for};

/// An election timer in milliseconds that no stall reaches, so that only commands change the leader.
pub const LONG_TIMER: Option<u32> = Some(20_000);

/// Starts three nodes, and makes the first one the leader.
pub fn start_three(election_timer: Option<u32>) -> Result<Cluster> {
    let mut cluster = Cluster::new(&cluster::Options {
        election_timer,
        ..cluster::Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    for node in 0..3 {
        cluster.launch_with(node, &format!("NODE_IPS=@0,@1,@2 LOCAL_IP=@{node}"))?;
    }
    cluster.wait_until_whole()?;
    for node in 0..3 {
        cluster
            .node(node)
            .cli()
            .wait("cluster members", 0, "Quorum: 3 of 3 members.")?;
    }
    eventually(|| in_plain_shell(&cluster, 1, "cluster transfer-leader @0", 0, "@0"))?;
    Ok(cluster)
}

/// Works like [`Cluster::expect`], but without the variables of the node, as with the package.
fn in_plain_shell(
    cluster: &Cluster,
    node: usize,
    line: &str,
    status: i32,
    words: &str,
) -> Result<()> {
    let [line, words] = [line, words].map(|text| cluster.addressed(text));
    cluster
        .node(node)
        .cli()
        .expect(&line, status, &words)
        .map(drop)
}

#[test]
fn leadership_is_transferred_to_a_member_that_is_still_starting() -> Result<()> {
    let mut cluster = start_three(LONG_TIMER)?;
    // A server gives a transfer less than a second, and then leaves the choice to an election. So the test repeats the
    // whole scenario if the leader is lost. A request that is ignored exceeds the deadline instead.
    eventually(|| {
        cluster.wait(0, "cluster transfer-leader @0", 0, "@0")?;
        cluster.node_mut(1).stop()?;
        cluster.node_mut(1).launch()?;
        in_plain_shell(
            &cluster,
            0,
            "cluster transfer-leader @1 --timeout=120",
            0,
            "@1",
        )
    })
}

#[test]
fn leadership_is_transferred_and_a_member_removed() -> Result<()> {
    let mut cluster = start_three(LONG_TIMER)?;
    let hosts = ["@0", "@1", "@2"].map(|node| cluster.addressed(node));
    let shown = cluster.expect(0, "cluster members", 0, "")?;
    ensure!(hosts.iter().all(|host| shown.contains(host)), "{shown}");

    let leads = |node: usize| format!("OVN_IC_Northbound: the leader is {}\n", hosts[node]);
    let shown = cluster.wait(0, "cluster transfer-leader --only nb", 0, "")?;
    let first = (0..3)
        .find(|node| shown.contains(&leads(*node)))
        .context(shown)?;
    let (second, third) = ((first + 1) % 3, (first + 2) % 3);
    cluster.wait_until_whole()?;
    // A follower asks the leader.
    let to_third = format!("cluster transfer-leader --only nb @{third}");
    assert_eq!(cluster.wait(second, &to_third, 0, "")?, leads(third));
    cluster.wait_until_whole()?;
    let result: Value =
        serde_json::from_str(&cluster.expect(third, &(to_third + " --format json"), 0, "")?)?;
    assert_eq!(result["leaders"]["OVN_IC_Northbound"], hosts[third]);
    cluster.expect(first, "cluster transfer-leader @9", 1, "@9 is not a member")?;

    // The view of all nodes has the change, on whichever of them the command is run.
    cluster.wait(
        second,
        "events",
        0,
        "transferred the leadership of OVN_IC_Northbound",
    )?;

    let gone = if third == 1 { 2 } else { 1 };
    cluster.node_mut(gone).stop()?;
    // Two of three members are a quorum.
    cluster.wait(0, "status", 0, "")?;
    let remove = format!("cluster remove @{gone}");
    let shown = cluster.expect(0, &remove, 0, "")?;
    ensure!(
        shown.matches(" is not a member any more\n").count() == 2,
        "{shown}"
    );
    cluster.wait(0, "cluster members", 0, "Quorum: 2 of 2 members.")?;
    cluster.expect(0, &remove, 1, "is not a member; the members are")?;
    Ok(())
}

#[test]
fn removal_of_a_running_member_waits_until_it_has_left() -> Result<()> {
    let cluster = start_three(Some(2_000))?;
    let started = std::time::Instant::now();
    cluster.wait(0, "cluster remove --force @2", 0, "")?;
    // On a stalled machine, the command may run out of time, which is the election timer and 2 s.
    if started.elapsed().as_secs() < 4 {
        cluster.expect(2, "cluster ok-to-stop", 3, "not a working member")?;
    }
    cluster.wait(2, "cluster ok-to-stop", 3, "not a working member")?;
    Ok(())
}

#[test]
fn standalone_server_has_no_members_to_change() -> Result<()> {
    let program = Node::started()?;
    for line in [
        "cluster add 127.0.0.2",
        "cluster remove 127.0.0.2",
        "cluster transfer-leader",
    ] {
        program.cli().expect(line, 1, "standalone")?;
    }
    program
        .cli()
        .expect("cluster ok-to-stop --json", 3, r#""server": "standalone""#)?;
    let shown = program.cli().expect("cluster members", 0, "")?;
    ensure!(shown.starts_with("Standalone"), "{shown}");
    Ok(())
}

#[test]
fn data_is_saved_and_changed_on_a_follower() -> Result<()> {
    let cluster = start_three(LONG_TIMER)?;
    let (leader, follower) = (cluster.node(0), cluster.node(2).cli());
    leader.insert("sb", "IC_SB_Global", &json!({}))?;
    for name in ["az1", "az2"] {
        leader.insert("sb", "Availability_Zone", &json!({"name": name}))?;
    }
    follower.expect("backup saved", 0, "Southbound: schema 2.7.0, 3 rows")?;
    follower.wait("zone list", 0, "az1")?;
    follower.expect("zone remove --force az1", 0, "az1")?;
    follower.expect("restore --dry-run saved", 0, "1 rows would be inserted")?;
    follower.expect("restore saved", 0, "1 rows inserted")?;
    assert_eq!(leader.zones()?, "az1 az2");
    Ok(())
}

#[test]
fn removal_that_loses_the_quorum_needs_force() -> Result<()> {
    let mut cluster = start_three(LONG_TIMER)?;
    let is_refused = |cluster: &Cluster, node: usize, removed: usize| {
        let line = format!("cluster remove @{removed}");
        in_plain_shell(cluster, node, &line, 1, "would lose its quorum")
    };
    // A stopped process keeps its connections, and a follower does not notice that at once.
    cluster.node_mut(2).freeze()?;
    is_refused(&cluster, 1, 0)?;
    cluster.node_mut(2).kill9();
    for (node, removed) in [(0, 0), (0, 1), (1, 1)] {
        is_refused(&cluster, node, removed)?;
    }
    cluster.node(1).add_switch("after")?;
    let forced = "cluster remove --force --only nb @1";
    in_plain_shell(&cluster, 0, forced, 0, "is not a member any more")
}

#[test]
fn member_that_has_just_failed_forbids_the_next_stop() -> Result<()> {
    const CHECK: &str = "cluster ok-to-stop";
    let mut cluster = start_three(LONG_TIMER)?;
    for node in 0..3 {
        cluster.wait(node, CHECK, 0, "2 of 3 members would keep the quorum")?;
    }
    cluster.node_mut(2).freeze()?;
    let (status, said) = cluster
        .node(1)
        .container_cli()
        .run("cluster ok-to-stop --timeout=1")?;
    ensure!(matches!(status, 1 | 2), "{said}");
    cluster.node_mut(2).kill9();
    for node in [0, 1] {
        in_plain_shell(&cluster, node, CHECK, 1, "@2: not connected")?;
    }
    cluster.expect(2, CHECK, 2, "no server here")?;
    let as_json = "cluster ok-to-stop --json --timeout=1";
    cluster.wait(2, as_json, 2, r#""server": "stopped""#)?;
    // A server whose sockets are elsewhere is not stopped, as the other member shows.
    let elsewhere = cluster
        .node(1)
        .container_cli()
        .set("OVN_RUNDIR", "/nowhere");
    elsewhere.wait(as_json, 2, r#""server": null"#)?;
    cluster.node_mut(1).kill9();
    cluster
        .wait(0, "cluster ok-to-stop --json", 3, "no_quorum")
        .map(drop)
}

#[test]
fn failing_file_is_logged_once_in_plain_words() -> Result<()> {
    let mut cluster = start_three(LONG_TIMER)?;
    // The limit applies to all files of the process, so the database must be the largest one.
    cluster.node(2).add_switch(&"x".repeat(100_000))?;
    let file = cluster.node(2).file("nb");
    wait_for("the large record", || {
        Ok((file.metadata()?.len() > 100_000).then_some(()))
    })?;
    cluster.node(2).fill_disk()?;
    cluster
        .node(2)
        .control("nb", &["vlog/set", "raft:file:dbg"])?;
    cluster.node(0).add_switch("next")?;
    let failing = cluster.node_mut(2);
    failing.wait_for_log("nb", "the log has failed again")?;
    let said = failing.wait_for_output("entering failure mode")?;
    let expected = format!("entering failure mode: {}: cannot ", file.display());
    ensure!(
        said.contains(&expected) && said.matches("entering failure").count() == 1,
        "{said}"
    );
    Ok(())
}
