//! Tests of `cluster members`, `cluster transfer-leader` and `cluster remove` on a cluster of three nodes.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use ovn_ic_db_tests::process::{free_port, wait_for};

use crate::program::{DEADLINE, Program};

const NODES: [&str; 3] = ["127.21.14.1", "127.21.14.2", "127.21.14.3"];

/// Three nodes with ports of their own. Commands have the environment of their node, as in a container.
struct Cluster {
    nodes: Vec<Program>,
    variables: Vec<(String, String)>,
}

impl Cluster {
    fn start() -> Result<Cluster> {
        let mut variables = vec![
            ("NODE_IPS".to_owned(), NODES.join(",")),
            ("ENABLE_BIND_LOCAL_IP".to_owned(), "true".to_owned()),
        ];
        for port in ["NB_PORT", "SB_PORT", "NB_RAFT_PORT", "SB_RAFT_PORT"] {
            variables.push((format!("OVN_IC_DB_{port}"), free_port()?.to_string()));
        }
        let mut nodes = Vec::new();
        for address in NODES {
            let program = Program::new()?.arguments(&["run"]).set("LOCAL_IP", address);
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

    /// Runs a command on a node. Returns its exit status and everything that it prints.
    fn run(&self, node: usize, line: &str) -> Result<(i32, String)> {
        let output = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"))
            .args(line.split(' '))
            .env_clear()
            .envs(self.variables.iter().cloned())
            .env("LOCAL_IP", NODES[node])
            .env("OVN_RUNDIR", self.nodes[node].path("run"))
            .output()?;
        let said = [output.stdout, output.stderr].concat();
        let status = output.status.code().context("a signal")?;
        Ok((status, String::from_utf8(said)?))
    }

    /// Repeats a command until it succeeds and prints a text.
    fn wait(&self, node: usize, line: &str, words: &str) -> Result<()> {
        let mut last = String::new();
        let waited = wait_for(words, DEADLINE, || {
            let (status, shown) = self.run(node, line)?;
            let is_there = status == 0 && shown.contains(words);
            last = shown;
            Ok(is_there.then_some(()))
        });
        waited.with_context(|| last)
    }
}

#[test]
fn leadership_is_transferred_and_a_member_removed() -> Result<()> {
    let mut cluster = Cluster::start()?;
    let (_, shown) = cluster.run(0, "cluster members")?;
    for node in NODES {
        ensure!(shown.contains(node), "{shown}");
    }

    // Only the leader can transfer its leadership. Others name it.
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
    let expected = format!("the leader is {}; run this command there", NODES[first]);
    ensure!(status == 1 && shown.contains(&expected), "{shown}");
    let (status, shown) = cluster.run(first, &to(third))?;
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
    let mut program = Program::new()?;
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
    for line in ["cluster remove 10.0.0.1", "cluster transfer-leader"] {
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
