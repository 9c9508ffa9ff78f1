//! A server that starts empty holds back the zones of an earlier database.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::fixtures::resume::kill_and_start;
use test_harness::fixtures::zones::wait_for_finding;
use test_harness::node::Node;
use test_harness::ovn_ic::monitor;
use test_harness::relay::{Afterwards, Moment, Relay};
use test_harness::wait::eventually;
use test_harness::world::Side;

use crate::cluster_commands::{LONG_TIMER, start_three};

pub const NB: &str = "OVN_IC_Northbound";
pub const ZERO: &str = "00000000-0000-0000-0000-000000000000";
pub const FOREIGN: &str = "11111111-1111-4111-8111-111111111111";

/// A client of Open vSwitch's library.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Program {
    OvnIc,
    /// An `ovn-ic` of OVN 26.03 or later.
    SilentOvnIc,
    Command,
}

/// Asks for the changes since a transaction as the library does. Returns the reply, or `None` if the session is closed.
pub fn resume_with(mut client: Client, program: Program, since: &str) -> Result<Option<Value>> {
    let mut tables = json!({"Transit_Switch": [{"columns": ["name"]}]});
    if program == Program::SilentOvnIc {
        tables["Transit_Router"] = tables["Transit_Switch"].clone();
    }
    let monitor = json!(["monid", NB]);
    let mut id = client.request("monitor_cond_since", json!([NB, monitor, tables, since]))?;
    if program != Program::Command {
        client.request("set_db_change_aware", json!([true]))?;
    }
    while let Some(mut reply) = client.receive_or_end()? {
        if reply["id"] == id && reply["error"].is_null() {
            return Ok(Some(reply["result"].take()));
        } else if reply["id"] == id {
            id = client.request("monitor_cond", json!([NB, monitor, tables]))?;
        }
    }
    Ok(None)
}

/// Does the same as an `ovn-ic`. Returns the ID of the last transaction, or `None` if it is held.
pub fn resume(node: &Node, since: &str) -> Result<Option<String>> {
    let reply = resume_with(node.client("nb")?, Program::OvnIc, since)?;
    let id = |reply: Value| Ok(reply[1].as_str().context("no transaction ID")?.to_owned());
    reply.map(id).transpose()
}

/// Returns the transaction from which a zone that is connected now would resume.
pub fn last_transaction(node: &Node) -> Result<String> {
    let params = json!([NB, null, {"Transit_Switch": [{}]}, ZERO]);
    let reply = node.client("nb")?.call("monitor_cond_since", params)?;
    Ok(reply[1].as_str().context("no transaction ID")?.to_owned())
}

/// Waits until the server has saved a text in its file of zones.
pub fn wait_until_saved(node: &mut Node, text: &str) -> Result<()> {
    node.wait("the file of zones", |node| {
        let saved = std::fs::read_to_string(node.path("db/ovn_ic_zones.json"));
        Ok(saved.is_ok_and(|it| it.contains(text)).then_some(()))
    })
}

fn wait_until_served(node: &mut Node, skipped_ms: &str) -> Result<String> {
    // A zone without this session cannot show its switches, and stays held.
    let mut southbound = node.client("sb")?;
    monitor(&mut southbound, Side::Southbound)?;
    node.wait("the end of the hold", |node| {
        node.control("sb", &["ovn-ic-db/skip-time", skipped_ms])?;
        resume(node, FOREIGN)
    })
}

