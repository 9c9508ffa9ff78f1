//! Tests of client ports whose `SSL` and `Connection` rows require TLS.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use test_harness::client::Client;

use test_harness::cluster::{Cluster, Kind, Options, Wiring};
use test_harness::fixtures::tls_rows::{ctl_with_tls, serves_plain};
use test_harness::keys::create_pki;
use test_harness::wait::eventually;

#[test]
fn members_serve_no_plain_client_and_reach_each_other() -> Result<()> {
    let mut cluster = Cluster::new(&Options {
        election_timer: Some(30_000),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    let hosts = [0, 1].map(|node| cluster.network().address(node));
    let ports = cluster.network().ports();
    let (nb, sb) = (ports.northbound, ports.southbound);
    cluster.launch_with(0, "NODE_IPS=@0 LOCAL_IP=@0")?;
    let first = cluster.node_mut(0);
    // Each database has its own CA. The file's snapshot admits clients without TLS, and only its log does not.
    for (db, port) in [("nb", nb), ("sb", sb)] {
        let keys = first.path(db);
        create_pki(&keys)?;
        let keys = keys.display();
        let line =
            format!("set-ssl {keys}/key {keys}/cert {keys}/cacert -- set-connection pssl:{port}");
        let line: Vec<&str> = line.split(' ').collect();
        let plain = ["set-connection", &format!("ptcp:{port}")];
        first.wait("a leader", |first| Ok(first.ctl(db, &plain).ok()))?;
        first.control(db, &["ovsdb-server/compact"])?;
        first.ctl(db, &line)?;
    }
    first.stop()?;

    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let was_served = scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                if hosts
                    .iter()
                    .any(|host| serves_plain("nb", Client::tcp((*host, nb).into())))
                {
                    return true;
                }
                // The attempts must be frequent to find a short gap, but must leave the CPU to the nodes.
                std::thread::sleep(Duration::from_millis(2));
            }
            false
        });
        let started = (0..2).try_for_each(|node| {
            cluster.launch_with(node, &format!("NODE_IPS=@0,@1 LOCAL_IP=@{node}"))?;
            cluster.wait(node, "health", 0, "healthy").map(drop)
        });
        is_done.store(true, Ordering::Relaxed);
        ensure!(matches!(was_served.join(), Ok(false)));
        started
    })?;
    let hosts = hosts.map(|host| host.to_string());
    let first = cluster.node_mut(0);
    // The tool gives up if its handshake takes more than a second.
    eventually(|| ctl_with_tls(&[], &first.path("nb"), &hosts[1], nb, "ts-add kept"))?;
    // A member's program is only known from its report.
    first.wait("the report of the second node", |first| {
        let (_, view) = first
            .container_cli()
            .output("status --format json", &[])?
            .json()?;
        let mut members = view[2]["view"]["members"].as_array().into_iter().flatten();
        let has_report = |it: &serde_json::Value| it["program"].to_string().contains("ovn-ic-db");
        Ok(members
            .any(|it| it["host"] == hosts[1] && has_report(it))
            .then_some(()))
    })?;

    // A command finds the keys for the other node, also when its own server has exited.
    let second = cluster.node_mut(1);
    second.wait("the list of keys", |second| {
        Ok(second.path("run/ovn_ic_sb_db.tls").exists().then_some(()))
    })?;
    second.stop()?;
    let shown = second.container_cli().output("status", &[])?.stdout;
    // Only the first node can have sent a view. The view names that node until it notices the lost quorum.
    ensure!(
        shown.contains(&hosts[0]) || shown.contains("quorum lost, 1 of 2 members"),
        "{shown}"
    );
    Ok(())
}

