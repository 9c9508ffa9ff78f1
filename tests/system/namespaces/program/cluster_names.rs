//! Tests of members with host names.

use std::fs;

use anyhow::Result;
use tempfile::TempDir;
use test_harness::cluster::{Cluster, Kind, Options, Variables, Wiring};
use test_harness::keys::{create_pki, tls_variables};
use test_harness::namespace::{Isolation, Namespace};
use test_harness::node::old_schema;
use test_harness::programs::tool;
use test_harness::server::join_cluster;
use test_harness::text::utf8;
use test_harness::wait::wait_for;
use test_harness::world::Side;

const NAMES: &str = "NODE_IPS=db1.test,DB2.test.,db3.test";

/// A mount namespace in which only the test's own file resolves names.
pub(super) struct Hosts {
    pub mounts: Namespace,
    files: TempDir,
}

impl Hosts {
    fn new() -> Result<Hosts> {
        Hosts::isolated(&[Isolation::Mounts])
    }

    pub fn isolated(isolation: &[Isolation]) -> Result<Hosts> {
        let files = tempfile::tempdir()?;
        fs::write(files.path().join("nsswitch.conf"), "hosts: files\n")?;
        fs::write(files.path().join("hosts"), "")?;
        let setup = format!(
            "cd '{}'; for file in *; do mount --bind $file /etc/$file; done",
            files.path().display()
        );
        let mounts = Namespace::create(isolation, &setup)?;
        Ok(Hosts { mounts, files })
    }

    /// Returns nodes that will run in the namespace.
    fn cluster(&self, variables: Vec<(String, String)>) -> Result<Cluster> {
        Cluster::new(&Options {
            spare: 3,
            election_timer: Some(10_000),
            within: self.mounts.enter(),
            variables: Variables::new(move |_, _| variables.clone()),
            ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
        })
    }

    /// Replaces all names. The lines of the file are separated by semicolons.
    fn resolve(&self, nodes: &Cluster, lines: &str) -> Result<()> {
        self.write(&nodes.addressed(lines))
    }

    /// Replaces all names by lines with literal addresses.
    pub fn write(&self, lines: &str) -> Result<()> {
        let text = lines.replace(';', "\n");
        Ok(fs::write(self.files.path().join("hosts"), text + "\n")?)
    }
}

/// Kills a node if it runs, and starts it with these settings.
fn restart(nodes: &mut Cluster, number: usize, settings: &str) -> Result<()> {
    nodes.node_mut(number).kill9();
    nodes.launch_with(number, settings)
}

/// Waits until each node is a member of a cluster of three, and finds nothing.
fn wait_without_findings(nodes: &Cluster) -> Result<()> {
    nodes.wait_for_members(&[1, 2, 3])?;
    (1..=3).try_for_each(|number| {
        nodes
            .wait(number, "doctor", 0, "between all members")
            .map(drop)
    })
}

/// Creates the files of a node with Open vSwitch's tool. Node 1 has the cluster, and the others join it.
fn create_files(nodes: &Cluster, number: usize) -> Result<()> {
    for side in Side::BOTH {
        let (file, port) = (nodes.node(number).file(side), nodes.raft_port(side));
        let [own, first] = [number, 1].map(|it| format!("tcp:DB{it}.test:{port}"));
        if number == 1 {
            // A long timer prevents elections on a busy machine, which would be a finding.
            let schema = old_schema(side.as_ref());
            tool(
                "ovsdb-tool",
                [
                    "--election-timer=10000",
                    "create-cluster",
                    utf8(&file)?,
                    utf8(&schema)?,
                    &own,
                ],
            )?;
        } else {
            join_cluster(&file, side.database(), &own, &[first])?;
        }
    }
    Ok(())
}

#[test]
fn files_with_names_are_served_with_names_with_addresses_and_without_variables() -> Result<()> {
    let hosts = Hosts::new()?;
    let mut nodes = hosts.cluster(Vec::new())?;
    hosts.resolve(&nodes, "@1 db1.test;@2 db2.test")?;
    (1..=3).try_for_each(|number| create_files(&nodes, number))?;
    restart(&mut nodes, 1, &format!("{NAMES} LOCAL_IP=@1"))?;
    restart(&mut nodes, 2, "NODE_IPS=@1,@2,@3 LOCAL_IP=@2")?;
    restart(&mut nodes, 3, "OVN_IC_DB_LISTEN=@3")?;
    let reason = "the name db3.test does not resolve";
    nodes.wait(
        3,
        "status",
        1,
        &format!("This node is waiting for its own address: {reason}."),
    )?;
    nodes.wait(3, "health", 1, reason)?;
    nodes.node_mut(3).wait_for_log("sb", reason)?;
    nodes.wait(2, "cluster members", 0, "Quorum: 2 of 2 members.")?;
    hosts.resolve(&nodes, "@1 db1.test;@2 db2.test;@3 db3.test")?;
    wait_without_findings(&nodes)?;
    nodes.wait(2, "cluster transfer-leader @1", 0, "the leader is db1.test")?;
    nodes.wait(2, "cluster add @1", 0, "db1.test is a member already")?;

    // After a lost disk, the member with the address takes the place of that with the name.
    nodes.node_mut(2).kill9();
    nodes.node_mut(2).lose_disk()?;
    restart(&mut nodes, 2, "NODE_IPS=@1,@2,@3 LOCAL_IP=@2")?;
    wait_without_findings(&nodes)?;
    restart(&mut nodes, 2, &format!("{NAMES} LOCAL_IP=db2.test"))?;
    wait_without_findings(&nodes)?;
    nodes.wait(
        1,
        "cluster remove --force DB2.test.",
        0,
        "is not a member any more",
    )?;

    restart(
        &mut nodes,
        3,
        &format!("{NAMES} LOCAL_IP=db2.test OVN_IC_DB_LISTEN=@3"),
    )?;

    wait_for("the error for another node's file", || {
        let said = nodes.node(3).said();
        Ok(said
            .contains("is the file of the member at tcp:DB3.test")
            .then_some(()))
    })
}

