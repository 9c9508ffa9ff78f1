//! Connections between the members of a cluster, and connections of non-members.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::cluster::{Cluster, Kind, Options, run};
use test_harness::keys::Authority;
use test_harness::process::{self, Process};
use test_harness::programs::require;
use test_harness::wait::{DEADLINE, wait_for};
use test_harness::world::interconnect::Side;

fn check_tls_addresses(cluster: &Cluster) -> Result<()> {
    for node in 0..cluster.size() {
        for side in Side::BOTH {
            let status = cluster.status(node, side)?;
            let tls = status.servers.iter().all(|(_, at)| at.starts_with("ssl:"));
            ensure!(tls && status.servers.len() == cluster.size(), "{status:?}");
        }
    }
    Ok(())
}

/// Writes a row at every node, and waits until every node has it.
fn check_replication(cluster: &Cluster, round: &str) -> Result<()> {
    for node in 0..cluster.size() {
        let name = format!("{round}{node}");
        let mut client = cluster.client(node, Side::Northbound)?;
        let insert = json!(["OVN_IC_Northbound", {
            "op": "insert", "table": "Transit_Switch", "row": {"name": name}
        }]);
        let answer = client.call("transact", insert)?;
        ensure!(answer[0]["uuid"].is_array(), "{answer}");
        for other in 0..cluster.size() {
            wait_for("the row", || {
                let mut client = cluster.client(other, Side::Northbound)?;
                let select = json!(["OVN_IC_Northbound", {
                    "op": "select", "table": "Transit_Switch", "where": [["name", "==", name]]
                }]);
                let answer = client.call("transact", select)?;
                let rows = answer[0]["rows"].as_array().map_or(0, Vec::len);
                Ok((rows == 1).then_some(()))
            })?;
        }
    }
    Ok(())
}

#[test]
fn members_use_tls_and_reject_non_members() -> Result<()> {
    let options = Options {
        tls: true,
        ..Options::steady()
    };
    run(&options, |cluster| {
        check_tls_addresses(cluster)?;
        check_replication(cluster, "a")?;
        let address = (
            cluster.network().address(1),
            cluster.raft_port(Side::Northbound),
        );
        // One connection has no TLS, and the other one has a certificate of another authority.
        let mut plain = TcpStream::connect(address)?;
        plain.write_all(br#"{"method":"hello_request","params":[{}],"id":null}"#)?;
        plain.set_read_timeout(Some(DEADLINE))?;
        let mut rest = Vec::new();
        let _ = plain.read_to_end(&mut rest);
        let folder = cluster.keys().context("keys")?.join("other");
        let foreign = Authority::new(&folder)?.issue("foreign")?;
        let mut command = process::command(&[], require("openssl", "openssl")?);
        command
            .args(["s_client", "-quiet", "-connect"])
            .arg(format!("{}:{}", address.0, address.1))
            .arg("-key")
            .arg(&foreign.key)
            .arg("-cert")
            .arg(&foreign.certificate)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let openssl = Process::spawn(command)?;
        wait_for("the refusals", || {
            let log = cluster.logs(1);
            let both = log.contains("it does not speak TLS") && log.contains("CN=foreign");
            Ok(both.then_some(()))
        })?;
        drop(openssl);
        cluster.node_mut(1).kill9();
        cluster.start(1)?;
        cluster.wait_until_whole()?;
        check_replication(cluster, "b")
    })
}

#[test]
fn mixed_cluster_uses_tls() -> Result<()> {
    let options = Options {
        kinds: vec![Kind::OvsdbServer, Kind::OvnIcDb, Kind::OvnIcDb],
        tls: true,
        ..Options::steady()
    };
    run(&options, |cluster| {
        check_tls_addresses(cluster)?;
        check_replication(cluster, "a")?;
        // Each program continues with the file of the other one.
        cluster.node_mut(0).stop()?;
        cluster.start_as(0, Kind::OvnIcDb)?;
        cluster.node_mut(1).stop()?;
        cluster.start_as(1, Kind::OvsdbServer)?;
        cluster.wait_until_whole()?;
        check_tls_addresses(cluster)?;
        check_replication(cluster, "b")
    })
}

/// Two nodes that do not trust each other do not create two clusters. With the right keys they form one, without a
/// restart.
#[test]
fn untrusted_nodes_do_not_create_clusters() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let one = Authority::new(&folder.path().join("one"))?;
    let other = Authority::new(&folder.path().join("other"))?;
    let mut cluster = Cluster::new(&Options {
        kinds: vec![Kind::OvnIcDb; 2],
        ..Options::steady()
    })?;
    one.issue("first")?.put(cluster.node(0).folder())?;
    other.issue("second")?.put(cluster.node(1).folder())?;
    let tls = "ENABLE_SSL=true OVN_IC_DB_PRIVATE_KEY=key OVN_IC_DB_CERTIFICATE=cert OVN_IC_DB_CA_CERT=cacert";
    // The second node must listen when the first one asks it for its data.
    for number in [1, 0] {
        cluster.launch_with(number, &format!("{tls} NODE_IPS=@0,@1 LOCAL_IP=@{number}"))?;
        cluster.node_mut(number).wait_for_databases()?;
    }
    // The first node would create the cluster, but it does not know the data of the second one.
    let waiting = cluster.addressed("cluster: joining the cluster of @1: waiting for a reply");
    cluster.node_mut(0).wait_for_output(&waiting)?;
    cluster.node_mut(1).wait_for_output("trusted here")?;
    for node in [0, 1].map(|number| cluster.node(number)) {
        let said = node.said();
        ensure!(!said.contains("creating a new cluster"), "{said}");
        ensure!(!node.file(Side::Northbound).exists());
    }
    one.issue("second")?.put(cluster.node(1).folder())?;
    cluster.wait_until_whole()
}
