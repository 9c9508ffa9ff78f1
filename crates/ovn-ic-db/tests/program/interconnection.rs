//! Tests of the view of the interconnection that clients can ask for.

use std::fs;
use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use socket2::{Domain, Socket, Type};
use test_harness::client::Client;
use test_harness::ovn_ic::MockOvnIc;
use test_harness::packets::libfaketime;

use test_harness::node::Node;
use test_harness::programs::tool;
use test_harness::wait::DEADLINE;

const SOUTHBOUND: &str = "OVN_IC_Southbound";

/// Connects from an address of this machine.
pub fn client_from(address: &str, port: u16) -> Result<Client> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    let own: SocketAddr = format!("{address}:0").parse()?;
    socket.bind(&own.into())?;
    let server: SocketAddr = format!("127.0.0.1:{port}").parse()?;
    socket.connect(&server.into())?;
    let mut client = Client::accepted(socket.into())?;
    client.deadline = DEADLINE;
    Ok(client)
}

/// Connects to both databases as an `ovn-ic` does.
pub fn ovn_ic_from(address: &str, program: &Node) -> Result<MockOvnIc> {
    let client = |database| client_from(address, program.port(database)?);
    MockOvnIc::new(client("nb")?, client("sb")?)
}

/// Registers a zone with a gateway, a port and a route.
pub fn register(ovn_ic: &mut MockOvnIc, number: u8) -> Result<()> {
    let zone = json!(["named-uuid", "zone"]);
    let results = ovn_ic.transact(
        &format!("az{number}"),
        &[
            json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "zone",
                "row": {"name": format!("az{number}")}}),
            json!({"op": "insert", "table": "Encap", "uuid-name": "encap",
                "row": {"type": "geneve", "ip": format!("127.0.0.{number}"), "gateway_name": format!("gw{number}")}}),
            json!({"op": "insert", "table": "Gateway", "row": {"name": format!("gw{number}"),
                "hostname": format!("node{number}"), "availability_zone": zone, "encaps": ["named-uuid", "encap"]}}),
            json!({"op": "insert", "table": "Port_Binding", "row": {"logical_port": format!("ts-az{number}"),
                "transit_switch": "ts", "availability_zone": zone, "gateway": format!("gw{number}"),
                "address": format!("02:00:00:00:00:0{number} 169.254.100.{number}/24"), "tunnel_key": number}}),
            json!({"op": "insert", "table": "Route", "row": {"transit_switch": "ts", "availability_zone": zone,
                "ip_prefix": format!("10.{number}.0.1/16"), "nexthop": format!("169.254.100.{number}"),
                "origin": "connected"}}),
        ],
    )?;
    let is_failed = results.iter().any(|result| !result["error"].is_null());
    ensure!(!is_failed, "{results:?}");
    Ok(())
}

/// Returns a zone's state and the hosts of its writers, or `None` if there is no such zone.
fn zone(view: &Value, name: &str) -> Option<(String, Vec<String>)> {
    let zone = view["zones"]
        .as_array()?
        .iter()
        .find(|zone| zone["name"] == name)?;
    let writers = zone["writers"].as_array()?.iter();
    let hosts = writers.filter_map(|writer| Some(writer["host"].as_str()?.to_owned()));
    let state = zone["connection"]["state"].as_str()?;
    Some((state.to_owned(), hosts.collect()))
}

pub fn view(program: &Node) -> Result<Value> {
    program
        .client("sb")?
        .call("ovn_ic_db.interconnection", json!([]))
}

