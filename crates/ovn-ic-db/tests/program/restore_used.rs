//! Tests that `ovn-ic-db restore` keeps the switches, routers and ports that zones use, with their southbound rows.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::node::Node;

use crate::restore_keys::add_port;

const SWITCH: &str = "Transit_Switch";
const ROUTER: &str = "Transit_Router";
/// The first key of a datapath.
const FIRST: i64 = 16_711_681;

fn uuid_of(node: &Node, db: &str, table: &str, name: &str) -> Result<Value> {
    let rows = node.rows(db, table)?;
    let row = rows.iter().find(|it| it["name"] == name);
    Ok(row.context("no such row")?["_uuid"].clone())
}

/// Registers a zone with a gateway of the same name.
fn add_zone(node: &Node, name: &str, address: &str) -> Result<()> {
    let gateway = json!({"name": name, "availability_zone": ["named-uuid", "z"], "encaps": ["named-uuid", "e"]});
    let rows = [
        json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": name}}),
        json!({"op": "insert", "table": "Encap", "uuid-name": "e", "row": {"type": "geneve", "ip": address}}),
        json!({"op": "insert", "table": "Gateway", "row": gateway}),
    ];
    node.transact("sb", &rows).map(drop)
}

/// Adds a switch with its datapath.
fn add_switch(node: &Node, name: &str, key: i64) -> Result<()> {
    node.add_switch(name)?;
    node.insert(
        "sb",
        "Datapath_Binding",
        &json!({"transit_switch": name, "tunnel_key": key}),
    )
}

fn bind(node: &Node, zone: &str, parent: &str, port: &str, key: i64) -> Result<()> {
    let row = json!({"transit_switch": parent, "logical_port": port, "tunnel_key": key, "gateway": zone,
        "availability_zone": uuid_of(node, "sb", "Availability_Zone", zone)?});
    node.insert("sb", "Port_Binding", &row)
}

fn clear(node: &Node, db: &str, tables: &[&str]) -> Result<()> {
    let delete = |table| json!({"op": "delete", "table": table, "where": []});
    node.transact(db, &Vec::from_iter(tables.iter().map(delete)))
        .map(drop)
}

fn keys(node: &Node) -> Result<[String; 2]> {
    Ok([
        node.list("sb", "Datapath_Binding", "transit_switch,tunnel_key")?,
        node.list(
            "sb",
            "Port_Binding",
            "transit_switch,logical_port,tunnel_key",
        )?,
    ])
}

/// Starts a server at which az1 uses the switch `blue`, and takes the backup `copy`.
fn server_with_backup(mut node: Node) -> Result<Node> {
    node.set_variable("TS_NAME", "");
    node.start()?;
    node.cli().wait("zone release", 0, "All zones are served")?;
    node.insert("sb", "IC_SB_Global", &json!({}))?;
    add_zone(&node, "az1", "192.0.2.1")?;
    add_switch(&node, "blue", FIRST)?;
    bind(&node, "az1", "blue", "blue-az1", 1)?;
    node.cli().expect("backup copy", 0, "")?;
    Ok(node)
}

/// Restores `copy`, and checks that a preview says the same and that a second restore changes nothing. Returns the
/// printed commands.
fn restore(node: &Node, flags: &str) -> Result<Vec<String>> {
    let run = |more: &str| -> Result<(String, Vec<String>)> {
        let said = node
            .cli()
            .expect(&format!("restore {flags} {more} copy"), 0, "")?;
        let commands = said.lines().filter_map(|it| it.strip_prefix("    "));
        let commands = commands.map(|it| it.replace("ovn-ic-nbctl --no-leader-only ", ""));
        Ok((said.clone(), commands.collect()))
    };
    let ((_, shown), (_, printed), (again, _)) = (run("--dry-run")?, run("")?, run("")?);
    assert_eq!(shown, printed);
    ensure!(!again.contains("inserted"), "{again}");
    Ok(printed)
}

