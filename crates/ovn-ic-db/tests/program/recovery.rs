//! Tests of what `cluster recover` does to the other members, and of the ways back.

use std::fs;
use std::net::TcpListener;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::cluster::stranger::{Stranger, Target};
use test_harness::cluster::{Cluster, STEADY_TIMER};
use test_harness::keys::{create_pki, tls_variables};
use test_harness::node::Node;
use test_harness::wait::eventually;
use test_harness::world::Side;

use crate::cluster_add::start as start_guarded;
use crate::cluster_commands::start_three;
use crate::empty_server::{last_transaction, resume};
use crate::protection;

const RECOVER: &str = "cluster recover --yes";
const REPLACED: &str = "has replaced cluster";

/// Waits until both members of a node report an issue with these words.
fn wait_for_issue(cluster: &Cluster, node: usize, words: &str) -> Result<()> {
    Side::BOTH.into_iter().try_for_each(|side| {
        eventually(|| {
            let issues = cluster.troubles(node, side)?.concat();
            ensure!(issues.contains(words), "node {node}: {issues}");
            Ok(())
        })
    })
}

/// Recovers node 2 while the others serve. It lacks their switch `blue`.
fn force_recovery(cluster: &mut Cluster) -> Result<()> {
    cluster.node_mut(2).stop()?;
    eventually(|| match cluster.node(0).switches()? {
        names if names.contains("blue") => Ok(()),
        _ => cluster.node(0).add_switch("blue"),
    })?;
    cluster.expect(2, &format!("{RECOVER} --force"), 0, "will stop serving")?;
    cluster.node_mut(2).launch()
}

fn wait_until_all_have_blue(cluster: &Cluster) -> Result<()> {
    cluster.wait_for_members(&[0, 1, 2])?;
    (0..3).try_for_each(|node| {
        cluster.wait(node, "health", 0, "healthy")?;
        eventually(|| {
            ensure!(cluster.node(node).switches()?.contains("blue"));
            Ok(())
        })
    })
}

fn has_mark(cluster: &Cluster, node: usize) -> Result<bool> {
    let mut files = fs::read_dir(cluster.node(node).path("db"))?.flatten();
    Ok(files.any(|it| it.file_name().to_string_lossy().contains(".replaced-")))
}

/// Connects to the northbound member of node 0 in place of a stopped member, and announces these facts.
fn connect_as(cluster: &Cluster, member: &Target, facts: &str) -> Result<Stranger> {
    let target = Target::of(cluster, 0, Side::Northbound)?;
    let fields = json!({
        "address": format!("tcp:{}", member.address),
        "comment": format!("ovn-ic-db/1 {facts}"),
    });
    let mut connection = target.call()?;
    connection.send(&target.message("hello_request", &member.server, &fields))?;
    Ok(connection)
}

/// Waits until the northbound member of node 0 has a connection to (`->`) or from (`<-`) a member.
fn wait_for_connection(cluster: &Cluster, arrow: &str, member: &Target) -> Result<()> {
    let command = ["cluster/status", Side::Northbound.database()];
    eventually(|| {
        let status = cluster.node(0).control(Side::Northbound, &command)?;
        ensure!(
            status.contains(&format!(" {arrow}{:.4}", member.server)),
            "{status}"
        );
        Ok(())
    })
}

#[test]
fn recovery_is_refused_only_while_it_would_stop_a_quorum() -> Result<()> {
    let (_keys, mut cluster) = start_guarded(&[0, 1, 2], Some(STEADY_TIMER))?;
    cluster.node_mut(2).stop()?;
    let file = cluster.node(2).file("nb");
    let before = fs::read(&file)?;
    // Members that stall for seconds count as silent, so each attempt starts from the original file.
    let refusal = eventually(|| {
        fs::write(&file, &before)?;
        cluster.expect(
            2,
            &format!("{RECOVER} --only=nb"),
            1,
            "still serves with a quorum",
        )
    })?;
    ensure!(fs::read(&file)? == before);

    let copy = cluster.node(2).path("drill.db");
    fs::write(&copy, &before)?;
    let drill = format!("{RECOVER} --local-address=tcp:@3:6647 {}", copy.display());
    cluster.expect(2, &drill, 0, "outside the old cluster")?;
    // With these settings, the same host may have joined after the file was written.
    let as_member = cluster.addressed(&format!("NODE_IPS=@0,@1,@3 ovn-ic-db {drill}"));
    eventually(|| {
        fs::write(&copy, &before)?;
        let (status, said) = cluster.node(2).container_cli().shell(&as_member)?;
        ensure!(status == 1 && said.contains("still serves"), "{said}");
        Ok(())
    })?;

    // The northbound member takes the printed way back, and the southbound one just starts.
    let command = |position| refusal.split('`').nth(position).context("no command");
    ensure!(cluster.node(2).cli().shell(command(1)?)?.0 == 0);
    cluster.wait(0, command(3)?.trim_start_matches("ovn-ic-db "), 0, "")?;
    cluster.node_mut(2).launch()?;
    cluster.wait_for_members(&[0, 1, 2])?;

    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    cluster.node_mut(0).launch()?;
    cluster.wait(0, "cluster add @3", 1, "run the command on another node")?;
    cluster.expect(2, RECOVER, 0, "@1: could not be asked")?;
    Ok(())
}

