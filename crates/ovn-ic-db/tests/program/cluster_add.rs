//! Tests of `cluster add`, with TLS between the members and the guard enforcing.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_harness::ports::free_port;
use test_harness::wait::wait_for;

use crate::tls::create_pki;
use test_harness::node::Node;

type Variables = Vec<(String, String)>;

/// Nodes by the last byte of their addresses. Commands have the environment of their node, as in a container.
struct Nodes {
    common: Variables,
    nodes: BTreeMap<u8, (Node, Variables)>,
    files: TempDir,
}

/// Returns a text with the address of the node N in the place of `@N`.
fn addressed(text: &str) -> String {
    text.replace('@', "127.21.15.")
}

impl Nodes {
    /// Starts the nodes of a list, and makes the guard enforce.
    fn start(numbers: &[u8]) -> Result<Nodes> {
        let files = tempfile::tempdir()?;
        create_pki(files.path())?;
        let mut common = Vec::new();
        for name in ["ENABLE_BIND_LOCAL_IP", "ENABLE_SSL"] {
            common.push((name.to_owned(), "true".to_owned()));
        }
        for port in ["NB_PORT", "SB_PORT", "NB_RAFT_PORT", "SB_RAFT_PORT"] {
            common.push((format!("OVN_IC_DB_{port}"), free_port()?.to_string()));
        }
        for (name, file) in [
            ("PRIVATE_KEY", "key"),
            ("CERTIFICATE", "cert"),
            ("CA_CERT", "cacert"),
        ] {
            let path = files.path().join(file).display().to_string();
            common.push((format!("OVN_IC_DB_{name}"), path));
        }
        let mut nodes = Nodes {
            common,
            nodes: BTreeMap::new(),
            files,
        };
        let list = Vec::from_iter(numbers.iter().map(|it| format!("@{it}"))).join(",");
        for number in numbers {
            nodes.launch(*number, &format!("NODE_IPS={list} LOCAL_IP=@{number}"))?;
        }
        nodes.wait_for_members(numbers)?;
        nodes.wait(numbers[0], "guard enforce", "")?;
        Ok(nodes)
    }

    /// Starts a node with the assignments that end `settings`.
    fn launch(&mut self, number: u8, settings: &str) -> Result<()> {
        let settings = addressed(settings);
        let own = settings
            .split_whitespace()
            .filter_map(|it| it.split_once('='));
        let mut variables = self.common.clone();
        variables.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let program = Node::new()?.arguments(&["run"]);
        let mut program = (variables.iter()).fold(program, |it, (name, value)| it.set(name, value));
        program.launch()?;
        self.nodes.insert(number, (program, variables));
        Ok(())
    }

    fn program(&mut self, number: u8) -> Result<&mut Node> {
        Ok(&mut self.nodes.get_mut(&number).context("no such node")?.0)
    }

    /// Runs a command on a node. Returns its exit status and everything that it prints.
    fn run(&self, number: u8, line: &str) -> Result<(i32, String)> {
        let (program, variables) = self.nodes.get(&number).context("no such node")?;
        let output = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"))
            .args(addressed(line).split(' '))
            .env_clear()
            .envs(variables.iter().cloned())
            .env("OVN_RUNDIR", program.path("run"))
            .current_dir(self.files.path())
            .output()?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        Ok((output.status.code().context("a signal")?, said))
    }

    fn expect(&self, number: u8, line: &str, status: i32, words: &str) -> Result<String> {
        let (found, said) = self.run(number, line)?;
        ensure!(
            found == status && said.contains(&addressed(words)),
            "{line}: {found}: {said}"
        );
        Ok(said)
    }

    /// Repeats a command until it prints a text, and does not fail unless it is `doctor`.
    fn wait(&self, number: u8, line: &str, words: &str) -> Result<()> {
        let mut last = String::new();
        let waited = wait_for(words, || {
            let (status, said) = self.run(number, line)?;
            last = said;
            let is_done = (status == 0 || line == "doctor") && last.contains(&addressed(words));
            Ok(is_done.then_some(()))
        });
        waited.with_context(|| last)
    }

    fn wait_for_members(&self, numbers: &[u8]) -> Result<()> {
        for number in numbers {
            self.wait(*number, "health", "")?;
        }
        let quorum = format!("Quorum: {0} of {0} member", numbers.len());
        self.wait(numbers[0], "cluster members", &quorum)
    }
}

