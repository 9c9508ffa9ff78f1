//! Tests of client ports whose rows `SSL` and `Connection` ask for TLS only.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::ports::free_port;

use crate::tls::create_pki;
use test_harness::node::{Node, old_database};
use test_harness::programs::tool;

const NODES: [&str; 2] = ["127.21.31.1", "127.21.31.2"];

/// Returns whether a client without TLS can read a table of a database. `db` is `nb` or `sb`.
fn serves_plain(db: &str, host: &str, port: u16) -> bool {
    let database = match db {
        "nb" => "OVN_IC_Northbound",
        _ => "OVN_IC_Southbound",
    };
    let read = || -> Result<bool> {
        let mut client = Client::tcp(SocketAddr::new(host.parse()?, port))?;
        let select = json!({"op": "select", "table": "SSL", "where": []});
        Ok(client.transact(database, &[select])?[0]["rows"].is_array())
    };
    read().unwrap_or(false)
}

/// Runs `ovn-ic-nbctl` over TLS, with the files of a directory.
fn ctl_with_tls(keys: &Path, host: &str, port: u16, line: &str) -> Result<String> {
    let keys = keys.display();
    let options = format!("--db=ssl:{host}:{port} -p {keys}/key -c {keys}/cert -C {keys}/cacert");
    let line = format!("--timeout=30 --no-leader-only {options} {line}");
    tool("ovn-ic-nbctl", line.split(' '))
}

/// Returns a server on the file of an `ovsdb-server` whose northbound rows ask for TLS, and its two ports. The row
/// `SSL` names files in `keys`, relative to the working directory. `PORT` in `connection` is replaced.
fn moved(connection: &str) -> Result<(Node, u16, u16)> {
    let (nb, sb) = (free_port()?, free_port()?);
    let ports = [format!("--nb-port={nb}"), format!("--sb-port={sb}")];
    let program = Node::new()?.arguments(&["run", &ports[0], &ports[1]]);
    let connection = connection.replace("PORT", &nb.to_string());
    let rows = format!(
        r#"{{"op":"insert","table":"SSL","uuid-name":"s",
             "row":{{"private_key":"keys/key","certificate":"keys/cert","ca_cert":"keys/cacert"}}}},
           {{"op":"insert","table":"Connection","uuid-name":"c","row":{connection}}},
           {{"op":"insert","table":"IC_NB_Global",
             "row":{{"ssl":["named-uuid","s"],"connections":["named-uuid","c"]}}}}"#
    );
    old_database(&program.database("nb")?, "nb", &rows)?;
    Ok((program, nb, sb))
}

