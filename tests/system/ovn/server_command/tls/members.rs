//! Members of a cluster with `ssl:` addresses.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::keys::Keys;
use test_harness::ports::free_port;
use test_harness::programs::{Program, require};
use test_harness::server::{Server, Source};
use test_harness::wait::wait_for;

use super::{
    Pki, keys_in, start, start_with, wait_for_certificate, wait_for_line, wait_for_numbers, write,
};

/// Creates the files of a cluster with `count` members. The first member has created the cluster. Returns each file
/// with the member's port.
fn files(folder: &Path, count: usize) -> Result<Vec<(Source, u16)>> {
    let schema = folder.join("D.ovsschema");
    std::fs::write(&schema, crate::ovn::server_command::schema("D"))?;
    let ports: Vec<u16> = (0..count).map(|_| free_port()).collect::<Result<_>>()?;
    let address = |port: u16| format!("ssl:127.0.0.1:{port}");
    let mut files = Vec::new();
    for (number, port) in ports.iter().enumerate() {
        let file = folder.join(format!("{number}.db"));
        let mut tool = Command::new(require("ovsdb-tool", "openvswitch-common")?);
        match number {
            0 => tool.arg("create-cluster").args([&file, &schema]),
            _ => tool.arg("join-cluster").arg(&file).arg("D"),
        };
        tool.arg(address(*port));
        if number > 0 {
            tool.arg(address(ports[0]));
        }
        let output = tool.output()?;
        ensure!(output.status.success(), "{output:?}");
        files.push((Source::File(file), *port));
    }
    Ok(files)
}

/// Waits until a server is a member of a cluster that has `count` members and a leader.
fn wait_for_members(server: &Server, count: usize) -> Result<()> {
    let whole = wait_for("a whole cluster", || {
        let Ok(status) = server.control("cluster/status", &["D"]) else {
            return Ok(None);
        };
        let servers = status.lines().filter(|line| line.contains(" at ssl:"));
        let is = status.contains("Status: cluster member")
            && !status.contains("Leader: unknown")
            && servers.count() == count;
        Ok(is.then_some(()))
    });
    whole.with_context(|| server.said())
}

/// Connects to a member's port with these keys, or without a certificate.
fn connect_with(port: u16, keys: Option<&Keys>) -> Result<()> {
    let mut command = Command::new(require("openssl", "openssl")?);
    command.args(["s_client", "-connect", &format!("127.0.0.1:{port}")]);
    if let Some(keys) = keys {
        command.arg("-key").arg(&keys.key);
        command.arg("-cert").arg(&keys.certificate);
    }
    command.stdin(Stdio::null()).output()?;
    Ok(())
}

#[test]
fn mixed_cluster_replaces_tls_keys() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let at = |name: &str| folder.path().join(name);
    let own = Pki::new(&at("own"), &["0", "1", "2", "newer"])?;
    let foreign = Pki::new(&at("foreign"), &["foreign"])?;
    let files = files(folder.path(), 3)?;
    let programs = [Program::OvnIcDb, Program::OvsdbServer, Program::OvnIcDb];
    let mut servers = Vec::new();
    for (number, (program, (file, _))) in programs.into_iter().zip(&files).enumerate() {
        let path = at(&format!("{number}-tls"));
        own.keys(&number.to_string()).put(&path)?;
        let mut keys = keys_in(&path).options();
        if number == 2 {
            // This server takes the authority from the member that it asks to join.
            keys[2] = format!("--bootstrap-ca-cert={}", at("2.pem").display());
        }
        let shown = format!("--peer-ca-cert={}", own.authority().display());
        servers.push(start_with(program, file, &keys, &[shown])?);
    }
    for server in &servers {
        wait_for_members(server, 3)?;
    }
    wait_for_line(
        &servers[2],
        &["successfully bootstrapped CA cert to", "2.pem"],
    )?;
    let all = |servers: &[Server], numbers: &[i64]| -> Result<()> {
        for server in servers {
            wait_for_numbers(server, numbers)?;
        }
        Ok(())
    };
    for (number, server) in servers.iter().enumerate() {
        write(server, number as i64)?;
    }
    all(&servers, &[0, 1, 2])?;
    // The first member rejects a foreign certificate, and a connection without one.
    let port = files[0].1;
    connect_with(port, Some(&foreign.keys("foreign")))?;
    connect_with(port, None)?;
    let rejected = [
        "ssl:127.0.0.1:",
        "TLS handshake failed",
        "CN=foreign",
        "trusted here",
    ];
    wait_for_line(&servers[0], &rejected)?;
    wait_for_line(&servers[0], &["ssl:127.0.0.1:", "shows no certificate"])?;
    // New connections use the new keys.
    own.keys("newer").put(&at("0-tls"))?;
    wait_for_line(&servers[0], &["TLS: certificates reloaded", "CN=newer"])?;
    wait_for_certificate(port, "newer")?;
    write(&servers[0], 3)?;
    for restarted in [1, 2] {
        servers[restarted].restart()?;
        wait_for_members(&servers[restarted], 3)?;
    }
    write(&servers[0], 4)?;
    write(&servers[1], 5)?;
    all(&servers, &[0, 1, 2, 3, 4, 5])
}

/// Another database of the same server configures the keys. They are added while the server is already a member.
#[test]
fn member_uses_keys_from_database() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let pki = Pki::new(&folder.path().join("pki"), &["0", "1", "newer"])?;
    let files = files(folder.path(), 2)?;
    let schema = r#"{"name":"Keys","version":"1.0.0","tables":{"SSL":{"isRoot":true,"columns":{
        "private_key":{"type":"string"},"certificate":{"type":"string"},"ca_cert":{"type":"string"}}}}}"#;
    let (schema_file, keys_file) = (folder.path().join("schema"), folder.path().join("keys.db"));
    std::fs::write(&schema_file, schema)?;
    test_harness::server::create_database(&keys_file, &schema_file)?;
    let named = ["private-key", "certificate", "ca-cert"]
        .map(|option| format!("--{option}=db:Keys,SSL,{}", option.replace('-', "_")));
    let keys_file = keys_file.display().to_string();
    let first = start_with(Program::OvnIcDb, &files[0].0, &named, &[keys_file])?;
    let port = files[0].1;
    // The server leads its cluster of one, and rejects connections without keys of its own.
    write(&first, 1)?;
    let second = start(Program::OvsdbServer, &files[1].0, &pki.keys("1"), &[])?;
    let rejected = [
        "ssl:127.0.0.1:",
        "TLS handshake failed (no TLS keys configured)",
    ];
    wait_for_line(&first, &rejected)?;
    let row = |name: &str| {
        let keys = pki.keys(name);
        let text = |path: &Path| path.display().to_string();
        json!({"private_key": text(&keys.key), "certificate": text(&keys.certificate),
            "ca_cert": text(&keys.authority)})
    };
    let insert = json!({"op": "insert", "table": "SSL", "row": row("0")});
    first.client()?.transact("Keys", &[insert])?;
    for server in [&first, &second] {
        wait_for_members(server, 2)?;
    }
    write(&second, 2)?;
    wait_for_numbers(&first, &[1, 2])?;
    let update = json!({"op": "update", "table": "SSL", "where": [], "row": row("newer")});
    first.client()?.transact("Keys", &[update])?;
    wait_for_certificate(port, "newer")?;
    write(&first, 3)?;
    wait_for_numbers(&second, &[1, 2, 3])
}