#[test]
fn zones_are_connected_from_where_their_rows_are_written() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let mut first = ovn_ic_from("127.0.0.2", &program)?;
    let mut second = ovn_ic_from("127.0.0.3", &program)?;
    register(&mut first, 2)?;
    register(&mut second, 3)?;
    let connected = |host: &str| Some(("connected".to_owned(), vec![host.to_owned()]));
    program.wait("both zones", |program| {
        let view = view(program)?;
        let are_there = zone(&view, "az2") == connected("127.0.0.2")
            && zone(&view, "az3") == connected("127.0.0.3");
        Ok(are_there.then_some(()))
    })?;

    // The same at the other database's port, and for one zone.
    let mut northbound = program.client("nb")?;
    let one = northbound.call("ovn_ic_db.interconnection", json!([{"zone": "az2"}]))?;
    ensure!(zone(&one, "az2") == connected("127.0.0.2"), "{one}");
    let report = northbound.call("ovn_ic_db.report", json!([]))?;
    let sightings = report["sightings"].as_array().context("sightings")?;
    ensure!(sightings.len() >= 2, "{report}");
    ensure!(report["databases"][1]["name"] == SOUTHBOUND, "{report}");
    ensure!(report["disk_free"].as_u64() > Some(0), "{report}");

    // An event of an operator, in the log as well.
    first
        .southbound
        .call("ovn_ic_db.record", json!(["restored\u{202e} a backup"]))?;
    let event = program.wait("the event", |program| {
        let events = program
            .client("sb")?
            .call("ovn_ic_db.events", json!([{"after": 0}]))?;
        let found = events.as_array().context("events")?.iter();
        let mut found = found.filter(|event| event["subject"] == "127.0.0.2");
        Ok(found.next().cloned())
    })?;
    ensure!(event["what"] == "restored\u{202e} a backup", "{event}");
    program.wait("the log line", |program| {
        let is_logged = program
            .said()
            .contains(r"127.0.0.2: restored\u{202e} a backup");
        Ok(is_logged.then_some(()))
    })?;

    // Where the zones were written from is known after a restart.
    program.stop()?;
    drop((first, second));
    program.start()?;
    program.wait("both zones after the restart", |program| {
        let view = view(program)?;
        let hosts = |name| zone(&view, name).map(|(_, hosts)| hosts);
        let are_known = hosts("az2") == Some(vec!["127.0.0.2".to_owned()])
            && hosts("az3") == Some(vec!["127.0.0.3".to_owned()]);
        Ok(are_known.then_some(()))
    })?;
    program.stop()
}

/// Waits until a zone is connected, and returns the view.
fn view_with_connected(program: &mut Node, name: &str) -> Result<Value> {
    program.wait("the zone", |program| {
        let view = view(program)?;
        let is_connected = zone(&view, name).is_some_and(|(state, _)| state == "connected");
        Ok(is_connected.then_some(view))
    })
}

/// Opening a FIFO that nothing reads blocks, as writing to a disk that hangs does.
#[test]
fn view_continues_while_its_files_block() -> Result<()> {
    let mut program = Node::new()?;
    let directory = program.database("sb")?.with_file_name("");
    for name in ["ovn_ic_zones.json.new", "ovn_ic_events.jsonl.new"] {
        tool("mkfifo", [directory.join(name)])?;
    }
    program.start()?;
    for number in [2, 3] {
        let mut ovn_ic = ovn_ic_from(&format!("127.0.0.{number}"), &program)?;
        register(&mut ovn_ic, number)?;
        view_with_connected(&mut program, &format!("az{number}"))?;
    }
    ensure!(!directory.join("ovn_ic_zones.json").exists());
    program.stop()
}

#[test]
fn step_of_the_clock_changes_times_of_day_and_no_age() -> Result<()> {
    const HOUR: u64 = 3_600_000;
    let program = Node::new()?;
    let (clock, new) = (program.path("clock"), program.path("clock.new"));
    fs::write(&clock, "+0\n")?;
    let mut program = program
        .set("LD_PRELOAD", &libfaketime()?.to_string_lossy())
        .set("FAKETIME_TIMESTAMP_FILE", &clock.to_string_lossy())
        .set("FAKETIME_NO_CACHE", "1")
        .set("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .set("NO_FAKE_STAT", "1");
    program.start()?;
    let mut ovn_ic = ovn_ic_from("127.0.0.2", &program)?;
    register(&mut ovn_ic, 2)?;
    let time = |time: &Value| time.as_u64().context("a time");
    let before = time(&view_with_connected(&mut program, "az2")?["time"])?;

    fs::write(&new, "+1d\n")?;
    fs::rename(new, clock)?;
    let after = program.wait("the step", |program| {
        let view = view(program)?;
        Ok((time(&view["time"])? > before + 23 * HOUR).then_some(view))
    })?;
    let since = time(&after["zones"][0]["connection"]["since"])?;
    ensure!(time(&after["time"])?.abs_diff(since) < HOUR, "{after}");
    program.stop()
}
