//! Connections between the members of a cluster, and connections of non-members.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, Wiring, run};
use test_harness::keys::Authority;
use test_harness::ports::free_port;
use test_harness::programs::{Program, executable, require};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

use crate::ovn::tls::TIMEOUT;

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
        client.deadline = TIMEOUT;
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

fn logs(folder: &Path) -> String {
    let files = fs::read_dir(folder.join("log")).into_iter().flatten();
    let texts = files.flatten().map(|file| fs::read_to_string(file.path()));
    texts.flatten().collect()
}

#[test]
fn members_use_tls_and_reject_non_members() -> Result<()> {
    let options = Options {
        tls: true,
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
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
        plain.set_read_timeout(Some(TIMEOUT))?;
        let mut rest = Vec::new();
        let _ = plain.read_to_end(&mut rest);
        let folder = cluster.keys().context("keys")?.join("other");
        let foreign = Authority::new(&folder)?.issue("foreign")?;
        let mut child = Command::new(require("openssl", "openssl")?)
            .args(["s_client", "-quiet", "-connect"])
            .arg(format!("{}:{}", address.0, address.1))
            .arg("-key")
            .arg(&foreign.key)
            .arg("-cert")
            .arg(&foreign.certificate)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let rejected = wait_for("the refusals", || {
            let log = logs(cluster.node(1).folder());
            let both = log.contains("it does not speak TLS") && log.contains("CN=foreign");
            Ok(both.then_some(()))
        });
        child.kill()?;
        child.wait()?;
        rejected?;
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
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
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

/// A child process that is killed when the test ends.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Two nodes that do not trust each other do not create two clusters. With the right keys they form one, without a
/// restart.
#[test]
fn untrusted_nodes_do_not_create_clusters() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let at = |number: u8, part: &str| folder.path().join(number.to_string()).join(part);
    let one = Authority::new(&folder.path().join("one"))?;
    let other = Authority::new(&folder.path().join("other"))?;
    one.issue("first")?.put(&at(1, "tls"))?;
    other.issue("second")?.put(&at(2, "tls"))?;
    let ports = [free_port()?.to_string(), free_port()?.to_string()];
    let start = |number: u8| -> Result<Process> {
        let output = fs::File::create(at(number, "output"))?;
        let child = Command::new(executable(Program::OvnIcDb)?)
            .args(["run", "--nb-port=0", "--sb-port=0"])
            .args(["--nb-raft-port", &ports[0], "--sb-raft-port", &ports[1]])
            .env("ENABLE_SSL", "true")
            .env("OVN_IC_DB_PRIVATE_KEY", at(number, "tls/key"))
            .env("OVN_IC_DB_CERTIFICATE", at(number, "tls/cert"))
            .env("OVN_IC_DB_CA_CERT", at(number, "tls/cacert"))
            .env("NODE_IPS", "127.0.0.1,127.0.0.2")
            .env("LOCAL_IP", format!("127.0.0.{number}"))
            .env("OVN_DBDIR", at(number, "db"))
            .env("OVN_RUNDIR", at(number, "run"))
            .env("OVN_LOGDIR", at(number, "log"))
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()?;
        Ok(Process(child))
    };
    let _nodes = [start(1)?, start(2)?];
    let log = |number| fs::read_to_string(at(number, "output")).unwrap_or_default();
    let wait = |number: u8, words: &str| {
        let found = wait_for(words, || Ok(log(number).contains(words).then_some(())));
        found.with_context(|| format!("{number}: {}", log(number)))
    };
    // The first node would create the cluster, but it does not know the data of the second one.
    wait(
        1,
        "cluster: joining the cluster of 127.0.0.2: waiting for a reply",
    )?;
    wait(2, "trusted here")?;
    for number in [1, 2] {
        ensure!(
            !log(number).contains("creating a new cluster"),
            "{}",
            log(number)
        );
        ensure!(!at(number, "db/ovn_ic_nb_db.db").exists());
    }
    one.issue("second")?.put(&at(2, "tls"))?;
    let member = |number: u8| {
        wait_for("a member", || {
            let mut client = Client::unix(&at(number, "run/ovn_ic_nb_db.ctl"))?;
            // The command fails while the node changes from waiting to its new file.
            let status = client.call("cluster/status", json!(["OVN_IC_Northbound"]));
            let status = status.unwrap_or_default();
            let status = status.as_str().unwrap_or_default();
            let is =
                status.contains("Status: cluster member") && !status.contains("Leader: unknown");
            Ok(is.then_some(()))
        })
        .with_context(|| log(number))
    };
    member(1)?;
    member(2)
}