#[test]
fn newer_switch_stays_only_if_it_is_used() -> Result<()> {
    for (flags, switches, commands) in [
        ("", "blue gr een", &["ts-del 'gr een'"][..]),
        ("--only nb", "blue gr een", &["ts-del 'gr een'"]),
        ("--only sb", "blue gr een unused", &[]),
    ] {
        let node = server_with_backup(Node::new()?)?;
        add_switch(&node, "gr een", FIRST + 1)?;
        bind(&node, "az1", "gr een", "green-az1", 7)?;
        let route = json!({"transit_switch": "gr een", "ip_prefix": "10.1.0.0/16", "origin": "static",
            "availability_zone": uuid_of(&node, "sb", "Availability_Zone", "az1")?});
        node.insert("sb", "Route", &route)?;
        let before = keys(&node)?;
        node.add_switch("unused")?;
        assert_eq!(restore(&node, flags)?, commands);
        assert_eq!(node.switches()?, switches);
        assert_eq!(keys(&node)?, before);
        assert_eq!(node.list("sb", "Route", "ip_prefix")?, "10.1.0.0/16");
    }
    Ok(())
}

#[test]
fn datapath_of_an_unused_switch_goes_without_a_warning() -> Result<()> {
    let node = server_with_backup(Node::new()?)?;
    let before = keys(&node)?;
    add_switch(&node, "unused", FIRST + 1)?;
    let said = node.cli().expect("restore copy", 0, "name=unused")?;
    ensure!(
        !said.contains("warning") && !said.contains("recompute"),
        "{said}"
    );
    assert_eq!(keys(&node)?, before);
    Ok(())
}

#[test]
fn kept_rows_win_every_clash_with_the_backup() -> Result<()> {
    let node = server_with_backup(Node::new()?)?;
    add_zone(&node, "left", "192.0.2.2")?;
    node.cli().expect("backup --overwrite copy", 0, "")?;
    // The switch keeps its UUID, az1 gets another one, and a new zone has the address of the one that has left.
    let rename = json!({"op": "update", "table": SWITCH, "where": [], "row": {"name": "green"}});
    node.transact("nb", &[rename])?;
    clear(
        &node,
        "sb",
        &[
            "Port_Binding",
            "Datapath_Binding",
            "Gateway",
            "Availability_Zone",
        ],
    )?;
    add_zone(&node, "az1", "192.0.2.1")?;
    add_zone(&node, "new", "192.0.2.2")?;
    node.insert(
        "sb",
        "Datapath_Binding",
        &json!({"transit_switch": "green", "tunnel_key": FIRST}),
    )?;
    bind(&node, "az1", "green", "blue-az1", 2)?;
    bind(&node, "new", "green", "green-new", 1)?;
    let green = uuid_of(&node, "nb", SWITCH, "green")?;

    let mut commands = restore(&node, "")?;
    commands.sort();
    assert_eq!(commands, ["ovn-ic-db zone remove new", "ts-del green"]);
    assert_eq!(node.switches()?, "blue green");
    assert_eq!(uuid_of(&node, "nb", SWITCH, "green")?, green);
    let expected = [
        "blue,16711680 green,16711681",
        "green,blue-az1,2 green,green-new,1",
    ];
    assert_eq!(keys(&node)?, expected);
    assert_eq!(node.zones()?, "az1 left new");
    assert_eq!(node.list("sb", "Gateway", "name")?, "az1 new");
    Ok(())
}

#[test]
fn routers_and_requested_ports_stay_if_they_are_bound() -> Result<()> {
    // The backup's schemas have neither.
    let old = server_with_backup(Node::new()?.set("OVN_IC_DB_SCHEMA", "23.03"))?;
    let node = server_with_backup(Node::new()?)?;
    node.add_switch("red")?;
    add_port(&node, SWITCH, "red", "moved")?;
    node.cli().expect("backup --overwrite copy", 0, "")?;
    node.delete_switch("red")?;
    for name in ["hub", "idle"] {
        node.insert("nb", ROUTER, &json!({"name": name}))?;
    }
    let hub = uuid_of(&node, "nb", ROUTER, "hub")?;
    let datapath = json!({"type": "transit-router", "nb_ic_uuid": hub, "tunnel_key": FIRST + 1});
    node.insert("sb", "Datapath_Binding", &datapath)?;
    for (table, parent, port) in [
        (SWITCH, "blue", "moved"),
        (SWITCH, "blue", "unbound"),
        (ROUTER, "hub", "h1"),
    ] {
        add_port(&node, table, parent, port)?;
    }
    bind(&node, "az1", "blue", "moved", 2)?;
    bind(&node, "az1", "hub", "h1", 1)?;
    let link = json!({"op": "update", "table": "Port_Binding", "where": [["logical_port", "==", "h1"]],
        "row": {"nb_ic_uuid": hub}});
    node.transact("sb", &[link])?;
    let before = keys(&node)?;

    for switches in ["blue red", "blue"] {
        assert_eq!(restore(&node, "")?, ["tsp-del moved", "tr-del hub"]);
        assert_eq!(node.switches()?, switches);
        assert_eq!(node.list("nb", ROUTER, "name")?, "hub");
        assert_eq!(node.list("nb", "Transit_Switch_Port", "name")?, "moved");
        assert_eq!(node.list("nb", "Transit_Router_Port", "name")?, "h1");
        assert_eq!(keys(&node)?, before);
        for name in ["copy/ovn_ic_nb_db.db", "copy/ovn_ic_sb_db.db"] {
            std::fs::copy(old.path(name), node.path(name))?;
        }
    }
    Ok(())
}

