//! Tests of members with host names, and of what a node says while it waits to join. Each program has a mount namespace
//! in which only the test's own file resolves names.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use test_harness::ports::free_port;
use test_harness::programs::require;
use test_harness::wait::wait_for;

use crate::tls::create_pki;
use test_harness::node::{Node, OLD_SCHEMAS, must_be_root};
use test_harness::programs::tool;

const NAMES: &str = "NODE_IPS=db1.test,DB2.test.,db3.test";

/// Nodes by number. In all texts, `@N` stands for the address N of the test's loopback network.
struct Nodes {
    network: &'static str,
    /// Assignments that all nodes have.
    common: String,
    raft_ports: [u16; 2],
    nodes: BTreeMap<u8, (Node, String)>,
    files: TempDir,
}

impl Nodes {
    fn new(network: &'static str, common: &str) -> Result<Nodes> {
        must_be_root()?;
        let files = tempfile::tempdir()?;
        fs::write(files.path().join("nsswitch.conf"), "hosts: files\n")?;
        let [nb, sb, nb_raft, sb_raft] = [free_port()?, free_port()?, free_port()?, free_port()?];
        let nodes = Nodes {
            network,
            common: format!(
                "TS_NAME= ENABLE_BIND_LOCAL_IP=true OVN_IC_DB_NB_PORT={nb} OVN_IC_DB_SB_PORT={sb} \
                 OVN_IC_DB_NB_RAFT_PORT={nb_raft} OVN_IC_DB_SB_RAFT_PORT={sb_raft} {common}"
            ),
            raft_ports: [nb_raft, sb_raft],
            nodes: BTreeMap::new(),
            files,
        };
        nodes.resolve("")?;
        Ok(nodes)
    }

    /// Replaces all names. The lines of the file are separated by semicolons.
    fn resolve(&self, lines: &str) -> Result<()> {
        let text = lines.replace('@', self.network).replace(';', "\n");
        Ok(fs::write(self.files.path().join("hosts"), text + "\n")?)
    }

    /// Returns the start of a command line on a node, with its variables and the directory of the test's files.
    fn line(&self, number: u8, settings: &str) -> Result<Vec<OsString>> {
        let script = r#"cd "$0" && mount --bind hosts /etc/hosts &&
            mount --bind nsswitch.conf /etc/nsswitch.conf && exec env "$@""#;
        let mut line = vec![require("unshare", "util-linux")?.into_os_string()];
        line.extend(["--mount", "sh", "-c", script].map(OsString::from));
        line.push(self.files.path().into());
        let directories = format!("OVN_DBDIR={number} OVN_RUNDIR={number} OVN_LOGDIR={number}");
        let variables = format!("{directories} {} {settings}", self.common);
        let variables = variables.replace('@', self.network);
        line.extend(variables.split_whitespace().map(OsString::from));
        Ok(line)
    }

    /// Starts a node, after it has killed its former process.
    fn launch(&mut self, number: u8, settings: &str) -> Result<()> {
        self.nodes.remove(&number);
        let path = std::env::var("PATH")?;
        let program = Node::new()?.arguments(&["run"]).set("PATH", &path);
        let mut program = program.within(&self.line(number, settings)?);
        program.launch()?;
        self.nodes.insert(number, (program, settings.to_owned()));
        Ok(())
    }

    /// Repeats a command on a node until it has this exit status, and prints these words.
    fn wait(&self, number: u8, command: &str, status: i32, words: &str) -> Result<()> {
        let (_, settings) = self.nodes.get(&number).context("no such node")?;
        let line = self.line(number, settings)?;
        let [command, words] = [command, words].map(|it| it.replace('@', self.network));
        let mut said = String::new();
        let waited = wait_for(&words, || {
            let output = Command::new(&line[0])
                .args(&line[1..])
                .arg(env!("CARGO_BIN_EXE_ovn-ic-db"))
                .args(command.split(' '))
                .output()?;
            let text = String::from_utf8([output.stdout, output.stderr].concat())?;
            said = Vec::from_iter(text.split_whitespace()).join(" ");
            Ok((output.status.code() == Some(status) && said.contains(&words)).then_some(()))
        });
        waited.with_context(|| format!("{command} on node {number}: {said}"))
    }

    /// Waits until each node is a member of a cluster of three, and finds nothing.
    fn wait_until_whole(&self) -> Result<()> {
        for &number in self.nodes.keys() {
            self.wait(number, "health", 0, "")?;
            self.wait(number, "cluster members", 0, "Quorum: 3 of 3 members.")?;
            self.wait(number, "doctor", 0, "between all members")?;
        }
        Ok(())
    }

    /// Creates the files of a node with Open vSwitch's tool. Node 1 has the cluster, and the others join it.
    fn create_files(&self, number: u8) -> Result<()> {
        let directory = self.files.path().join(number.to_string());
        fs::create_dir(&directory)?;
        let databases = [("nb", "OVN_IC_Northbound"), ("sb", "OVN_IC_Southbound")];
        for ((db, name), port) in databases.into_iter().zip(self.raft_ports) {
            let file = format!("{}/ovn_ic_{db}_db.db", directory.display());
            let [own, first] = [number, 1].map(|it| format!("tcp:DB{it}.test:{port}"));
            let schema = format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema");
            match number {
                1 => tool("ovsdb-tool", ["create-cluster", &file, &schema, &own])?,
                _ => tool("ovsdb-tool", ["join-cluster", &file, name, &own, &first])?,
            };
        }
        Ok(())
    }
}

