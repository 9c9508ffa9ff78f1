//! Members of a cluster with `ssl:` addresses.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Result;
use serde_json::json;
use test_harness::keys::Keys;
use test_harness::ports::free_port;
use test_harness::programs::{Program, require};
use test_harness::server::{Members, Server, create_database};
use test_harness::wait::eventually;

use super::{Pki, keys_in, options, wait_for_certificate, wait_for_line, wait_for_numbers};
use crate::ovn::server_command::schema;

fn address(port: u16) -> String {
    format!("ssl:127.0.0.1:{port}")
}

/// Writes a number, also if an election interrupts the first attempt. A `select` returns equal rows only once.
fn write(server: &Server, n: i64) -> Result<()> {
    eventually(|| super::write(server, n))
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
    let ports = [free_port()?, free_port()?, free_port()?];
    let programs = [Program::OvnIcDb, Program::OvsdbServer, Program::OvnIcDb];
    let mut servers = Members::new(&schema("D"))?;
    for (number, (program, port)) in programs.into_iter().zip(ports).enumerate() {
        let path = at(&format!("{number}-tls"));
        own.keys(&number.to_string()).put(&path)?;
        let mut keys = keys_in(&path).options();
        if number == 2 {
            // This server takes the authority from the member that it asks to join.
            keys[2] = format!("--bootstrap-ca-cert={}", at("2.pem").display());
        }
        let shown = format!("--peer-ca-cert={}", own.authority().display());
        let first = (number > 0).then(|| address(ports[0]));
        servers.add_through(
            program,
            &address(port),
            first.as_slice(),
            &options(&keys, &[shown]),
        )?;
    }
    wait_for_tls_members(&servers)?;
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
    let port = ports[0];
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
        servers.wait_for_member(restarted, 3)?;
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
    let mut servers = Members::new(&schema("D"))?;
    let schema = r#"{"name":"Keys","version":"1.0.0","tables":{"SSL":{"isRoot":true,"columns":{
        "private_key":{"type":"string"},"certificate":{"type":"string"},"ca_cert":{"type":"string"}}}}}"#;
    let (schema_file, keys_file) = (folder.path().join("schema"), folder.path().join("keys.db"));
    std::fs::write(&schema_file, schema)?;
    create_database(&keys_file, &schema_file)?;
    let named = ["private-key", "certificate", "ca-cert"]
        .map(|option| format!("--{option}=db:Keys,SSL,{}", option.replace('-', "_")));
    let keys_file = keys_file.display().to_string();
    let port = free_port()?;
    servers.add(
        Program::OvnIcDb,
        &address(port),
        &options(&named, &[keys_file]),
    )?;
    // The server leads its cluster of one, and rejects connections without keys of its own.
    write(&servers[0], 1)?;
    let with_keys = options(&pki.keys("1").options(), &[]);
    servers.add(Program::OvsdbServer, &address(free_port()?), &with_keys)?;
    let (first, second) = (&servers[0], &servers[1]);
    let rejected = [
        "ssl:127.0.0.1:",
        "TLS handshake failed (no TLS keys configured)",
    ];
    wait_for_line(first, &rejected)?;
    let row = |name: &str| {
        let keys = pki.keys(name);
        let text = |path: &Path| path.display().to_string();
        json!({"private_key": text(&keys.key), "certificate": text(&keys.certificate),
            "ca_cert": text(&keys.authority)})
    };
    let insert = json!({"op": "insert", "table": "SSL", "row": row("0")});
    first.client()?.transact("Keys", &[insert])?;
    wait_for_tls_members(&servers)?;
    write(second, 2)?;
    wait_for_numbers(first, &[1, 2])?;
    let update = json!({"op": "update", "table": "SSL", "where": [], "row": row("newer")});
    first.client()?.transact("Keys", &[update])?;
    wait_for_certificate(port, "newer")?;
    write(first, 3)?;
    wait_for_numbers(second, &[1, 2, 3])
}

/// Waits until all members have joined, and checks that they know each other by `ssl:` addresses.
fn wait_for_tls_members(members: &Members) -> Result<()> {
    members.wait_until_whole()?;
    for index in 0..members.len() {
        let servers = members.status(index)?.servers;
        anyhow::ensure!(
            servers
                .iter()
                .all(|(_, address)| address.starts_with("ssl:")),
            "{servers:?}"
        );
    }
    Ok(())
}
