//! Upgrades from the last release, and back. `EARLIER_OVN_IC_DB` names its program.

use anyhow::Result;
use serde_json::json;
use test_harness::cluster::{Kind, Options};
use test_harness::node::Node;
use test_harness::programs::{Program, earlier_ovn_ic_db, executable};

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
