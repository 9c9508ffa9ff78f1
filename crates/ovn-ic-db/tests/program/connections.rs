//! Tests of remotes and TLS files that are configured in the database, by `set-connection` and `set-ssl`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::keys::Authority;
use test_harness::ports::free_port;

use test_harness::node::Node;
use test_harness::programs::tool;

#[test]
fn configured_connections_are_served() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let (port, secure) = (free_port()?, free_port()?);
    program.ctl("nb", &["init"])?;
    let (plain, tls) = (
        format!("ptcp:{port}:127.0.0.1"),
        format!("pssl:{secure}:127.0.0.1"),
    );
    program.ctl(
        "nb",
        &["--inactivity-probe=30000", "set-connection", &plain],
    )?;
    let local = |port: u16| std::net::SocketAddr::from(([127, 0, 0, 1], port));
    let mut client = program.wait("the port that was set", |_| {
        Ok(Client::tcp(local(port)).ok())
    })?;
    client.call("list_dbs", serde_json::json!([]))?;
    program.wait("its status", |program| {
        let rows = program.ctl(
            "nb",
            &["--columns=is_connected,status", "list", "Connection"],
        )?;
        let is_listening =
            rows.contains("true") && rows.contains(&format!("bound_port=\"{port}\""));
        Ok(is_listening.then_some(()))
    })?;

    let authority = Authority::new(&program.path("pki"))?;
    let (own, others) = (authority.issue("server")?, authority.issue("client")?);
    let file = |path: &std::path::Path| path.display().to_string();
    program.ctl("nb", &["set-connection", &plain, &tls])?;
    let (key, certificate, ca) = (file(&own.key), file(&own.certificate), file(&own.authority));
    program.ctl("nb", &["set-ssl", &key, &certificate, &ca])?;
    program.wait("an answer by TLS", |_| {
        let keys = [
            format!("--private-key={}", file(&others.key)),
            format!("--certificate={}", file(&others.certificate)),
            format!("--ca-cert={}", file(&others.authority)),
        ];
        let remote = format!("ssl:127.0.0.1:{secure}");
        let [key, certificate, ca] = &keys;
        let listed = tool(
            "ovsdb-client",
            ["--timeout=5", key, certificate, ca, "list-dbs", &remote],
        );
        Ok(listed.ok())
    })?;

    program.ctl("nb", &["del-connection"])?;
    program.wait("the port's end", |_| {
        Ok(Client::tcp(local(port)).is_err().then_some(()))
    })?;
    client.deadline = Duration::from_secs(10);
    let ended = client.call("list_dbs", serde_json::json!([]));
    ensure!(ended.is_err(), "its session goes on");
    program.stop().context("its end")?;
    Ok(())
}

/// Returns the rows of `Connection` as `ovn-ic-nbctl` prints them.
fn connection_rows(program: &Node) -> Result<String> {
    let columns = "--columns=target,is_connected,status";
    program.ctl("nb", &[columns, "list", "Connection"])
}

/// A configured remote with the default port only sets options of that port.
#[test]
fn options_for_the_default_port_are_applied() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    program.ctl("nb", &["init"])?;
    let port = program.port("nb")?;
    let connect = || Client::tcp(std::net::SocketAddr::from(([127, 0, 0, 1], port)));
    for target in [
        format!("ptcp:{port}"),
        format!("ptcp:{port}:[::]"),
        format!("ptcp:{port}:0.0.0.0"),
        format!("ptcp:{port}:127.0.0.1"),
    ] {
        let mut client = connect()?;
        client.call("list_dbs", json!([]))?;
        let set = ["--inactivity-probe=1000", "set-connection", &target];
        program.ctl("nb", &set)?;
        // The client is probed after one second instead of one minute.
        client.answer_echo = false;
        client.deadline = Duration::from_secs(30);
        let probe = client.receive()?;
        ensure!(probe["method"] == "echo", "{probe}");
        client.answer_echo = true;
        client.call("echo", json!([]))?;
        program.wait("its status", |program| {
            // The requests prevent that the client is disconnected as inactive.
            client.call("echo", json!([]))?;
            let rows = connection_rows(program)?;
            let is_listening =
                rows.contains("true") && rows.contains(&format!("bound_port=\"{port}\""));
            Ok(is_listening.then_some(()))
        })?;
        program.ctl("nb", &["del-connection"])?;
    }
    let said = program.said();
    ensure!(!said.contains("listen failed"), "{said}");
    // The port cannot use TLS, as no TLS files are configured.
    program.ctl("nb", &["set-connection", &format!("pssl:{port}")])?;
    program.wait("the reason", |program| {
        Ok(program.said().contains("served without TLS").then_some(()))
    })?;
    connect()?.call("list_dbs", json!([]))?;
    let rows = connection_rows(&program)?;
    ensure!(rows.contains("false"), "{rows}");
    program.stop()
}
