//! Tests of remotes and TLS files that are configured in the database, by `set-connection` and `set-ssl`.

use anyhow::{Context, Result};
use serde_json::json;
use test_harness::client::Client;
use test_harness::keys::Authority;
use test_harness::node::Node;
use test_harness::ports::free_port;
use test_harness::programs::tool;

#[test]
fn configured_connections_are_served() -> Result<()> {
    let mut program = Node::started()?;
    let (port, secure) = (free_port()?, free_port()?);
    program.ctl("nb", &["init"])?;
    let (plain, tls) = (
        format!("ptcp:{port}:127.0.0.1"),
        format!("pssl:{secure}:127.0.0.1"),
    );
    program.ctl(
        "nb",
        &["--inactivity-probe=300000", "set-connection", &plain],
    )?;
    let local = |port: u16| std::net::SocketAddr::from(([127, 0, 0, 1], port));
    let mut client = program.wait("the port that was set", |_| {
        Ok(Client::tcp(local(port)).ok())
    })?;
    client.call("list_dbs", json!([]))?;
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
        let listed = tool("ovsdb-client", [key, certificate, ca, "list-dbs", &remote]);
        Ok(listed.ok())
    })?;

    program.ctl("nb", &["del-connection"])?;
    program.wait("the port's end", |_| {
        Ok(Client::tcp(local(port)).is_err().then_some(()))
    })?;
    // The sessions end after the port.
    program.wait("the session's end", |_| {
        Ok(client.call("list_dbs", json!([])).err())
    })?;
    program.stop().context("its end")?;
    Ok(())
}
