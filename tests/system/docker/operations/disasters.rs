//! Recovery from the loss of one node, of most nodes, and of all nodes.

use anyhow::Result;
use test_harness::container::writers::{Writers, wait_for_names};
use test_harness::manual::Site;
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;
use test_harness::world::zone::Zone;

use crate::docker::operations::{add_switch, three_nodes};

/// Waits until each of these machines knows as many members as they are.
fn wait_for_members(site: &Site, machines: &str) -> Result<()> {
    for machine in machines.chars() {
        site.place(machine).wait_for_members(machines.len())?;
    }
    Ok(())
}

/// Waits until all of these machines have these switches, and the zone.
fn check(site: &Site, machines: &str, switches: &[&str]) -> Result<()> {
    for machine in machines.chars() {
        let place = site.place(machine);
        wait_for_names(place, Side::Northbound, "Transit_Switch", |there| {
            there == switches
        })?;
        wait_for_names(place, Side::Southbound, "Availability_Zone", |zones| {
            zones == ["az1"]
        })?;
    }
    Ok(())
}

#[test]
fn one_node_is_replaced_under_writers() -> Result<()> {
    let site = three_nodes()?;
    let writers = Writers::start(&site.places("ABC"), &site.remotes("ABCD", Side::Northbound))?;
    writers.wait_until_all_write()?;
    site.lose('C')?;
    writers.wait_until_all_write()?;
    site.follow("nodes.md#replace-a-node-at-the-same-address")?;
    wait_for_members(&site, "ABC")?;
    writers.wait_until_all_write()?;
    site.lose('C')?;
    site.follow("nodes.md#replace-a-node-at-a-new-address")?;
    site.follow("nodes.md#clear-the-node_ips-warning")?;
    wait_for_members(&site, "ABD")?;
    writers.wait_until_all_write()?;
    let acknowledged = writers.finish(&site.places("ABD"))?;
    println!("{acknowledged} acknowledged writes, and all of them are there");
    Ok(())
}

#[test]
fn most_nodes_and_then_all_are_lost_and_a_zone_goes_on() -> Result<()> {
    let site = three_nodes()?;
    let folder = tempfile::tempdir()?;
    let remotes = |side| site.remotes("ABC", side);
    let mut zone = Zone::start(1, folder.path(), &remotes)?;
    zone.wait_switch("ts", true)?;
    for name in ["one", "two"] {
        add_switch(&site, 'A', name)?;
        zone.wait_switch(name, true)?;
    }

    site.lose('B')?;
    site.lose('C')?;
    wait_for("a survivor that says that nobody leads", || {
        let (status, _) = site.run('A', "ovn-ic-db health --timeout=120")?;
        Ok((status != Some(0)).then_some(()))
    })?;
    site.follow("lost-majority.md#one-node-is-left")?;
    wait_for_members(&site, "ABC")?;
    check(&site, "ABC", &["one", "ts", "two"])?;
    add_switch(&site, 'C', "three")?;
    zone.wait_switch("three", true)?;

    check(&site, "A", &["one", "three", "ts", "two"])?;
    site.follow("backup.md#back-up-now")?;
    for name in ["blue", "green"] {
        add_switch(&site, 'C', name)?;
        zone.wait_switch(name, true)?;
    }
    for machine in "ABC".chars() {
        site.lose(machine)?;
    }
    site.follow("lost-majority.md#all-nodes-are-lost")?;
    wait_for_members(&site, "ABC")?;
    // The zone has two switches that the backup lacks. The guide adds one, and gives up the other.
    site.follow("held-zones.md#why-a-zone-is-held")?;
    site.follow("held-zones.md#is-it-safe-to-release-the-zones")?;
    site.follow("held-zones.md#restore-a-backup")?;
    site.follow("held-zones.md#add-the-missing-switches")?;
    zone.wait_switch("green", true)?;
    site.follow("held-zones.md#release-the-zones")?;
    zone.wait_switch("green", false)?;
    zone.wait_switch("blue", true)?;
    add_switch(&site, 'B', "four")?;
    zone.wait_switch("four", true)?;
    site.follow("lost-majority.md#check")?;
    let switches = ["blue", "four", "one", "three", "ts", "two"];
    check(&site, "ABC", &switches)
}