#[test]
fn port_is_served_as_its_rows_ask() -> Result<()> {
    let (mut program, nb, sb) = moved(r#"{"target":"pssl:PORT:127.0.0.1"}"#)?;
    let keys = program.path("keys");
    create_pki(&keys)?;
    program.start()?;
    program.wait_for_output("OVN_IC_DB_PLAINTEXT=allow admits them")?;
    ctl_with_tls(&keys, "127.0.0.1", nb, "ts-add kept")?;
    ensure!(ctl_with_tls(&keys, "127.0.0.2", nb, "ts-list").is_err());
    ensure!(!serves_plain("nb", "127.0.0.1", nb) && !serves_plain("nb", "127.0.0.2", nb));
    let remotes = program.control("nb", &["ovsdb-server/list-remotes"])?;
    ensure!(remotes.contains("pssl:") && !remotes.contains("ptcp:"));

    // The other database has no rows.
    ensure!(serves_plain("sb", "127.0.0.1", sb));
    ensure!(ctl_with_tls(&keys, "127.0.0.1", sb, "ts-list").is_err());
    program.wait_for_output("a TLS hello, but this port is served without TLS")?;

    let (tls, plain) = (format!("pssl:{nb}"), format!("ptcp:{nb}:127.0.0.2"));
    program.ctl("nb", &["set-connection", &tls, &plain])?;
    program.wait("the new row", |_| {
        Ok(serves_plain("nb", "127.0.0.2", nb).then_some(()))
    })?;
    ensure!(!serves_plain("nb", "127.0.0.1", nb));
    program.stop()?;

    let mut program = program.set("OVN_IC_DB_PLAINTEXT", "allow");
    program.start()?;
    ensure!(serves_plain("nb", "127.0.0.1", nb));
    ensure!(ctl_with_tls(&keys, "127.0.0.1", nb, "ts-list")?.contains("kept"));
    program.stop()
}

#[test]
fn unreadable_keys_fail_the_start_and_change_nothing() -> Result<()> {
    let (mut program, nb, _) = moved(r#"{"target":"pssl:PORT:[::]"}"#)?;
    let before = fs::read(program.database("nb")?)?;
    let (status, said) = program.run_to_end()?;
    ensure!(status == 1, "{said}");
    for words in ["keys/", "cannot be read", "OVN_IC_DB_PLAINTEXT=allow"] {
        ensure!(said.contains(words), "{said}");
    }
    ensure!(fs::read(program.database("nb")?)? == before && !program.database("sb")?.exists());

    for (name, value) in [("OVN_IC_DB_PLAINTEXT", "allow"), ("ENABLE_SSL", "false")] {
        program = program.unset("OVN_IC_DB_PLAINTEXT").set(name, value);
        program.start()?;
        ensure!(serves_plain("nb", "127.0.0.1", nb), "{name}");
        program.stop()?;
    }
    ensure!(program.said().contains("ask for TLS only, but port"));
    Ok(())
}

#[test]
fn members_serve_no_plain_client_and_reach_each_other() -> Result<()> {
    let (nb, sb) = (free_port()?, free_port()?);
    let variables = [
        ("OVN_IC_DB_NB_PORT", nb.to_string()),
        ("OVN_IC_DB_SB_PORT", sb.to_string()),
        ("OVN_IC_DB_NB_RAFT_PORT", free_port()?.to_string()),
        ("OVN_IC_DB_SB_RAFT_PORT", free_port()?.to_string()),
        ("ENABLE_BIND_LOCAL_IP", "true".to_owned()),
        ("NODE_IPS", NODES.join(",")),
    ];
    let node = |address| -> Result<Node> {
        let program = Node::new()?.arguments(&["run"]).set("LOCAL_IP", address);
        let variables = variables.iter();
        Ok(variables.fold(program, |program, (name, value)| program.set(name, value)))
    };
    let mut first = node(NODES[0])?.set("NODE_IPS", NODES[0]);
    first.start()?;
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

    let mut nodes = [first.set("NODE_IPS", &NODES.join(",")), node(NODES[1])?];
    let command = |program: &Node, own: &str, line: &str| -> Result<String> {
        let output = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"))
            .args(line.split(' '))
            .env_clear()
            .envs(variables.iter().cloned())
            .env("LOCAL_IP", own)
            .env("OVN_RUNDIR", program.path("run"))
            .output()?;
        Ok(String::from_utf8(output.stdout)?)
    };
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let was_served = scope.spawn(|| {
            let mut hosts = NODES.iter().cycle();
            let mut attempts = hosts
                .by_ref()
                .take_while(|_| !is_done.load(Ordering::Relaxed));
            attempts.any(|host| serves_plain("nb", host, nb))
        });
        let started = nodes.iter_mut().zip(NODES).try_for_each(|(node, own)| {
            node.launch()?;
            node.wait("its health", |node| {
                Ok(command(node, own, "health")?
                    .starts_with("healthy")
                    .then_some(()))
            })
        });
        is_done.store(true, Ordering::Relaxed);
        ensure!(matches!(was_served.join(), Ok(false)));
        started
    })?;
    let [first, second] = &mut nodes;
    ctl_with_tls(&first.path("nb"), NODES[1], nb, "ts-add kept")?;
    // A member's program is only known from its report.
    first.wait("the report of the second node", |first| {
        let shown = command(first, NODES[0], "status --format json")?;
        let view: serde_json::Value = serde_json::from_str(&shown)?;
        let mut members = view[2]["view"]["members"].as_array().into_iter().flatten();
        let has_report = |it: &serde_json::Value| it["program"].to_string().contains("ovn-ic-db");
        Ok(members
            .any(|it| it["host"] == NODES[1] && has_report(it))
            .then_some(()))
    })?;

    // A command finds the keys for the other node, also when its own server has exited.
    second.wait("the list of keys", |second| {
        Ok(second.path("run/ovn_ic_sb_db.tls").exists().then_some(()))
    })?;
    second.stop()?;
    let shown = command(second, NODES[1], "status")?;
    ensure!(shown.contains(NODES[0]), "{shown}");
    Ok(())
}
