//! Tests of `ovn-ic-db restore` while another client keeps writing, or when its server is lost.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::thread;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::node::Node;
use test_harness::relay::{Afterwards, Moment, Relay};

use crate::empty_server::mark;

/// Forwards a connection to a southbound port, and changes a row ahead of each request.
fn forward_after_writes(mut near: TcpStream, port: u16, socket: &Path) -> Result<()> {
    let mut far = TcpStream::connect(("127.0.0.1", port))?;
    let (mut from, mut to) = (far.try_clone()?, near.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to));
    let mut writer = Client::unix(socket)?;
    let replace = [
        json!({"op": "delete", "table": "Availability_Zone", "where": []}),
        json!({"op": "insert", "table": "Availability_Zone", "row": {"name": "az1"}}),
    ];
    let mut buffer = vec![0; 64 << 10];
    while let length @ 1.. = near.read(&mut buffer)? {
        writer.transact("OVN_IC_Southbound", &replace)?;
        far.write_all(&buffer[..length])?;
    }
    Ok(far.shutdown(Shutdown::Both)?)
}

/// Takes a backup, adds a switch, and runs a restore whose southbound write fails. Returns its output.
fn restore_without_southbound(node: &Node) -> Result<String> {
    node.cli().expect("backup copy", 0, "")?;
    node.add_switch("wrong")?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (proxy, nb) = (listener.local_addr()?, node.port("nb")?);
    let (sb, socket) = (node.port("sb")?, node.socket("sb"));
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let socket = socket.clone();
            thread::spawn(move || forward_after_writes(near, sb, &socket));
        }
    });
    let line = format!("restore --yes --nb tcp:127.0.0.1:{nb} --sb tcp:{proxy} copy");
    node.cli().expect(&line, 1, "ovn-ic-db doctor")
}

#[test]
fn failed_southbound_write_keeps_the_hold() -> Result<()> {
    let node = Node::started()?;
    let said = restore_without_southbound(&node)?;
    let outcome = "OVN_IC_Southbound (no other database was changed): not restored";
    ensure!(said.contains(outcome), "{said}");
    ensure!(
        mark(&node)?.is_some() && node.switches()?.contains("wrong"),
        "{said}"
    );
    Ok(())
}

#[test]
fn northbound_counter_is_corrected_before_the_southbound_write() -> Result<()> {
    let node = Node::started()?;
    node.insert("sb", "IC_SB_Global", &json!({"nb_ic_cfg": 25}))?;
    let said = restore_without_southbound(&node)?;
    ensure!(
        said.contains("only the counter of OVN_IC_Northbound"),
        "{said}"
    );
    assert_eq!(node.list("nb", "IC_NB_Global", "nb_ic_cfg")?, "25");
    ensure!(
        mark(&node)?.is_some() && node.switches()?.contains("wrong"),
        "{said}"
    );
    Ok(())
}

#[test]
fn failure_names_the_restored_database_and_points_to_doctor() -> Result<()> {
    let node = Node::started()?;
    node.cli().wait("zone release", 0, "All zones are served")?;
    let said = restore_without_southbound(&node)?;
    let outcome = "OVN_IC_Southbound (OVN_IC_Northbound was restored): not restored";
    ensure!(said.contains(outcome), "{said}");
    ensure!(!node.switches()?.contains("wrong"), "{said}");
    Ok(())
}

#[test]
fn lost_server_is_reported_with_what_was_restored() -> Result<()> {
    let node = Node::started()?;
    node.cli().wait("zone release", 0, "All zones are served")?;
    node.cli().expect("backup copy", 0, "")?;
    node.add_switch("wrong")?;
    node.insert("sb", "Availability_Zone", &json!({"name": "az1"}))?;
    let (nb, server) = (node.port("nb")?, ([127, 0, 0, 1], node.port("sb")?).into());
    for (request, progress) in [
        (
            r#""table":"Route""#,
            "No database is known to have been restored",
        ),
        (
            "ovn-ic-db restore",
            "Only OVN_IC_Northbound is known to have been restored",
        ),
    ] {
        let relay = Relay::start(server, request, Moment::InRequest, Afterwards::Closed)?;
        let line = format!(
            "restore --timeout=5 --nb tcp:127.0.0.1:{nb} --sb {} copy",
            relay.remote()
        );
        let said = node.cli().expect(&line, 1, progress)?;
        ensure!(said.contains("Run the same command again"), "{said}");
    }
    node.cli().expect("restore copy", 0, "")?;
    ensure!(node.zones()?.is_empty() && !node.switches()?.contains("wrong"));
    Ok(())
}