#[test]
fn files_with_names_are_served_with_names_with_addresses_and_without_variables() -> Result<()> {
    let mut nodes = Nodes::new("127.21.16.", "")?;
    nodes.resolve("@1 db1.test;@2 db2.test")?;
    (1..=3).try_for_each(|number| nodes.create_files(number))?;
    nodes.launch(1, &format!("{NAMES} LOCAL_IP=@1"))?;
    nodes.launch(2, "NODE_IPS=@1,@2,@3 LOCAL_IP=@2")?;
    nodes.launch(3, "OVN_IC_DB_LISTEN=@3")?;
    let reason = "the name db3.test does not resolve";
    nodes.wait(
        3,
        "status",
        1,
        &format!("This node waits for its own address: {reason}."),
    )?;
    nodes.wait(3, "health", 1, reason)?;
    let log = fs::read_to_string(nodes.files.path().join("3/ovsdb-server-ic-sb.log"))?;
    ensure!(log.contains(reason), "{log}");
    nodes.wait(2, "cluster members", 0, "Quorum: 2 of 2 members.")?;
    nodes.resolve("@1 db1.test;@2 db2.test;@3 db3.test")?;
    nodes.wait_until_whole()?;
    nodes.wait(2, "cluster transfer-leader @1", 0, "the leader is db1.test")?;
    nodes.wait(2, "cluster add @1", 0, "db1.test is a member already")?;

    // After a lost disk, the member with the address takes the place of that with the name.
    nodes.nodes.remove(&2);
    fs::remove_dir_all(nodes.files.path().join("2"))?;
    nodes.launch(2, "NODE_IPS=@1,@2,@3 LOCAL_IP=@2")?;
    nodes.wait_until_whole()?;
    nodes.launch(2, &format!("{NAMES} LOCAL_IP=db2.test"))?;
    nodes.wait_until_whole()?;
    nodes.wait(
        1,
        "cluster remove --force DB2.test.",
        0,
        "is not a member any more",
    )?;

    nodes.launch(3, &format!("{NAMES} LOCAL_IP=db2.test OVN_IC_DB_LISTEN=@3"))?;
    let (program, _) = &nodes.nodes[&3];
    wait_for("the error for another node's file", || {
        let said = fs::read_to_string(program.path("output"))?;
        Ok(said
            .contains("is the file of the member at tcp:DB3.test")
            .then_some(()))
    })
}

#[test]
fn new_cluster_with_names_follows_a_new_address_under_tls_and_the_guard() -> Result<()> {
    let tls = "ENABLE_SSL=true OVN_IC_DB_PRIVATE_KEY=key OVN_IC_DB_CERTIFICATE=cert OVN_IC_DB_CA_CERT=cacert";
    let mut nodes = Nodes::new("127.21.17.", &format!("{tls} {NAMES} LEADER_IP=db1.test"))?;
    create_pki(nodes.files.path())?;
    let others = "@1 db1.test;@2 db2.test;@12 db2.test";
    nodes.resolve(others)?;
    for number in 1..=3 {
        nodes.launch(number, &format!("LOCAL_IP=db{number}.test"))?;
    }
    nodes.wait(3, "health", 1, "the name db3.test does not resolve")?;
    nodes.wait(2, "health", 0, "")?;
    nodes.resolve(&format!("{others};@3 db3.test"))?;
    nodes.wait_until_whole()?;
    nodes.wait(1, "guard enforce", 0, "")?;
    // A member that keeps running moves its Raft ports.
    nodes.resolve(&format!("{others};@13 db3.test"))?;
    let moved = (format!("{}13", nodes.network), nodes.raft_ports[0]);
    wait_for("the Raft port at the new address", || {
        Ok(std::net::TcpStream::connect(&moved).ok())
    })?;
    nodes.launch(3, "LOCAL_IP=db3.test")?;
    nodes.wait(3, "health", 0, "")?;
    nodes.wait(
        1,
        "cluster transfer-leader @13",
        0,
        "the leader is db3.test",
    )
}

#[test]
fn node_that_waits_to_join_says_for_whom_and_why() -> Result<()> {
    let mut nodes = Nodes::new("127.21.18.", "")?;
    let second = "NODE_IPS=@1,@2 LOCAL_IP=@2";
    nodes.launch(2, second)?;
    let waits = "This node has not joined its cluster yet: waiting for @1 (the first of NODE_IPS)";
    nodes.wait(2, "status", 1, waits)?;
    let port = nodes.raft_ports[0];
    nodes.wait(
        2,
        "health",
        1,
        &format!("no connection to port {port} of @1"),
    )?;
    nodes.nodes.remove(&2);
    nodes.launch(1, "NODE_IPS=@1 LOCAL_IP=@1")?;
    nodes.wait(1, "guard enforce", 0, "")?;
    nodes.launch(2, second)?;
    nodes.wait(
        2,
        "status",
        1,
        "closed at once by @1, as by an enforcing guard",
    )?;
    nodes.wait(2, "doctor", 1, "type ovn-ic-db cluster add @2 on a member")?;
    nodes.wait(1, "cluster add @2", 0, "")?;
    nodes.wait(2, "health", 0, "")
}