#[test]
fn own_name_on_loopback_is_named_until_it_resolves_to_a_real_address() -> Result<()> {
    let hosts = Hosts::isolated(&[Isolation::Mounts, Isolation::Network])?;
    hosts
        .mounts
        .ip("link set lo up\naddr add 192.0.2.1/32 dev lo\naddr add 192.0.2.2/32 dev lo\n")?;
    let mut nodes = hosts.cluster(Vec::new())?;
    hosts.resolve(&nodes, "127.0.1.1 db1.test;192.0.2.2 db2.test")?;
    let list = "NODE_IPS=db1.test,db2.test LEADER_IP=db1.test";
    restart(&mut nodes, 1, &format!("{list} LOCAL_IP=192.0.2.1"))?;
    nodes.wait(
        1,
        "health",
        1,
        "db1.test resolves to the loopback address 127.0.1.1",
    )?;
    restart(&mut nodes, 1, &format!("{list} LOCAL_IP=db1.test"))?;
    nodes.wait_shown(
        1,
        "doctor",
        "db1.test resolves its own name to the loopback",
    )?;
    // A start would replace a running server by one that the others cannot reach.
    let advice = "give that name this node's real address";
    nodes.wait(1, "config check", 1, advice)?;
    hosts.resolve(&nodes, "192.0.2.1 db1.test;192.0.2.2 db2.test")?;
    wait_for("the end of the finding", || {
        let (_, said) = nodes.node(1).container_cli().run("doctor")?;
        Ok((said.contains("db2.test is not a member") && !said.contains("loopback")).then_some(()))
    })
}

#[test]
fn new_cluster_with_names_follows_a_new_address_under_tls_and_the_guard() -> Result<()> {
    let hosts = Hosts::new()?;
    create_pki(hosts.files.path())?;
    let mut nodes = hosts.cluster(tls_variables(hosts.files.path()))?;
    let settings = |number| format!("{NAMES} LEADER_IP=db1.test LOCAL_IP=db{number}.test");
    let others = "@1 db1.test;@2 db2.test;@4 db2.test";
    hosts.resolve(&nodes, others)?;
    for number in 1..=3 {
        restart(&mut nodes, number, &settings(number))?;
    }
    nodes.wait(3, "health", 1, "the name db3.test does not resolve")?;
    nodes.wait(2, "health", 0, "")?;
    hosts.resolve(&nodes, &format!("{others};@3 db3.test"))?;
    wait_without_findings(&nodes)?;
    nodes.wait(1, "guard enforce", 0, "")?;
    // A member that keeps running moves its Raft ports.
    hosts.resolve(&nodes, &format!("{others};@5 db3.test"))?;
    let moved = (nodes.addressed("@5"), nodes.raft_port(Side::Northbound));
    wait_for("the Raft port at the new address", || {
        Ok(std::net::TcpStream::connect(&moved).ok())
    })?;
    restart(&mut nodes, 3, &settings(3))?;
    nodes.wait(3, "health", 0, "")?;
    nodes
        .wait(1, "cluster transfer-leader @5", 0, "the leader is db3.test")
        .map(drop)
}

/// A name server that lags returns one address for the name that had it, and for the name that has it now.
#[test]
fn member_is_not_removed_for_another_name_with_its_address() -> Result<()> {
    let hosts = Hosts::new()?;
    let mut nodes = hosts.cluster(Vec::new())?;
    hosts.resolve(&nodes, "@1 db1.test;@2 db2.test;@3 db3.test db4.test")?;
    for number in 1..=3 {
        restart(
            &mut nodes,
            number,
            &format!("{NAMES} LEADER_IP=db1.test LOCAL_IP=db{number}.test"),
        )?;
    }
    nodes.wait_for_members(&[1, 2, 3])?;
    nodes.wait(1, "cluster add db3.test", 0, "")?;
    nodes.expect(
        1,
        "cluster remove --force db4.test",
        1,
        "db4.test is not a member",
    )?;

    nodes.node_mut(3).kill9();
    nodes.node_mut(3).lose_disk()?;
    restart(
        &mut nodes,
        3,
        "NODE_IPS=db1.test,db2.test,db4.test LEADER_IP=db1.test LOCAL_IP=db4.test",
    )?;
    nodes.wait_for_servers_at(1, 4)?;
    nodes.expect(1, "cluster remove --force @3", 1, "give the name")?;
    nodes.wait(1, "cluster remove DB3.test.", 0, "is not a member any more")?;
    nodes.wait_for_members(&[1, 2, 3])
}
