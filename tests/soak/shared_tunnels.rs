//! Tunnels that transit routers, VMs or many tenants use, with the newest OVN. Real packets confirm each finding.

use std::time::Duration;

use anyhow::{Result, ensure};
use ic_view::view::Severity;
use test_harness::packets::{Options, Ovn, World};
use test_harness::programs::require;

use crate::root::packets::tunnels::{Watched, check_no_past_alarm};

const FIREWALL: &str =
    "drop 'ip saddr { 192.0.2.1, 192.0.2.2 } ip daddr { 192.0.2.1, 192.0.2.2 } udp dport 6081'";

fn in_world(scenario: impl FnOnce(&Watched) -> Result<()>) -> Result<()> {
    require("nft", "nftables")?;
    let options = Options {
        ovn: Ovn::V26_09,
        ..Options::default()
    };
    World::start(&options)?.with_logs(|world| {
        scenario(&Watched {
            world,
            nodes: 1,
            zones: 3,
        })
    })
}

/// Blocks the tunnel between az1 and az2, which no path measures, and through which `pod` reaches `address`.
fn check_outage_without_path(watched: &Watched, pod: &str, address: &str) -> Result<()> {
    let world = watched.world;
    let sound = "Marked packets pass between the gateways that were tested. \
        Tunnels that only marked packets can test: 1 reachable.";
    world.wait_reaches(pod, address)?;
    world.run("internet", "start_publishers")?;
    watched.wait_sound(sound)?;
    world.run("internet", FIREWALL)?;
    world.wait_cut_off(pod, address)?;
    let phrases = ["to and from", "may be using them now"];
    watched.wait_finding("gateway-cut-off-az2", Severity::Warning, &phrases)?;
    world.run("db1", "ovn-ic-db status | grep 'Not all tunnels are sound'")?;
    world.run("internet", "nft flush ruleset")?;
    world.wait_reaches(pod, address)?;
    watched.wait_sound(sound)
}

fn leave_switch(world: &World) -> Result<()> {
    for zone in ["az1", "az2", "az3"] {
        world.run(zone, "route_by_hand; leave_switch ts")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs OVN 26.09, and waits for minutes of real time: make soak"]
fn tunnel_of_a_transit_router_is_measured() -> Result<()> {
    in_world(|watched| {
        let world = watched.world;
        leave_switch(world)?;
        world.run("az1", "add_transit_subnet near1 10.30.1.1/24 10.30.1.2")?;
        world.run("az2", "add_transit_subnet near2 10.30.2.1/24 10.30.2.2")?;
        check_outage_without_path(watched, "near1", "10.30.2.2")
    })
}

#[test]
#[ignore = "needs OVN 26.09, and waits for minutes of real time: make soak"]
fn stopped_vm_raises_no_alarm_and_its_tunnel_is_measured() -> Result<()> {
    in_world(|watched| {
        let world = watched.world;
        world.run("az1", "add_vm vm1 169.254.100.101/24")?;
        world.run("az2", "add_vm vm2 169.254.100.102/24")?;
        world.wait_reaches("vm1", "169.254.100.102")?;
        world.run("internet", "start_publishers")?;
        watched.wait_all_answer()?;
        world.run("vm2", "ip link set eth0 down")?;
        world.wait_cut_off("vm1", "169.254.100.102")?;
        // This is longer than a fault needs to become a finding.
        std::thread::sleep(Duration::from_secs(30));
        watched.wait_all_answer()?;
        check_no_past_alarm(world)?;

        world.run("vm2", "ip link set eth0 up")?;
        leave_switch(world)?;
        check_outage_without_path(watched, "vm1", "169.254.100.102")
    })
}

#[test]
#[ignore = "needs OVN 26.09, and waits for minutes of real time: make soak"]
fn dead_tunnel_of_many_tenants_has_one_finding() -> Result<()> {
    in_world(|watched| {
        let world = watched.world;
        let sound = "The tunnels answer: 86 of 86 paths were tested.";
        world.run("db1", "for n in {1..40}; do add_switch t$n; done")?;
        for zone in ["az1", "az2"] {
            world.run(zone, "join_tenants 40")?;
        }
        world.run("internet", "start_publishers")?;
        watched.wait_sound(sound)?;

        world.run("internet", FIREWALL)?;
        world.wait_cut_off("pod1", "10.17.0.2")?;
        watched.wait_finding("path-down-az1-az2", Severity::Critical, &["UDP 6081"])?;
        let trace = world.output("db1", "ovn-ic-db trace 10.16.0.2 10.17.0.2")?;
        ensure!(
            trace.status == Some(3) && trace.stdout.contains("! tunnel"),
            "{trace}"
        );
        world.run("internet", "nft flush ruleset")?;
        world.wait_reaches("pod1", "10.17.0.2")?;
        watched.wait_sound(sound)?;

        let loss = "drop 'ip saddr 192.0.2.1 ip daddr 192.0.2.2 udp dport 6081 numgen random mod 100 < 20'";
        world.run("internet", loss)?;
        watched.wait_finding("path-loss-az1-az2", Severity::Warning, &["% loss"])?;
        world.run("internet", "nft flush ruleset")?;
        watched.wait_sound(sound)
    })
}
