//! Tests of commands on the members of a cluster of three nodes.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};
use test_harness::ports::free_port;
use test_harness::wait::wait_for;

use test_harness::node::Node;

const NODES: [&str; 3] = ["127.21.14.1", "127.21.14.2", "127.21.14.3"];

/// Three nodes with ports of their own. Commands have the environment of their node, as in a container.
pub struct Cluster {
    /// The nodes.
    pub nodes: Vec<Node>,
    variables: Vec<(String, String)>,
}

impl Cluster {
    /// Starts the nodes, and waits until both clusters have three members.
    pub fn start() -> Result<Cluster> {
        let mut variables = vec![
            ("NODE_IPS".to_owned(), NODES.join(",")),
            ("ENABLE_BIND_LOCAL_IP".to_owned(), "true".to_owned()),
        ];
        for port in ["NB_PORT", "SB_PORT", "NB_RAFT_PORT", "SB_RAFT_PORT"] {
            variables.push((format!("OVN_IC_DB_{port}"), free_port()?.to_string()));
        }
        let mut nodes = Vec::new();
        for address in NODES {
            let program = Node::new()?.arguments(&["run"]).set("LOCAL_IP", address);
            let variables = variables.iter();
            let mut program =
                variables.fold(program, |program, (name, value)| program.set(name, value));
            program.launch()?;
            nodes.push(program);
        }
        let cluster = Cluster { nodes, variables };
        cluster.wait(0, "cluster members", "Quorum: 3 of 3 members.")?;
        Ok(cluster)
    }

    /// Starts a cluster whose commands have no variables of the nodes, as with the package. The first node leads.
    pub fn start_for_plain_shell() -> Result<Cluster> {
        let mut cluster = Cluster::start()?;
        cluster.variables.clear();
        for node in 0..3 {
            cluster.wait(node, "cluster members", "Quorum: 3 of 3 members.")?;
        }
        cluster.wait(
            1,
            &format!("cluster transfer-leader {}", NODES[0]),
            NODES[0],
        )?;
        Ok(cluster)
    }

    /// Runs a command on a node. Returns its exit status and everything that it prints.
    pub fn run(&self, node: usize, line: &str) -> Result<(i32, String)> {
        let own = (!self.variables.is_empty()).then_some(("LOCAL_IP", NODES[node]));
        let output = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"))
            .args(line.split(' '))
            .env_clear()
            .envs(self.variables.iter().cloned())
            .envs(own)
            .env("OVN_RUNDIR", self.nodes[node].path("run"))
            .output()?;
        let said = [output.stdout, output.stderr].concat();
        let status = output.status.code().context("a signal")?;
        Ok((status, String::from_utf8(said)?))
    }

    /// Repeats a command until it succeeds and prints a text.
    pub fn wait(&self, node: usize, line: &str, words: &str) -> Result<()> {
        let mut last = String::new();
        let waited = wait_for(words, || {
            let (status, shown) = self.run(node, line)?;
            let is_there = status == 0 && shown.contains(words);
            last = shown;
            Ok(is_there.then_some(()))
        });
        waited.with_context(|| last)
    }
}

#[test]
fn leadership_is_transferred_to_a_member_that_is_still_starting() -> Result<()> {
    let mut cluster = Cluster::start_for_plain_shell()?;
    cluster.nodes[1].stop()?;
    cluster.nodes[1].launch()?;
    let (status, shown) = cluster.run(0, &format!("cluster transfer-leader {}", NODES[1]))?;
    ensure!(status == 0 && shown.contains(NODES[1]), "{status}: {shown}");
    Ok(())
}

#[test]
fn leadership_is_transferred_and_a_member_removed() -> Result<()> {
    let mut cluster = Cluster::start()?;
    let (_, shown) = cluster.run(0, "cluster members")?;
    for node in NODES {
        ensure!(shown.contains(node), "{shown}");
    }

    // A follower asks the leader.
    let to = |node: usize| format!("cluster transfer-leader --only nb {}", NODES[node]);
    let leader = "OVN_IC_Northbound: the leader is ";
    let (status, shown) = cluster.run(0, "cluster transfer-leader --only nb")?;
    ensure!(status == 0, "{shown}");
    let first = NODES
        .iter()
        .position(|node| shown.contains(&format!("{leader}{node}\n")));
    let first = first.with_context(|| shown.clone())?;
    let (second, third) = ((first + 1) % 3, (first + 2) % 3);
    let (status, shown) = cluster.run(second, &to(third))?;
    let expected = format!("{leader}{}\n", NODES[third]);
    ensure!(status == 0 && shown == expected, "{status}: {shown}");
    let (_, shown) = cluster.run(third, &(to(third) + " --format json"))?;
    let result: serde_json::Value = serde_json::from_str(&shown)?;
    ensure!(
        result["leaders"]["OVN_IC_Northbound"] == NODES[third],
        "{shown}"
    );
    let (status, shown) = cluster.run(first, "cluster transfer-leader 127.21.14.9")?;
    ensure!(
        status == 1 && shown.contains("127.21.14.9 is not a member"),
        "{shown}"
    );

    // The view of all nodes has the change, on whichever of them the command is run.
    cluster.wait(
        second,
        "events",
        "transferred the leadership of OVN_IC_Northbound",
    )?;

    let gone = (0..3)
        .find(|node| *node != 0 && *node != third)
        .context("a node")?;
    cluster.nodes[gone].stop()?;
    let (status, shown) = cluster.run(0, "status")?;
    ensure!(status == 0, "two of three members are a quorum: {shown}");
    let (status, shown) = cluster.run(0, &format!("cluster remove {}", NODES[gone]))?;
    ensure!(status == 0, "{shown}");
    ensure!(
        shown.matches(" is not a member any more\n").count() == 2,
        "{shown}"
    );
    cluster.wait(0, "cluster members", "Quorum: 2 of 2 members.")?;
    let (status, shown) = cluster.run(0, &format!("cluster remove {}", NODES[gone]))?;
    ensure!(
        status == 1 && shown.contains("is not a member; the members are"),
        "{shown}"
    );
    Ok(())
}