#[test]
fn all_hosts_but_one_change_without_its_restart() -> Result<()> {
    let mut nodes = Nodes::start(&[3, 4])?;
    nodes.wait(3, "cluster transfer-leader @4", "@4")?;
    nodes.launch(1, "NODE_IPS=@3,@4,@1 LOCAL_IP=@1")?;
    nodes.wait(3, "doctor", "ovn-ic-db cluster add @1")?;
    // At a follower, and a second time.
    let expected = addressed("@1 may join. Start it with:\n    NODE_IPS=@3,@4,@1 LOCAL_IP=@1\n");
    ensure!(nodes.expect(3, "cluster add @1", 0, "")? == expected);
    nodes.wait_for_members(&[1, 3, 4])?;
    nodes.expect(3, "cluster add @1", 0, "@1 is a member already")?;

    // The permission outlasts the leader that has stored it.
    let settings = nodes.expect(1, "cluster add @2", 0, "NODE_IPS=@1,@3,@4,@2 LOCAL_IP=@2")?;
    nodes.expect(
        4,
        "cluster remove --force @4",
        0,
        "@4 is not a member any more",
    )?;
    nodes.program(4)?.stop()?;
    nodes.launch(2, &settings)?;
    nodes.wait_for_members(&[3, 1, 2])?;

    // No other node of its list is left.
    nodes.program(3)?.stop()?;
    nodes.program(3)?.launch()?;
    nodes.wait_for_members(&[3, 1, 2])?;
    nodes.wait(3, "doctor", "NODE_IPS=@1,@2,@3")?;
    // Commands turn to the real members, which take an event from another host unless the guard is enforcing.
    nodes.wait(3, "guard off", "")?;
    nodes.wait(3, "cluster add @9", "@9 may join")?;
    nodes.wait(2, "events --format json", "allowed node @9 to join")?;
    let (_, status) = nodes.run(3, "status --all")?;
    ensure!(!status.contains("not in NODE_IPS"), "{status}");
    Ok(())
}

#[test]
fn cluster_is_shown_in_80_columns_and_reported_without_a_quorum() -> Result<()> {
    let mut nodes = Nodes::start(&[1, 2, 3])?;
    nodes.expect(2, "cluster status", 0, "Quorum: ")?;
    let all = nodes.expect(1, "status --all", 0, "@3:")?;
    crate::status::check_width(&all)?;
    // A dead node's report has the findings of the others.
    nodes.program(3)?.stop()?;
    nodes.expect(3, "report", 0, "Quorum: ")?;
    nodes.program(2)?.stop()?;
    nodes.wait(1, "report", "No quorum: 1 of 3 members")?;
    crate::status::check_width(&nodes.expect(1, "status --all", 1, "@3:")?)
}

#[test]
fn permission_is_taken_back_by_remove_and_not_by_restore() -> Result<()> {
    let mut nodes = Nodes::start(&[1])?;
    for wrong in ["@300", "@2:6647", "@0/24", "@2,@3", "10.1", "a..b"] {
        nodes.expect(1, &format!("cluster add {wrong}"), 2, "must be")?;
    }
    nodes.expect(1, "cluster add 0.0.0.0", 1, "was not added")?;
    nodes.expect(1, "cluster add localhost", 0, "LOCAL_IP=localhost")?;
    nodes.expect(1, "cluster remove LocalHost", 0, "taken back")?;

    nodes.expect(1, "cluster add \"@2\"\r", 0, "@2 may join")?;
    nodes.expect(1, "backup saved", 0, "")?;
    nodes.expect(1, "cluster add @3", 0, "@2 was added too")?;
    nodes.expect(1, "cluster remove @2", 0, "taken back")?;
    nodes.expect(1, "restore --with-rules saved", 0, "")?;
    nodes.program(1)?.stop()?;
    nodes.program(1)?.start()?;
    nodes.wait(1, "health", "")?;
    nodes.expect(1, "cluster remove @2", 1, "@2 is not a member")?;
    let said: Value =
        serde_json::from_str(&nodes.expect(1, "cluster add @4 --format json", 0, "")?)?;
    let expected = json!({"added": "@4", "is_member": false, "node_ips": ["@1", "@3", "@4"], "not_joined": ["@3"],
        "databases": ["OVN_IC_Northbound", "OVN_IC_Southbound"]});
    ensure!(
        said == serde_json::from_str::<Value>(&addressed(&expected.to_string()))?,
        "{said}"
    );

    nodes.launch(2, "NODE_IPS=@1,@2 LOCAL_IP=@2")?;
    nodes.launch(3, "NODE_IPS=@1,@3 LOCAL_IP=@3")?;
    nodes.wait(1, "doctor", "ovn-ic-db cluster add @2")?;
    nodes.wait_for_members(&[1, 3])
}