#[test]
fn recovery_without_keys_is_refused_only_while_a_majority_runs() -> Result<()> {
    const MAY_SERVE: &str = "may still serve with a quorum";
    let (_keys, mut cluster) = start_guarded(&[0, 1, 2], Some(STEADY_TIMER))?;
    let own = Target::of(&cluster, 2, Side::Northbound)?;
    cluster.node_mut(2).stop()?;
    for number in 0..2 {
        let node = cluster.node_mut(number);
        node.kill9();
        node.set_variable("OVN_IC_DB_PLAINTEXT", "refuse");
        node.launch()?;
    }
    (0..2).try_for_each(|node| cluster.wait(node, "health", 0, "healthy").map(drop))?;
    // Like a shell on a host of the Helm chart, this one has neither keys nor a settings file.
    let (shell, line) = (cluster.node(2).cli(), format!("{RECOVER} --db-dir db"));
    let file = cluster.node(2).file("nb");
    let before = fs::read(&file)?;
    let refusal = shell.expect(&line, 1, MAY_SERVE)?;
    ensure!(refusal.trim_end().ends_with("--force."), "{refusal}");
    ensure!(fs::read(&file)? == before);
    let status = refusal.split('`').nth(1).context("no command")?;
    cluster.wait(0, status.trim_start_matches("ovn-ic-db "), 0, "")?;
    let copy = cluster.node(2).path("copy.db");
    fs::write(&copy, &before)?;
    shell.expect(&format!("{RECOVER} --force copy.db"), 0, "new cluster")?;

    // This member answers without keys that it has no quorum, as the other one is frozen.
    cluster.node_mut(0).freeze()?;
    cluster.node_mut(1).kill9();
    cluster
        .node_mut(1)
        .set_variable("OVN_IC_DB_PLAINTEXT", "allow");
    cluster.node_mut(1).start()?;
    let refusal = shell.expect(&line, 1, MAY_SERVE)?;
    ensure!(refusal.contains(&cluster.addressed("@0 (")), "{refusal}");

    // One member that cannot be asked is no majority, not even with a listener at this node's own Raft port.
    let _listener = TcpListener::bind(own.address)?;
    cluster.node_mut(1).kill9();
    shell.expect(&line, 0, &cluster.addressed("@0: could not be asked"))?;
    Ok(())
}

#[test]
fn reply_of_another_installation_is_not_that_of_a_member() -> Result<()> {
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    cluster.node_mut(2).stop()?;
    let before = fs::read(cluster.node(2).file("nb"))?;
    for (other, why) in [
        (Node::new()?.single_member()?, "another cluster answers"),
        (Node::new()?, "not clustered"),
    ] {
        // It runs beside both members, at the port that the shell takes for theirs.
        let mut other = other.on_addresses(&cluster.addressed("127.0.0.1,@0,@1"))?;
        other.start()?;
        other.cli().wait("health", 0, "healthy")?;
        let port = other.port("nb")?.to_string();
        let shell = cluster.node(2).cli().set("OVN_IC_DB_NB_PORT", port);
        let line = format!("{RECOVER} --only=nb --db-dir db");
        eventually(|| shell.expect(&line, 1, why))?;
        ensure!(fs::read(cluster.node(2).file("nb"))? == before);
    }
    Ok(())
}