#[test]
fn all_switches_stay_if_their_use_is_unknown() -> Result<()> {
    let mut node = server_with_backup(Node::new()?)?;
    node.add_switch("green")?;
    let (nb, sb) = (node.socket("nb"), node.path("none"));
    let flags = format!(
        "--only nb --nb unix:{} --sb unix:{}",
        nb.display(),
        sb.display()
    );
    assert_eq!(restore(&node, &flags)?, ["ts-del green"]);

    node.stop()?;
    std::fs::remove_file(node.file("sb"))?;
    node.start()?;
    for line in ["restore --only nb copy", "restore copy"] {
        node.cli()
            .expect(line, 0, "the southbound database was lost")?;
        assert_eq!(node.switches()?, "blue green");
    }
    Ok(())
}

#[test]
fn all_switches_stay_after_a_total_loss() -> Result<()> {
    for (flags, is_released) in [("", false), ("--only nb", false), ("", true)] {
        let mut node = server_with_backup(Node::new()?)?;
        node.stop()?;
        node.lose_disk()?;
        node.start()?;
        node.add_switch("green")?;
        if is_released {
            node.cli().wait("zone release", 0, "All zones are served")?;
        }
        let said = node
            .cli()
            .expect(&format!("restore {flags} copy"), 0, "ts-del green")?;
        assert_eq!(node.switches()?, "blue green");
        assert_eq!(
            said.contains("and then run `ovn-ic-db zone release`.\n"),
            !is_released,
            "{said}"
        );
    }
    Ok(())
}

/// Forwards a connection, and runs `operation` at the server just before a request for the names of ports.
fn forward_after(mut near: TcpStream, port: u16, operation: Value) -> Result<()> {
    let server = ([127, 0, 0, 1], port).into();
    let mut far = TcpStream::connect(server)?;
    let (mut from, mut to) = (far.try_clone()?, near.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to));
    let mut buffer = vec![0; 64 << 10];
    while let length @ 1.. = near.read(&mut buffer)? {
        if String::from_utf8_lossy(&buffer[..length])
            .contains(r#"["transit_switch","logical_port"]"#)
        {
            Client::tcp(server)?.transact("OVN_IC_Southbound", std::slice::from_ref(&operation))?;
        }
        far.write_all(&buffer[..length])?;
    }
    Ok(far.shutdown(Shutdown::Both)?)
}

#[test]
fn switch_stays_if_it_gets_its_first_port_during_the_command() -> Result<()> {
    let node = server_with_backup(Node::new()?)?;
    add_switch(&node, "green", FIRST + 1)?;
    let row = json!({"transit_switch": "green", "logical_port": "green-az1", "tunnel_key": 1,
        "availability_zone": uuid_of(&node, "sb", "Availability_Zone", "az1")?});
    let insert = json!({"op": "insert", "table": "Port_Binding", "row": row});
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (proxy, nb, sb) = (listener.local_addr()?, node.port("nb")?, node.port("sb")?);
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let insert = insert.clone();
            thread::spawn(move || forward_after(near, sb, insert));
        }
    });
    let line = format!("restore --nb tcp:127.0.0.1:{nb} --sb tcp:{proxy} copy");
    node.cli().expect(&line, 0, "ts-del green")?;
    assert_eq!(node.switches()?, "blue green");
    assert_eq!(
        node.list("sb", "Port_Binding", "logical_port")?,
        "blue-az1 green-az1"
    );
    Ok(())
}
