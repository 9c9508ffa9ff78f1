//! Relays and standbys that connect to their source by TLS.

use anyhow::{Result, ensure};
use test_harness::keys::Keys;
use test_harness::programs::Program;
use test_harness::server::Server;

use super::{
    Pki, insert, keys_in, list, listening, new_database, start, wait_for_certificate,
    wait_for_line, wait_for_numbers, write,
};

fn follow(source: Program, follower: Program) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let pki = Pki::new(folder.path(), &["source", "follower"])?;
    let keys = pki.keys("follower");
    let (port, listen) = listening()?;
    let source = start(source, &new_database("D"), &pki.keys("source"), &[listen])?;
    write(&source, 1)?;
    let relay = format!("relay:D:ssl:127.0.0.1:{port}");
    let relay = start(follower, &new_database("Own"), &keys, &[relay])?;
    wait_for_numbers(&relay, &[1])?;
    write(&relay, 2)?;
    wait_for_numbers(&source, &[1, 2])?;
    let from = format!("--sync-from=ssl:127.0.0.1:{port}");
    let standby = start(follower, &new_database("D"), &keys, &[from])?;
    wait_for_numbers(&standby, &[1, 2])?;
    let rejected = insert(&standby, 3)?;
    ensure!(rejected[0]["error"] == "not allowed", "{rejected}");
    write(&source, 3)?;
    for follower in [&relay, &standby] {
        wait_for_numbers(follower, &[1, 2, 3])?;
    }
    Ok(())
}

#[test]
fn ovn_ic_db_follows_ovsdb_server() -> Result<()> {
    follow(Program::OvsdbServer, Program::OvnIcDb)
}

#[test]
fn ovsdb_server_follows_ovn_ic_db() -> Result<()> {
    follow(Program::OvnIcDb, Program::OvsdbServer)
}

#[test]
fn ovn_ic_db_follows_ovn_ic_db() -> Result<()> {
    follow(Program::OvnIcDb, Program::OvnIcDb)
}

/// Starts a relay with keys of another authority, which its source rejects. Then replaces the keys of the relay and of
/// the source while both run. Returns the source and the relay.
fn replace_foreign_keys(program: Program, rejected: &[&str]) -> Result<(Server, Server)> {
    let folder = tempfile::tempdir()?;
    let at = |name: &str| folder.path().join(name);
    let own = Pki::new(&at("own"), &["source", "newer", "relay"])?;
    let foreign = Pki::new(&at("foreign"), &["foreign"])?;
    let (source_keys, relay_keys) = (at("source-tls"), at("relay-tls"));
    own.keys("source").put(&source_keys)?;
    let (port, listen) = listening()?;
    let keys = keys_in(&source_keys);
    let mut source = start(program, &new_database("D"), &keys, &[listen])?;
    write(&source, 1)?;
    // The relay trusts the source, so the source must reject the connection.
    let foreign_keys = Keys {
        authority: own.authority(),
        ..foreign.keys("foreign")
    };
    foreign_keys.put(&relay_keys)?;
    let follow = format!("relay:D:ssl:127.0.0.1:{port}");
    let keys = keys_in(&relay_keys);
    let relay = start(Program::OvnIcDb, &new_database("Own"), &keys, &[follow])?;
    wait_for_line(&source, rejected)?;
    own.keys("relay").put(&relay_keys)?;
    wait_for_line(&relay, &["TLS: certificates reloaded", "CN=relay"])?;
    wait_for_numbers(&relay, &[1])?;
    // The existing session continues, and new connections use the new keys.
    own.keys("newer").put(&source_keys)?;
    wait_for_certificate(port, "newer")?;
    write(&relay, 2)?;
    wait_for_numbers(&source, &[1, 2])?;
    source.restart()?;
    write(&source, 3)?;
    wait_for_numbers(&relay, &[1, 2, 3])?;
    let client = list(port, &own.keys("relay"))?;
    ensure!(client.contains("D\n_Server"), "{client}");
    Ok((source, relay))
}

#[test]
fn relay_connects_after_keys_are_replaced() -> Result<()> {
    let rejected = [
        "WARN",
        "ssl:127.0.0.1:",
        "TLS handshake failed",
        "CN=foreign",
        "trusted here",
    ];
    let (source, relay) = replace_foreign_keys(Program::OvnIcDb, &rejected)?;
    wait_for_line(&source, &["TLS: certificates reloaded", "CN=newer"])?;
    wait_for_line(
        &relay,
        &[
            "WARN",
            "connection dropped (it refuses this side's certificate",
        ],
    )
}

#[test]
fn relay_connects_to_ovsdb_server_after_keys_are_replaced() -> Result<()> {
    replace_foreign_keys(
        Program::OvsdbServer,
        &["stream_ssl|WARN", "certificate verify failed"],
    )?;
    Ok(())
}
