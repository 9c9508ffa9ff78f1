//! Tests that `backup` and `restore` save round trips, and still read the southbound database after the northbound one.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::thread::scope;

use anyhow::{Context, Result, anyhow, ensure};
use ic_protocol::methods::ACCESS;
use serde_json::json;
use test_harness::node::Node;
use test_harness::relay::{Afterwards, Moment, Relay};
use test_harness::wait::{DEADLINE, wait_for};

fn address(node: &Node, database: &str) -> Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, node.port(database)?).into())
}

/// Reads until `text` has arrived, and returns all that was read.
fn read_until(mut stream: &TcpStream, text: &str) -> Result<Vec<u8>> {
    let (mut received, mut buffer) = (Vec::new(), [0; 4096]);
    while !String::from_utf8_lossy(&received).contains(text) {
        let count = stream.read(&mut buffer).with_context(|| text.to_owned())?;
        ensure!(count > 0, "closed before {text}");
        received.extend_from_slice(&buffer[..count]);
    }
    Ok(received)
}

/// Relays one connection. After the first request, it lets nothing pass until the client has sent its last request for
/// the database, and `meanwhile` has run.
fn hold_back_read(
    listener: &TcpListener,
    server: SocketAddr,
    meanwhile: impl FnOnce() -> Result<()>,
) -> Result<()> {
    listener.set_nonblocking(true)?;
    let (near, _) = wait_for("the command", || Ok(listener.accept().ok()))?;
    near.set_read_timeout(Some(DEADLINE))?;
    let far = TcpStream::connect(server)?;
    let (mut from, mut to) = (far.try_clone()?, near.try_clone()?);
    std::thread::spawn(move || io::copy(&mut from, &mut to));
    (&far).write_all(&read_until(&near, "_Server")?)?;
    let requests = read_until(&near, ACCESS)?;
    meanwhile()?;
    (&far).write_all(&requests)?;
    io::copy(&mut &near, &mut &far)?;
    Ok(())
}

#[test]
fn southbound_rows_are_newer_than_the_northbound_read() -> Result<()> {
    let node = Node::started()?;
    let (cli, copy) = (node.cli(), node.path("copy"));
    let commands = [
        format!("backup {}", copy.display()),
        format!("restore --dry-run {}", copy.display()),
    ];
    let mut said = String::new();
    for (command, zone) in commands.iter().zip(["saved-zone", "later-zone"]) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let (nb, sb) = (listener.local_addr()?, address(&node, "sb")?);
        let line = format!("{command} --timeout=120 --nb tcp:{nb} --sb tcp:{sb}");
        said = scope(|scope| {
            let command = scope.spawn(|| cli.expect(&line, 0, ""));
            hold_back_read(&listener, address(&node, "nb")?, || {
                let insert =
                    json!({"op": "insert", "table": "Availability_Zone", "row": {"name": zone}});
                node.client("sb")?
                    .transact("OVN_IC_Southbound", &[insert])?;
                Ok(())
            })?;
            command.join().map_err(|_| anyhow!("a panic"))?
        })?;
    }
    let saved = std::fs::read_to_string(copy.join("ovn_ic_sb_db.db"))?;
    ensure!(saved.contains("saved-zone"), "{saved}");
    ensure!(said.contains("Availability_Zone"), "{said}");
    Ok(())
}

#[test]
fn early_connection_that_is_closed_is_replaced() -> Result<()> {
    let node = Node::started()?;
    let (nb, sb) = (address(&node, "nb")?, address(&node, "sb")?);
    for command in ["backup", "restore --dry-run"] {
        let relay = Relay::start(sb, ACCESS, Moment::InRequest, Afterwards::Relayed)?;
        let (copy, sb) = (node.path("copy"), relay.remote());
        let line = format!("{command} {} --nb tcp:{nb} --sb {sb}", copy.display());
        node.cli().expect(&line, 0, "OVN_IC_Southbound")?;
        relay.wait_until_cut()?;
    }
    Ok(())
}
