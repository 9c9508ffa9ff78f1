//! The manual's playbook, run by Ansible.

use anyhow::{Result, ensure};
use test_harness::container::writers::wait_for_names;
use test_harness::manual::Site;
use test_harness::wait::eventually;
use test_harness::world::interconnect::Side;

use super::{add_switch, prepared_hosts, three_nodes};

/// Runs the playbook, and checks on which machines it reports a change.
fn check_changes(site: &Site, machines: &str, expected: &str) -> Result<()> {
    let (has_passed, said) = site.run_playbook(machines, "install.md")?;
    let is_changed = |name: &char| said.contains(&format!("changed: [{name}]"));
    let changed = String::from_iter(machines.chars().filter(is_changed));
    ensure!(has_passed && changed == expected, "{said}");
    Ok(())
}

fn run_on(site: &Site, machines: &str, line: &str) -> Result<()> {
    machines.chars().try_for_each(|machine| {
        let (status, said) = site.run(machine, line)?;
        ensure!(status == Some(0), "{machine}# {line}\n{said}");
        Ok(())
    })
}

/// The playbook rightly stops during an election, which a busy machine can cause.
fn wait_until_all_may_stop(site: &Site) -> Result<()> {
    eventually(|| run_on(site, "ABC", "ovn-ic-db cluster ok-to-stop"))
}

fn cluster() -> Result<Site> {
    let site = three_nodes()?;
    // The stand-in for `docker` gives members this timer, which would look like a change at every run.
    let timer = "ovn-ic-db-node set OVN_IC_DB_ELECTION_TIMER=10000";
    run_on(&site, "ABC", timer)?;
    Ok(site)
}

#[test]
fn playbook_starts_a_stopped_member_first_and_changes_nothing_at_its_second_run() -> Result<()> {
    let site = cluster()?;
    // The gate of A passes only once C runs again.
    run_on(&site, "C", "ovn-ic-db-node stop")?;
    check_changes(&site, "ABC", "ABC")?;
    wait_until_all_may_stop(&site)?;
    check_changes(&site, "ABC", "")
}

#[test]
fn playbook_stops_without_a_quorum_and_starts_a_stopped_cluster() -> Result<()> {
    let site = cluster()?;
    run_on(&site, "BC", "ovn-ic-db-node stop")?;
    eventually(|| run_on(&site, "A", "ovn-ic-db cluster ok-to-stop; [ $? = 3 ]"))?;
    let (has_passed, said) = site.run_playbook("ABC", "install.md")?;
    ensure!(!has_passed && !said.contains("changed: ["), "{said}");

    run_on(&site, "A", "ovn-ic-db-node stop")?;
    check_changes(&site, "ABC", "ABC")?;
    wait_until_all_may_stop(&site)
}

#[test]
fn playbook_starts_a_new_node_and_restarts_a_standalone_one() -> Result<()> {
    let site = prepared_hosts()?;
    check_changes(&site, "A", "A")?;
    add_switch(&site, 'A', "kept")?;
    check_changes(&site, "A", "")?;
    run_on(&site, "A", "ovn-ic-db-node set OVN_IC_DB_LOG_LEVEL=warn")?;
    check_changes(&site, "A", "A")?;
    wait_for_names(site.place('A'), Side::Northbound, "Transit_Switch", |it| {
        it == ["kept", "ts", "ts1", "ts2"]
    })
}