#[test]
fn zone_of_a_lost_database_is_held_until_a_restore() -> Result<()> {
    let mut node = Node::started()?;
    let last = last_transaction(&node)?;
    node.cli().expect("backup saved", 0, "")?;
    node.stop()?;
    // The file of zones stays, with the transactions of the lost database.
    std::fs::remove_file(node.file("nb"))?;
    node.start()?;
    ensure!(resume(&node, &last)?.is_none());
    ensure!(resume_with(node.client("nb")?, Program::Command, &last)?.is_some());
    kill_and_start(&mut node)?;
    node.cli().wait("health", 0, "healthy")?;
    for line in ["restore --dry-run saved", "restore --only sb saved"] {
        node.cli().expect(line, 0, "")?;
        ensure!(resume(&node, &last)?.is_none(), "{line}");
    }
    node.cli().expect("restore saved", 0, "")?;
    eventually(|| resume(&node, &last)?.context("still held"))?;
    wait_until_saved(&mut node, "admitted")?;
    kill_and_start(&mut node)?;
    ensure!(resume(&node, &last)?.is_some());

    node.stop()?;
    std::fs::copy(node.path("saved/ovn_ic_nb_db.db"), node.file("nb"))?;
    node.start()?;
    ensure!(resume(&node, FOREIGN)?.is_none(), "the copy holds no zone");
    node.cli().wait("zone release", 0, "All zones are served")?;
    wait_until_saved(&mut node, r#""mark":"""#)?;
    kill_and_start(&mut node)?;
    ensure!(resume(&node, FOREIGN)?.is_some());
    Ok(())
}

#[test]
fn cluster_from_a_backup_holds_zones() -> Result<()> {
    let mut node = Node::started()?;
    node.cli().expect("backup saved", 0, "")?;
    node.stop()?;
    node.lose_disk()?;
    node.cli().expect("restore --to db saved", 0, "")?;
    let mut node = node.single_member()?;
    node.start()?;
    eventually(|| last_transaction(&node))?;
    ensure!(resume(&node, FOREIGN)?.is_none());
    Ok(())
}

#[test]
fn client_inserts_the_global_row_once_and_the_hold_continues() -> Result<()> {
    insert_global_row_twice(&Node::started()?)
}

#[test]
fn backup_without_a_global_row_gets_the_hold_of_a_backup() -> Result<()> {
    let mut node = Node::new()?.set("OVN_IC_DB_PROTECT_ZONES", "false");
    node.start()?;
    node.add_switch("red")?;
    ensure!(node.rows("nb", "IC_NB_Global")?.is_empty());
    node.cli().expect("backup saved", 0, "")?;
    node.stop()?;
    node.lose_disk()?;
    node.cli().expect("restore --to db saved", 0, "")?;
    node.set_variable("OVN_IC_DB_PROTECT_ZONES", "true");
    node.start()?;
    let mark = mark(&node)?.context("no mark")?;
    ensure!(mark.starts_with("backup-"), "{mark}");
    insert_global_row_twice(&node)?;
    assert_eq!(self::mark(&node)?, Some(mark));
    Ok(())
}

/// Returns the value of the key that holds the zones.
pub fn mark(node: &Node) -> Result<Option<String>> {
    let rows = node.rows("nb", "IC_NB_Global")?;
    let pairs = rows
        .iter()
        .filter_map(|row| row["external_ids"][1].as_array());
    let pair = pairs
        .flatten()
        .find(|pair| pair[0] == "ovn-ic-db-created-empty");
    Ok(pair.and_then(|pair| pair[1].as_str()).map(str::to_owned))
}

fn insert_global_row_twice(node: &Node) -> Result<()> {
    let insert = [json!({"op": "insert", "table": "IC_NB_Global", "row": {}})];
    let mut client = node.client("nb")?;
    let first = client.transact(NB, &insert)?;
    ensure!(first.len() == 1 && first[0]["uuid"].is_array(), "{first:?}");
    let second = Value::from(client.transact(NB, &insert)?);
    ensure!(second[1]["error"] == "constraint violation", "{second}");
    ensure!(resume(node, FOREIGN)?.is_none());
    Ok(())
}

#[test]
fn own_zone_is_served_after_the_history_is_lost() -> Result<()> {
    let mut node = Node::started()?;
    let last = last_transaction(&node)?;
    wait_until_saved(&mut node, "transactions")?;
    node.stop()?;
    let mut node = node.single_member()?;
    node.start()?;
    eventually(|| resume(&node, &last)?.context("held"))?;
    ensure!(resume(&node, FOREIGN)?.is_none());
    Ok(())
}

#[test]
fn hold_ends_when_the_switches_of_the_zones_exist() -> Result<()> {
    let mut node = Node::started()?;
    let connect = |node: &Node| -> Result<Client> {
        let mut client = node.client("sb")?;
        monitor(&mut client, Side::Southbound)?;
        Ok(client)
    };
    let rows = [
        json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "az1"}}),
        json!({"op": "insert", "table": "Port_Binding", "row": {"availability_zone": ["named-uuid", "z"],
            "transit_switch": "blue", "logical_port": "blue-az1", "tunnel_key": 1}}),
    ];
    let mut zone = connect(&node)?;
    zone.transact(Side::Southbound.database(), &rows)?;
    let socket = node.socket("nb");
    let finding = wait_for_finding(&mut node, "empty-database", || {
        ensure!(resume_with(Client::unix(&socket)?, Program::OvnIc, FOREIGN)?.is_none());
        Ok(())
    })?;
    ensure!(finding["severity"] == "critical", "{finding}");
    node.cli()
        .wait("zone release --dry-run", 0, "switch blue is missing")?;
    node.cli().expect("backup late", 0, "")?;
    node.cli()
        .wait("restore late", 0, "the backup lacks transit switch blue")?;
    ensure!(resume(&node, FOREIGN)?.is_none());

    node.stop()?;
    node.set_variable("TS_NAME", "blue");
    node.start()?;
    let _zone = connect(&node)?;
    wait_until_served(&mut node, "1000")?;
    node.wait_for_log("nb", "no transit switch is known to be missing")
        .map(drop)
}