#[test]
fn recovery_is_undone_when_the_new_cluster_is_gone() -> Result<()> {
    let mut cluster = start_three(None)?;
    force_recovery(&mut cluster)?;
    (0..2).try_for_each(|node| wait_for_issue(&cluster, node, REPLACED))?;
    cluster.node_mut(2).kill9();
    cluster.node_mut(2).lose_disk()?;
    // Node 0 then has only its mark, while node 1 still remembers the new cluster.
    cluster.node_mut(0).stop()?;
    cluster.node_mut(0).launch()?;
    wait_for_issue(&cluster, 0, REPLACED)?;
    cluster.node_mut(2).launch()?;
    eventually(|| {
        ensure!((0..2).any(|node| cluster.node(node).said().contains("not added")));
        Ok(())
    })?;
    for node in 0..2 {
        cluster.expect(node, "cluster join-other", 1, "no other cluster answers")?;
    }
    cluster.expect(0, "cluster keep-this", 0, "the recovery is undone")?;
    wait_until_all_have_blue(&cluster)?;
    ensure!(!has_mark(&cluster, 0)? && !has_mark(&cluster, 1)?);
    cluster.expect(1, "cluster keep-this", 0, "undone already")?;
    Ok(())
}

#[test]
fn member_that_missed_the_undo_does_not_stay_the_leader() -> Result<()> {
    const SIDE: Side = Side::Northbound;
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    let id = cluster
        .node(2)
        .control(SIDE, &["cluster/cid", SIDE.database()])?;
    let marked = cluster
        .node(2)
        .control(SIDE, &["cluster/sid", SIDE.database()])?;
    cluster.node_mut(2).stop()?;
    let mark = format!("replaced-{}", id.trim());
    fs::write(cluster.node(2).file("nb").with_added_extension(mark), "")?;
    cluster.node_mut(2).launch()?;
    cluster.wait(2, "health", 1, REPLACED)?;
    let elections = |cluster: &Cluster| {
        cluster
            .node(2)
            .said()
            .matches("elected leader db=nb")
            .count()
    };
    let before = elections(&cluster);
    eventually(|| {
        if elections(&cluster) == before {
            let leader = cluster.wait_for_leader(SIDE, |it| it != 2)?;
            cluster.node(leader).control(
                SIDE,
                &[
                    "ovn-ic-db/transfer-leadership",
                    SIDE.database(),
                    marked.trim(),
                ],
            )?;
        }
        ensure!(
            elections(&cluster) > before,
            "the marked member was not elected"
        );
        Ok(())
    })?;
    cluster.wait_for_leader(SIDE, |it| it != 2)?;
    cluster.expect(
        2,
        "cluster keep-this --only=nb",
        0,
        "the recovery is undone",
    )?;
    cluster.wait(2, "health", 0, "healthy").map(drop)
}

#[test]
fn undo_from_a_closed_connection_does_not_lift_a_later_mark() -> Result<()> {
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    let old = Target::of(&cluster, 2, Side::Northbound)?;
    cluster.node_mut(2).stop()?;
    let mut connection = connect_as(&cluster, &old, "recovery=undone")?;
    connection.finish_sending()?;
    connection.wait_for_end()?;
    cluster.expect(2, &format!("{RECOVER} --force"), 0, "")?;
    cluster.node_mut(2).launch()?;
    wait_for_issue(&cluster, 0, REPLACED)?;
    // This listener prolongs the moment in which the successor has accepted a connection, but not yet rejected it.
    cluster.node_mut(2).kill9();
    let _silent = TcpListener::bind(old.address)?;
    wait_for_connection(&cluster, "->", &old)?;
    // The member looks at the announcements before it answers a command.
    cluster.expect(
        0,
        "cluster join-other --only=nb",
        1,
        "no other cluster answers",
    )?;
    let said = cluster.node(0).said();
    ensure!(!said.contains("no longer replaced"), "{said}");
    Ok(())
}

#[test]
fn keep_this_finds_a_successor_on_a_node_that_seems_connected() -> Result<()> {
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    let old = Target::of(&cluster, 2, Side::Northbound)?;
    force_recovery(&mut cluster)?;
    wait_for_issue(&cluster, 0, REPLACED)?;
    // A host that loses power leaves such a connection behind.
    let _stale = connect_as(&cluster, &old, "standing=member")?;
    wait_for_connection(&cluster, "<-", &old)?;
    cluster.expect(
        0,
        "cluster keep-this --only=nb",
        0,
        "joining the other cluster",
    )?;
    eventually(|| {
        ensure!(cluster.node(2).switches()?.contains("blue"));
        Ok(())
    })
}