#[test]
fn rows_close_the_ports_of_all_running_members() -> Result<()> {
    let mut cluster = Cluster::new(&Options {
        election_timer: Some(30_000),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    for node in 0..2 {
        cluster.launch_with(
            node,
            &format!("NODE_IPS=@0,@1 LOCAL_IP=@{node} ENABLE_SSL=false"),
        )?;
    }
    for node in 0..2 {
        cluster.wait(node, "health", 0, "healthy")?;
    }
    let hosts = [0, 1].map(|node| cluster.network().address(node));
    let ports = cluster.network().ports();
    let first = cluster.node_mut(0);
    let keys = first.path("keys");
    create_pki(&keys)?;
    for (db, port) in [("nb", ports.northbound), ("sb", ports.southbound)] {
        let is_open = |host: &_| serves_plain(db, Client::tcp((*host, port).into()));
        ensure!(hosts.iter().all(is_open));
        let keys = keys.display();
        let line =
            format!("set-ssl {keys}/key {keys}/cert {keys}/cacert -- set-connection pssl:{port}");
        first.ctl(db, &Vec::from_iter(line.split(' ')))?;
        first.wait("the closed ports", |_| {
            Ok((!hosts.iter().any(is_open)).then_some(()))
        })?;
    }
    let second = hosts[1].to_string();
    // The tool gives up if its handshake takes more than a second.
    eventually(|| ctl_with_tls(&[], &keys, &second, ports.northbound, "ts-list"))?;
    Ok(())
}

#[test]
fn member_without_keys_votes_but_serves_no_plain_client() -> Result<()> {
    let mut cluster = Cluster::new(&Options {
        election_timer: Some(30_000),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    let (host, port) = (
        cluster.network().address(1),
        cluster.network().ports().northbound,
    );
    let keys = cluster.node_mut(0).path("keys");
    create_pki(&keys)?;
    let keys = keys.display();
    cluster.launch_with(
        0,
        &format!(
            "NODE_IPS=@0,@1 LOCAL_IP=@0 ENABLE_SSL=true OVN_IC_DB_RAFT_TLS=false OVN_IC_DB_PRIVATE_KEY={keys}/key \
             OVN_IC_DB_CERTIFICATE={keys}/cert OVN_IC_DB_CA_CERT={keys}/cacert"
        ),
    )?;
    cluster.launch_with(1, "NODE_IPS=@0,@1 LOCAL_IP=@1 ENABLE_SSL=false")?;
    for node in 0..2 {
        cluster.wait(node, "health", 0, "healthy")?;
    }
    let is_open = || serves_plain("nb", Client::tcp((host, port).into()));
    ensure!(is_open());
    let rows = [
        "--no-leader-only",
        "set-connection",
        &format!("pssl:{port}"),
    ];
    cluster.node_mut(0).ctl("nb", &rows)?;
    cluster.wait(1, "health", 1, "is closed")?;
    ensure!(!is_open());
    // With two members, each write needs the vote of both.
    cluster
        .node_mut(1)
        .ctl("nb", &["--no-leader-only", "ts-add", "kept"])?;
    Ok(())
}

#[test]
fn member_that_alone_allows_plaintext_is_reported_beside_tls_rows() -> Result<()> {
    let mut cluster = Cluster::new(&Options {
        election_timer: Some(30_000),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    let port = cluster.network().ports().northbound;
    let keys = cluster.node_mut(0).path("keys");
    create_pki(&keys)?;
    cluster.launch_with(0, "NODE_IPS=@0,@1 LOCAL_IP=@0")?;
    cluster.launch_with(1, "NODE_IPS=@0,@1 LOCAL_IP=@1 OVN_IC_DB_PLAINTEXT=allow")?;
    for node in 0..2 {
        cluster.wait(node, "health", 0, "healthy")?;
    }
    let keys = keys.display();
    let line = format!(
        "--no-leader-only set-ssl {keys}/key {keys}/cert {keys}/cacert -- set-connection pssl:{port}"
    );
    let rows = Vec::from_iter(line.split(' '));
    cluster.node_mut(0).ctl("nb", &rows)?;
    let host = cluster.network().address(1);
    let expected = format!("allow on {host}, unset on");
    eventually(|| {
        // The finding waits for the restarts of a rolling change.
        cluster
            .node(0)
            .control("sb", &["ovn-ic-db/skip-time", "1000"])?;
        let (_, said) = cluster.node(0).cli().shell("ovn-ic-db doctor")?;
        let said = Vec::from_iter(said.split_whitespace()).join(" ");
        // The severity stands between the two lines of the finding.
        let has_name = said.contains("OVN_IC_DB_PLAINTEXT beside pssl: rows");
        ensure!(has_name && said.contains(&expected), "{said}");
        Ok(())
    })
}