#[test]
fn standalone_server_has_no_members_to_change() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let run = |line: &str| -> Result<(Option<i32>, String)> {
        let output = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"))
            .args(line.split(' '))
            .env_clear()
            .env("OVN_RUNDIR", program.path("run"))
            .output()?;
        let said = [output.stdout, output.stderr].concat();
        Ok((output.status.code(), String::from_utf8(said)?))
    };
    for line in [
        "cluster add 10.0.0.1",
        "cluster remove 10.0.0.1",
        "cluster transfer-leader",
    ] {
        let (status, shown) = run(line)?;
        ensure!(
            status == Some(1) && shown.contains("standalone"),
            "{line}: {shown}"
        );
    }
    let (status, shown) = run("cluster members")?;
    ensure!(
        status == Some(0) && shown.starts_with("Standalone"),
        "{shown}"
    );
    Ok(())
}

#[test]
fn data_is_saved_and_changed_on_a_follower() -> Result<()> {
    let cluster = Cluster::start_for_plain_shell()?;
    let (leader, directory) = (&cluster.nodes[0], cluster.nodes[2].path("backup"));
    let directory = directory.display();
    let succeeds = |line: &str, words: &str| {
        let (status, shown) = cluster.run(2, line)?;
        ensure!(status == 0 && shown.contains(words), "{line}: {shown}");
        Ok(())
    };
    let add_zone = |name| {
        leader.ctl(
            "sb",
            &["--no-leader-only", "create", "Availability_Zone", name],
        )
    };
    add_zone("name=az1")?;
    add_zone("name=az2")?;
    succeeds(
        &format!("backup {directory}"),
        "Southbound: schema 2.7.0, 3 rows",
    )?;
    cluster.wait(2, "zone list", "az1")?;
    succeeds("zone remove --force az1", "az1")?;
    succeeds(
        &format!("restore --dry-run {directory}"),
        "1 rows would be inserted",
    )?;
    succeeds(&format!("restore {directory}"), "1 rows inserted")?;
    let zones = leader.ctl("sb", &["--no-leader-only", "show"])?;
    ensure!(zones.contains("az1") && zones.contains("az2"), "{zones}");
    Ok(())
}

#[test]
fn removal_that_loses_the_quorum_needs_force() -> Result<()> {
    let mut cluster = Cluster::start_for_plain_shell()?;
    let is_refused = |cluster: &Cluster, node: usize, removed: usize| {
        let (status, shown) = cluster.run(node, &format!("cluster remove {}", NODES[removed]))?;
        ensure!(
            status == 1 && shown.contains("would lose its quorum"),
            "{shown}"
        );
        Ok(())
    };
    // A stopped process keeps its connections, and a follower does not notice that at once.
    cluster.nodes[2].signal(Signal::STOP)?;
    is_refused(&cluster, 1, 0)?;
    cluster.nodes[2].signal(Signal::KILL)?;
    cluster.nodes[2].end()?;
    for (node, removed) in [(0, 0), (0, 1), (1, 1)] {
        is_refused(&cluster, node, removed)?;
    }
    cluster.nodes[1].ctl("nb", &["--no-leader-only", "ts-add", "after"])?;
    let (status, shown) =
        cluster.run(0, &format!("cluster remove --force --only nb {}", NODES[1]))?;
    ensure!(
        status == 0 && shown.contains("is not a member any more"),
        "{shown}"
    );
    Ok(())
}

#[test]
fn failing_file_is_logged_once_in_plain_words() -> Result<()> {
    let mut cluster = Cluster::start_for_plain_shell()?;
    let add = |node: &Node, name: &str| node.ctl("nb", &["--no-leader-only", "ts-add", name]);
    // The limit applies to all files of the process, so the database must be the largest one.
    add(&cluster.nodes[2], &"x".repeat(100_000))?;
    let pid = cluster.nodes[2]
        .pid()
        .and_then(|pid| Pid::from_raw(pid.try_into().ok()?));
    let limit = Rlimit {
        current: Some(cluster.nodes[2].database("nb")?.metadata()?.len()),
        maximum: None,
    };
    prlimit(Some(pid.context("a process")?), Resource::Fsize, limit)?;
    cluster.nodes[2].control("nb", &["vlog/set", "raft:file:dbg"])?;
    add(&cluster.nodes[0], "next")?;
    cluster.nodes[2].wait("a second failure", |node| {
        let log = std::fs::read_to_string(node.path("log/ovsdb-server-ic-nb.log"))?;
        Ok(log.contains("the log has failed again").then_some(()))
    })?;
    let said = cluster.nodes[2].wait_for_output("entering failure mode")?;
    let file = cluster.nodes[2].database("nb")?;
    let expected = format!("entering failure mode: {}: cannot ", file.display());
    ensure!(
        said.contains(&expected) && said.matches("entering failure").count() == 1,
        "{said}"
    );
    Ok(())
}