#[test]
fn mark_that_cannot_be_removed_is_logged_once() -> Result<()> {
    const SIDE: Side = Side::Northbound;
    const UNDO: &str = "cluster keep-this --only=nb";
    let mut node = Node::new()?.single_member()?;
    node.start()?;
    node.cli().wait("health", 0, "healthy")?;
    let id = node.control(SIDE, &["cluster/cid", SIDE.database()])?;
    node.stop()?;
    let extension = format!("replaced-{}", id.trim());
    let mark = node.file("nb").with_added_extension(extension);
    // Not even root can unlink a directory.
    fs::create_dir(&mark)?;
    node.launch()?;
    node.cli().wait("health", 1, REPLACED)?;
    for _ in 0..2 {
        node.cli().expect(UNDO, 1, "cannot be removed")?;
    }
    fs::remove_dir(&mark)?;
    node.cli().expect(UNDO, 0, "the recovery is undone")?;
    let said = node.wait_for_output("no longer replaced")?;
    ensure!(said.matches("cannot be removed").count() == 1, "{said}");
    Ok(())
}

/// Returns the databases in the order in which a command has decided for them.
fn order_of_joining(said: &str) -> Vec<&str> {
    let lines = said
        .lines()
        .filter_map(|it| it.split_once(": joining the other cluster"));
    lines.map(|(database, _)| database).collect()
}

#[test]
fn keep_this_begins_northbound_while_zones_are_served() -> Result<()> {
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    force_recovery(&mut cluster)?;
    wait_for_issue(&cluster, 0, REPLACED)?;
    cluster.wait(2, "zone release", 0, "All zones are served")?;
    let said = cluster.expect(0, "cluster keep-this", 0, "joining the other cluster")?;
    ensure!(
        order_of_joining(&said) == ["OVN_IC_Northbound", "OVN_IC_Southbound"],
        "{said}"
    );
    Ok(())
}

#[test]
fn keep_this_keeps_a_used_switch_and_raises_the_counter() -> Result<()> {
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    force_recovery(&mut cluster)?;
    let recovered = cluster.node(2);
    cluster.wait(2, "health", 0, "healthy")?;
    // Under the hold's mark, every switch would stay.
    cluster.wait(2, "zone release", 0, "All zones are served")?;
    for name in ["green", "unused"] {
        recovered.add_switch(name)?;
    }
    let port = json!({"logical_port": "green-az1", "transit_switch": "green", "tunnel_key": 5,
        "availability_zone": ["named-uuid", "z"]});
    let rows = [
        json!({"op": "insert", "table": "IC_SB_Global", "row": {"nb_ic_cfg": 3}}),
        json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "az1"}}),
        json!({"op": "insert", "table": "Port_Binding", "row": port}),
    ];
    recovered.transact("sb", &rows)?;
    wait_for_issue(&cluster, 0, REPLACED)?;
    eventually(|| match cluster.node(2).switches()? {
        names if names.contains("red") => Ok(()),
        _ => cluster
            .node(2)
            .add_switch_with("red", &[(protection::KEY, "true")]),
    })?;
    let refusal = cluster.expect(0, "cluster keep-this", 1, "transit switch red is protected")?;
    ensure!(!refusal.contains("the other cluster"), "{refusal}");
    wait_for_issue(&cluster, 0, REPLACED)?;
    cluster
        .node(2)
        .transact("nb", &[protection::set("Transit_Switch", "red", None)])?;
    // The command must wait for both databases by itself.
    cluster.node_mut(0).kill9();
    cluster.node_mut(0).launch()?;
    let said = cluster.expect(0, "cluster keep-this --timeout=120", 0, "ts-del green")?;
    assert_eq!(order_of_joining(&said).len(), 2, "{said}");
    let recovered = cluster.node(2);
    eventually(|| {
        ensure!(recovered.list("sb", "Port_Binding", "tunnel_key")? == "5");
        let names = recovered.switches()?;
        ensure!(
            names.contains("blue green") && !names.contains("unused"),
            "{names}"
        );
        ensure!(recovered.list("nb", "IC_NB_Global", "nb_ic_cfg")? == "3");
        Ok(())
    })
}

#[test]
fn decision_for_both_databases_waits_until_each_is_known() -> Result<()> {
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    force_recovery(&mut cluster)?;
    wait_for_issue(&cluster, 0, REPLACED)?;
    // In this directory, only the northbound database answers.
    let node = cluster.node(0);
    fs::create_dir(node.path("half"))?;
    std::os::unix::fs::symlink(
        node.control_socket("nb"),
        node.path("half/ovn_ic_nb_db.ctl"),
    )?;
    for command in ["keep-this", "join-other"] {
        let line = format!("cluster {command} --timeout=2 --run-dir half");
        let said = node
            .cli()
            .wait(&line, 1, "nothing was changed, as OVN_IC_Southbound")?;
        ensure!(said.contains("--only=nb"), "{said}");
    }
    cluster.expect(
        0,
        "cluster join-other --only=nb",
        0,
        "OVN_IC_Northbound: joining",
    )?;
    let said = cluster.expect(0, "cluster keep-this --timeout=120", 0, "")?;
    assert_eq!(order_of_joining(&said), ["OVN_IC_Southbound"]);
    Ok(())
}