#[test]
fn hold_ends_some_time_after_the_zone_has_reached_the_southbound_database() -> Result<()> {
    let mut node = Node::started()?;
    ensure!(resume(&node, FOREIGN)?.is_none());
    node.add_switch("blue")?;
    for _ in 0..8 {
        node.control("sb", &["ovn-ic-db/skip-time", "20000"])?;
        node.cli().run("status")?;
        ensure!(resume(&node, FOREIGN)?.is_none(), "time alone has ended it");
    }
    wait_until_served(&mut node, "20000").map(drop)
}

#[test]
fn setting_turns_the_hold_off() -> Result<()> {
    let mut node = Node::started()?;
    ensure!(resume(&node, FOREIGN)?.is_none());
    node.set_variable("OVN_IC_DB_PROTECT_ZONES", "false");
    kill_and_start(&mut node)?;
    ensure!(resume(&node, FOREIGN)?.is_some());
    node.cli()
        .wait("zone release --dry-run", 0, "No zone is held back")?;
    Ok(())
}

#[test]
fn release_succeeds_although_its_connection_is_lost() -> Result<()> {
    for moment in [Moment::InRequest, Moment::BeforeAnswer] {
        let node = Node::started()?;
        ensure!(resume(&node, FOREIGN)?.is_none());
        let server = ([127, 0, 0, 1], node.port("nb")?).into();
        let relay = Relay::start(server, "zone release", moment, Afterwards::Relayed)?;
        let (nb, sb) = (relay.remote(), node.port("sb")?);
        let line = format!("zone release --nb {nb} --sb tcp:127.0.0.1:{sb}");
        node.cli().expect(&line, 0, "All zones are served")?;
        relay.wait_until_cut()?;
        eventually(|| resume(&node, FOREIGN)?.context("still held"))?;
    }
    Ok(())
}

#[test]
fn all_members_hold_zones_until_they_are_released() -> Result<()> {
    let cluster = start_three(LONG_TIMER)?;
    for node in (0..3).map(|it| cluster.node(it)) {
        eventually(|| last_transaction(node))?;
        ensure!(resume(node, FOREIGN)?.is_none());
    }
    cluster.wait(1, "zone release", 0, "")?;
    for node in (0..3).map(|it| cluster.node(it)) {
        eventually(|| resume(node, FOREIGN)?.context("still held"))?;
    }
    Ok(())
}

#[test]
fn recovered_database_holds_only_zones_with_newer_data() -> Result<()> {
    for (mut node, address) in [
        (Node::new()?.single_member()?, ""),
        (Node::new()?, "--local-address=tcp:127.0.0.1:0"),
    ] {
        node.start()?;
        node.cli().wait("zone release", 0, "All zones are served")?;
        let earlier = last_transaction(&node)?;
        node.add_switch("red")?;
        let current = last_transaction(&node)?;
        node.stop()?;
        let line = format!("cluster recover --yes --only=nb {address}");
        node.container_cli().expect(&line, 0, "are held back")?;
        node.start()?;
        node.cli().wait("health", 0, "healthy")?;
        // Minutes pass before the zone with newer data arrives. Each `status` lets the observer see that.
        for _ in 0..4 {
            node.control("sb", &["ovn-ic-db/skip-time", "70000"])?;
            node.cli().run("status")?;
        }
        ensure!(resume(&node, FOREIGN)?.is_none());
        ensure!(resume(&node, &current)?.is_some());
        ensure!(!address.is_empty() || resume(&node, &earlier)?.is_some());
        wait_until_served(&mut node, "20000")?;
    }
    Ok(())
}
