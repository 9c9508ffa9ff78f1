//! Migration from the old deployment to ovn-ic-db, and back.

use std::fs;

use anyhow::{Result, ensure};
use test_harness::container::writers::{Writers, wait_for_names};
use test_harness::manual::{Old, Site};
use test_harness::world::interconnect::Side;

use crate::docker::mistakes::NodeHost;
use crate::docker::operations::{add_switch, prepared_hosts, wait_for_status_line};

/// Makes a switch and a zone at one of the machines.
fn write(site: &Site, machine: char, name: &str) -> Result<()> {
    add_switch(site, machine, name)?;
    // An attempt that an election has ended may have created the zone.
    let sbctl = "ovn-ic-sbctl --no-leader-only";
    let line = format!(
        "{sbctl} create Availability_Zone name={name} || {sbctl} list Availability_Zone {name}"
    );
    site.container(machine).wait_for(&["sh", "-c", &line])?;
    Ok(())
}

/// Waits until these and no other zones are there, and at least these switches.
fn check(site: &Site, machines: &str, expected: &[&str]) -> Result<()> {
    for place in site.places(machines) {
        wait_for_names(&place, Side::Northbound, "Transit_Switch", |switches| {
            expected
                .iter()
                .all(|name| switches.iter().any(|switch| switch == name))
        })?;
        wait_for_names(&place, Side::Southbound, "Availability_Zone", |zones| {
            zones == expected
        })?;
    }
    Ok(())
}

#[test]
fn one_node_there_and_back() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old(Old::Alone)?;
    write(&site, 'A', "before")?;
    site.script("docker update --restart=on-failure:3 ovn-ic-db")?;
    site.script("echo 'old line' | tee -a /var/log/ovn/ovsdb-server-ic-{nb,sb}.log")?;
    site.follow_on("A", "migrate-container.md#replace-the-old-container")?;
    // The server's own rotation would soon delete the old logs under their usual names.
    site.script(
        "for log in /var/log/ovn/ovsdb-server-ic-{nb,sb}.log; do
            grep 'old line' $log.before; exits 1 0 grep -c 'old line' $log
        done",
    )?;
    check(&site, "A", &["before"])?;
    write(&site, 'A', "meanwhile")?;
    site.follow_on("A", "migrate-container.md#roll-back-to-the-old-container")?;
    check(&site, "A", &["before", "meanwhile"])?;
    site.script(
        r#"state() { docker inspect -f '{{.HostConfig.RestartPolicy}} {{.Id}} {{.State.StartedAt}}' ovn-ic-db; }
        before=$(state); ovn-ic-db-node roll-back; [ "$before" = "$(state)" ]; state | grep 'on-failure.*3'"#,
    )?;
    site.follow_on("A", "migrate-container.md#restore-the-pre-migration-backup")?;
    check(&site, "A", &["before"])?;
    // This `sleep` lets the container exit between the two probes.
    site.script(
        r#"mkdir /var/backups/crash; cd /var/backups/crash
        printf '%s\n' '#!/bin/sh' '[ $1 != 5 ] || docker stop ovn-ic-db' >sleep; chmod +x sleep
        PATH=$PWD:$PATH exits 1 'has exited' ovn-ic-db-node roll-back"#,
    )
    .map(drop)
}

#[test]
fn three_nodes_at_once_there_and_back() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old(Old::ClusterWithTls)?;
    write(&site, 'B', "before")?;
    site.follow("migrate-container.md#migrate-all-nodes-at-once")?;
    check(&site, "ABC", &["before"])?;
    for machine in "ABC".chars() {
        let settings = fs::read_to_string(site.place(machine).path().join("etc/ovn-ic-db.env"))?;
        for line in [
            "ENABLE_SSL=true",
            "OVN_IC_DB_RAFT_TLS=false",
            "OVN_DBDIR=/etc/ovn",
            "OVN_LEADER_PROBE_INTERVAL=7",
        ] {
            ensure!(
                settings.lines().any(|one| one == line),
                "{line}: {settings}"
            );
        }
        wait_for_status_line(&site, machine, |line| line.contains("leader ssl:"))?;
    }
    write(&site, 'C', "meanwhile")?;
    site.follow("migrate-container.md#only-for-clusters-of-early-kube-ovn-releases")?;
    site.follow("migrate-container.md#roll-back-to-the-old-container")?;
    check(&site, "ABC", &["before", "meanwhile"])?;
    site.follow("migrate-container.md#restore-the-pre-migration-backup")?;
    check(&site, "ABC", &["before"])
}

#[test]
fn one_node_at_a_time_there_and_back_under_writers() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old(Old::Cluster)?;
    let places = site.places("ABC");
    let writers = Writers::start(&places, &site.remotes("ABC", Side::Northbound))?;
    writers.wait_until_all_write()?;
    site.follow("migrate-container.md#replace-the-old-container")?;
    writers.wait_until_all_write()?;
    site.follow("migrate-container.md#only-for-clusters-of-early-kube-ovn-releases")?;
    site.follow("migrate-container.md#roll-back-to-the-old-container")?;
    writers.wait_until_all_write()?;
    let acknowledged = writers.finish(&places)?;
    println!("{acknowledged} acknowledged writes, and all of them are there");
    Ok(())
}
