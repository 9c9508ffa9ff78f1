//! Kube-OVN rebuilds its zone if `ovn-ic-nbctl find Transit_Switch` changes its order, so no migration or restart may
//! change it. The order follows from the UUIDs of the rows.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::{Kind, Options, Wiring, run};
use test_harness::node::{Node, debian_database};
use test_harness::programs::{Program, tool};
use test_harness::server::{self, Server, Source};
use test_harness::wait::eventually;
use test_harness::world::interconnect::Side;

const SWITCHES: u32 = 12;

/// Returns the inserts of the switches. Their UUIDs are scattered, and the same in each run.
fn inserts() -> Vec<Value> {
    let insert = |number: u32| {
        let start = number.wrapping_mul(0x9e37_79b9).rotate_left(13);
        let uuid = format!("{start:08x}-0000-4000-8000-{number:012x}");
        json!({"op": "insert", "table": "Transit_Switch", "uuid": uuid, "row": {"name": format!("ts{number}")}})
    };
    (1..=SWITCHES).map(insert).collect()
}

/// Returns the names of the switches in the order in which Kube-OVN sees them.
fn order(socket: &Path) -> Result<Vec<String>> {
    let database = format!("--db=unix:{}", socket.display());
    let find = "--timeout=120 --no-leader-only --bare --columns=name find Transit_Switch";
    let names = tool(
        "ovn-ic-nbctl",
        [database.as_str()].into_iter().chain(find.split(' ')),
    )?;
    let names = Vec::from_iter(names.split_whitespace().map(str::to_owned));
    ensure!(names.len() == usize::try_from(SWITCHES)?, "{names:?}");
    Ok(names)
}

#[test]
fn standalone_server_keeps_the_order() -> Result<()> {
    let mut node = Node::new()?;
    let (file, socket) = (node.database("nb")?, node.socket("nb"));
    let operations = Vec::from_iter(inserts().iter().map(Value::to_string));
    debian_database(&file, "nb", &operations.join(","))?;
    let with_ovsdb_server = || {
        let (source, options) = (Source::File(file.clone()), server::Options::default());
        let mut server = Server::start(Program::OvsdbServer, &source, &options)?;
        let names = order(&server.socket())?;
        server.terminate().map(|_| names)
    };
    let before = with_ovsdb_server()?;

    node.start()?;
    node.skip_conversion_delay()?;
    node.wait_for_log("nb", "converted from schema")?;
    assert_eq!(order(&socket)?, before, "after the migration");
    node.kill9();
    node.start()?;
    assert_eq!(order(&socket)?, before, "after a crash");
    node.control("nb", &["ovsdb-server/compact"])?;
    node.stop()?;
    node.start()?;
    assert_eq!(order(&socket)?, before, "after a compaction and a restart");
    node.stop()?;
    assert_eq!(with_ovsdb_server()?, before, "after the rollback");
    Ok(())
}

#[test]
fn every_member_of_a_cluster_keeps_the_order() -> Result<()> {
    let side = Side::Northbound;
    let options = Options::three(Kind::OvsdbServer, Wiring::Loopback);
    run(&options, |cluster| {
        cluster.wait_until_whole()?;
        let leader = cluster.wait_for_leader(side, |_| true)?;
        // An election can interrupt the write, whose UUIDs make it safe to repeat. It also ends the tool.
        let before = eventually(|| {
            let written = cluster.node(leader).transact("nb", &inserts());
            order(&cluster.node(leader).socket(side)).with_context(|| format!("{written:?}"))
        })?;
        cluster.wait_until_even()?;
        // All members migrate, and then one restarts and one is rolled back.
        let migrations = (0..cluster.size()).map(|number| (number, Kind::OvnIcDb));
        for (number, kind) in migrations.chain([(0, Kind::OvnIcDb), (1, Kind::OvsdbServer)]) {
            cluster.node_mut(number).stop()?;
            cluster.start_as(number, kind)?;
            cluster.wait_until_whole()?;
            cluster.wait_until_even()?;
            for socket in cluster.sockets(side) {
                let found = eventually(|| order(&socket))?;
                assert_eq!(found, before, "node {number} as {kind:?}");
            }
        }
        Ok(())
    })
}
