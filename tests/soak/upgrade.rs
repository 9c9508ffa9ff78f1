//! Upgrades from the last release, and back. `EARLIER_OVN_IC_DB` names its program.

mod hold;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::{Kind, Options};
use test_harness::node::Node;
use test_harness::programs::{Program, earlier_ovn_ic_db, executable};
use test_harness::wait::eventually;

use crate::docker::mistakes::NodeHost;
use crate::docker::operations::prepared_hosts;
use crate::ovn::cluster::hand_over::moves::only_an_answered_ovn_ic_at_a_follower_moves;
use crate::ovn::cluster::hold::restarted_ovn_ic_is_held_by_the_leader;
use crate::ovn::cluster::old_follower::check_seeds;
use crate::ovn::cluster::takeover::migrate_both_ways;
use crate::ovn::cluster::world::zones_stay_current_in_an_upgrade_from;

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn cluster_of_earlier_version_is_upgraded_and_back() -> Result<()> {
    migrate_both_ways(Kind::EarlierOvnIcDb)
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn zones_stay_current_in_an_upgrade_and_back() -> Result<()> {
    zones_stay_current_in_an_upgrade_from(Kind::EarlierOvnIcDb)
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn ovn_ic_moves_away_from_a_follower_of_the_earlier_version() -> Result<()> {
    only_an_answered_ovn_ic_at_a_follower_moves(&Options {
        kinds: vec![Kind::OvnIcDb, Kind::EarlierOvnIcDb, Kind::EarlierOvnIcDb],
        ..Options::steady()
    })
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn restarted_ovn_ic_is_held_beside_members_of_the_earlier_version() -> Result<()> {
    let options = Options {
        kinds: vec![Kind::OvnIcDb, Kind::EarlierOvnIcDb, Kind::EarlierOvnIcDb],
        ..Options::steady()
    };
    restarted_ovn_ic_is_held_by_the_leader(&options, &[0])
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn earlier_release_reads_entries_without_changes() -> Result<()> {
    let earlier = earlier_ovn_ic_db()?;
    check_seeds(&executable(Program::OvsdbServer)?, Some(&earlier), 0..1)
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn earlier_version_keeps_the_default_schema() -> Result<()> {
    let mut node = Node::new()?;
    let mut cksums = Vec::new();
    for kind in [Kind::EarlierOvnIcDb, Kind::OvnIcDb, Kind::EarlierOvnIcDb] {
        node.set_kind(kind)?;
        node.start()?;
        let mut schema = node
            .client("sb")?
            .call("get_schema", json!(["OVN_IC_Southbound"]))?;
        cksums.push(schema["cksum"].take());
        node.stop()?;
    }
    assert_eq!(cksums[1], cksums[2]);
    Ok(())
}

/// The finding of [`publish_dead_gateway`].
const DEAD_GATEWAY: &str = "gateway-down-az3";

/// Adds three zones, each with a gateway and a port on the switch `ts`.
fn add_zones(node: &Node) -> Result<()> {
    let insert = |table: &str, name: String, row: Value| json!({"op": "insert", "table": table, "uuid-name": name, "row": row});
    let datapath = json!({"transit_switch": "ts", "tunnel_key": 7});
    let mut operations = vec![insert("Datapath_Binding", "ts".to_owned(), datapath)];
    for n in 1..=3 {
        let (zone, gateway) = (json!(["named-uuid", format!("z{n}")]), format!("gw{n}"));
        let encap =
            json!({"type": "geneve", "ip": format!("192.0.2.{n}"), "gateway_name": gateway});
        let chassis = json!({"name": gateway, "availability_zone": zone, "encaps": ["named-uuid", format!("e{n}")]});
        let port = json!({"logical_port": format!("ts-az{n}"), "transit_switch": "ts", "availability_zone": zone,
            "tunnel_key": n, "gateway": gateway, "address": format!("02:00:00:00:00:0{n} 169.254.0.{n}/24")});
        let name = json!({"name": format!("az{n}")});
        operations.extend([
            insert("Availability_Zone", format!("z{n}"), name),
            insert("Encap", format!("e{n}"), encap),
            insert("Gateway", format!("g{n}"), chassis),
            insert("Port_Binding", format!("p{n}"), port),
        ]);
    }
    node.transact("sb", &operations).map(drop)
}

/// Publishes for the first two zones that the third does not answer. Returns the view.
fn publish_dead_gateway(node: &Node) -> Result<Value> {
    let mut client = node.client("sb")?;
    for (own, other) in [(1, 2), (2, 1)] {
        let paths = [(other, "up"), (3, "down")].map(|(to, state)| {
            json!({"from": format!("ts-az{own}"), "to": format!("ts-az{to}"), "gateway": format!("gw{to}"),
                "state": state, "has_answered": true})
        });
        let results =
            json!([{"zone": format!("az{own}"), "gateway": format!("gw{own}"), "paths": paths}]);
        client.call("ovn_ic_db.publish", results)?;
    }
    client.call("ovn_ic_db.interconnection", json!([]))
}

/// Waits until the acceptance of [`DEAD_GATEWAY`] covers its finding, and returns it.
fn wait_accepted(node: &Node) -> Result<Value> {
    eventually(|| {
        let acceptance = publish_dead_gateway(node)?["accepted"][0].take();
        ensure!(acceptance["finding"]["key"] == DEAD_GATEWAY, "{acceptance}");
        Ok(acceptance)
    })
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn earlier_version_reads_acceptances_and_the_saved_tunnels() -> Result<()> {
    let mut node = Node::new()?.set("TS_NAME", "ts");
    node.start()?;
    add_zones(&node)?;
    eventually(|| {
        let view = publish_dead_gateway(&node)?;
        let findings = view["findings"].as_array().context("no findings")?;
        ensure!(
            findings.iter().any(|it| it["key"] == DEAD_GATEWAY),
            "{view}"
        );
        Ok(())
    })?;
    let accept = format!("doctor accept {DEAD_GATEWAY} --for 2h --reason works");
    node.cli().expect(&accept, 0, "It ends in 2 h")?;
    let given = wait_accepted(&node)?;
    node.stop()?;
    let saved = std::fs::read_to_string(node.file("sb").with_file_name("ovn_ic_zones.json"))?;
    ensure!(saved.contains(r#""faults":[{"#), "{saved}");

    node.set_kind(Kind::EarlierOvnIcDb)?;
    node.start()?;
    let read = wait_accepted(&node)?;
    assert_eq!(read["reason"], "works");
    // Only the file tells a server that the finding began before its start.
    let since = read["finding"]["since"].as_u64().context("no start")?;
    assert!(since < given["time"].as_u64().context("no time")?);
    node.stop()?;

    node.set_kind(Kind::OvnIcDb)?;
    node.start()?;
    assert_eq!(wait_accepted(&node)?["until"], given["until"]);
    Ok(())
}

#[test]
#[ignore = "needs the program and the script of an earlier version: make upgrade-test"]
fn node_of_the_earlier_script_is_upgraded_and_back() -> Result<()> {
    let (program, script) = (
        std::env::var("EARLIER_OVN_IC_DB")?,
        std::env::var("EARLIER_NODE_SCRIPT")?,
    );
    let site = prepared_hosts()?;
    // With this name, the next build of the images removes it.
    let image = format!("{}-earlier", site.first_image());
    site.script(&format!(
        "touch $MACHINE_DIR/several-programs; id=$(docker create ovn-ic-db:latest)
        docker cp {program} $id:/usr/bin/ovn-ic-db; docker cp {script} $id:/usr/sbin/ovn-ic-db-node
        docker commit $id {image}; docker rm --volumes $id; install {script} /usr/local/sbin/
        ovn-ic-db-node set NODE_IPS=192.168.65.3 LOCAL_IP=192.168.65.3 TS_NUM=1; ovn-ic-db-node start {image}
        docker exec ovn-ic-db ovn-ic-nbctl ts-add kept; ovn-ic-db-node set TS_NUM=2"
    ))?;
    site.follow_on("A", "install.md#prepare-a-host")?;
    site.script("ovn-ic-db-node start ovn-ic-db:latest")?;
    site.script(&format!(
        "runs_with TS_NUM 2; echo \"export TS_NUM='3' # three\" >>$file
        ovn-ic-db-node start {image}; runs_with TS_NUM 3
        cmp {program} /usr/local/sbin/ovn-ic-db; cmp {script} /usr/local/sbin/ovn-ic-db-node
        ovn-ic-db-node start; docker exec ovn-ic-db ovn-ic-nbctl list Transit_Switch kept"
    ))
    .map(drop)
}