#[test]
fn replaced_members_decide_under_tls_and_the_guard() -> Result<()> {
    let (_keys, mut cluster) = start_guarded(&[0, 1, 2], Some(STEADY_TIMER))?;
    force_recovery(&mut cluster)?;
    (0..2).try_for_each(|node| wait_for_issue(&cluster, node, REPLACED))?;
    // These shells lack the variables of their nodes.
    let said = cluster
        .node(0)
        .cli()
        .expect("cluster keep-this", 0, "joining the other cluster")?;
    // The recovered cluster holds back the zones.
    ensure!(
        order_of_joining(&said) == ["OVN_IC_Southbound", "OVN_IC_Northbound"],
        "{said}"
    );
    cluster
        .node(1)
        .cli()
        .expect("cluster join-other", 0, "joining the other cluster")?;
    wait_until_all_have_blue(&cluster)
}

#[test]
fn repaired_member_that_is_replaced_before_a_quorum_serves_zones() -> Result<()> {
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    cluster.node(0).add_switch("blue")?;
    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    cluster.expect(2, RECOVER, 0, "")?;
    fs::write(cluster.node(0).path("db/ovn_ic_nb_db.db.repaired"), "")?;
    cluster.node_mut(2).launch()?;
    cluster.node_mut(0).launch()?;
    cluster.wait(
        0,
        "cluster join-other --only=nb",
        0,
        "joining the other cluster",
    )?;
    eventually(|| {
        let own = last_transaction(cluster.node(0))?;
        resume(cluster.node(0), &own)?.context("a zone of this database is held")
    })
    .map(drop)
}

#[test]
fn removed_node_replaces_no_cluster() -> Result<()> {
    let mut cluster = start_three(Some(STEADY_TIMER))?;
    cluster.node(2).add_switch("red")?;
    cluster.expect(2, "cluster remove --force @2", 0, "")?;
    cluster.wait(2, "cluster remove @2", 1, "already removed")?;
    force_recovery(&mut cluster)?;
    cluster.wait(2, "health", 1, "has the majority of the nodes, but")?;
    cluster.wait(0, "health", 0, "healthy")?;
    eventually(|| {
        cluster
            .node(2)
            .cli()
            .run("cluster join-other --timeout=1")?;
        cluster.expect(0, "cluster members", 0, "Quorum: 3 of 3")
    })?;
    wait_until_all_have_blue(&cluster)?;
    ensure!(!has_mark(&cluster, 0)? && !has_mark(&cluster, 1)?);
    Ok(())
}

#[test]
fn successor_without_tls_stops_only_members_that_allow_plaintext() -> Result<()> {
    let keys = tempfile::tempdir()?;
    create_pki(keys.path())?;
    let mut cluster = start_three(None)?;
    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    cluster.expect(2, RECOVER, 0, "")?;
    cluster.node_mut(2).launch()?;
    cluster.wait(2, "health", 0, "healthy")?;
    for (number, plaintext) in [(0, "refuse"), (1, "allow")] {
        let node = cluster.node_mut(number);
        for (name, value) in tls_variables(keys.path()) {
            node.set_variable(&name, &value);
        }
        node.set_variable("OVN_IC_DB_PLAINTEXT", plaintext);
        node.launch()?;
    }
    wait_for_issue(&cluster, 1, REPLACED)?;
    // The log file has this line from the first start too.
    cluster
        .node_mut(0)
        .wait_for_output("quorum available db=nb")?;
    ensure!(!has_mark(&cluster, 0)?);
    Ok(())
}

#[test]
fn node_that_the_guard_rejects_advises_no_recovery() -> Result<()> {
    let (_keys, mut cluster) = start_guarded(&[0, 1], Some(STEADY_TIMER))?;
    cluster.wait(0, "cluster add @2", 0, "")?;
    cluster.launch_with(2, "NODE_IPS=@0,@1,@2 LOCAL_IP=@2")?;
    cluster.wait_for_members(&[0, 1, 2])?;
    cluster.node_mut(2).kill9();
    cluster.wait(0, "cluster remove @2", 0, "")?;
    cluster.node_mut(2).launch()?;
    let said = cluster.wait_shown(2, "doctor", "ovn-ic-db cluster add")?;
    ensure!(
        said.contains("rejected") && !said.contains("recover"),
        "{said}"
    );
    cluster.wait(0, "cluster add @2", 0, "")?;
    cluster.wait_for_members(&[0, 1, 2])
}
