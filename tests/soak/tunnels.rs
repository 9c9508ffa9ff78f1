//! The other worlds of `root::packets::tunnels`, and sound zones that must never raise an alarm.

use std::time::Duration;

use anyhow::{Result, ensure};
use ic_view::view::Severity;
use test_harness::packets::{Options, Ovn, World};

use crate::root::packets::catalogue::{self, Round};
use crate::root::packets::entry::{self, Class};
use crate::root::packets::tunnels::{
    Watched, check_no_past_alarm, dead_gateway, firewall, guarded, in_world, loss, past_alarms,
    play, restart_of_all_servers, small_mtu,
};

/// Longer than a fault needs to become a finding and an event.
const QUIET: Duration = Duration::from_secs(30);

fn check_no_alarm(world: &World) -> Result<()> {
    std::thread::sleep(QUIET);
    check_no_past_alarm(world)
}

fn restarts(watched: &Watched) -> Result<()> {
    restart_of_all_servers(watched)?;
    watched.world.run("az2", "stop publisher KILL")?;
    watched.wait_sound("The tunnels answer from az1")?;
    check_no_alarm(watched.world)?;
    watched.world.run("az2", "start_publisher")?;
    watched.wait_all_answer()
}

/// Moves the port of az2 to a new gateway, which then dies. A gateway that sees no other node of its zone takes itself
/// for cut off, so there is a third.
fn failover(watched: &Watched) -> Result<()> {
    let world = watched.world;
    world.run("internet", "add_host az2b 12; add_host az2c 32")?;
    for (host, priority) in [("az2c", 5), ("az2b", 20)] {
        let gateway = format!("ovn-nbctl lrp-set-gateway-chassis az2-ts gw-{host} {priority}");
        world.run(
            host,
            &format!("start_gateway az2; start_publisher; {gateway}"),
        )?;
    }
    world.run(
        "az2b",
        "await_active az2b ts; await grep 'tests [12] path' publisher.log",
    )?;
    watched.wait_all_answer()?;
    world.run(
        "az2b",
        "stop publisher KILL; crash_gateway; await_active az2 ts",
    )?;
    watched.wait_all_answer()?;
    check_no_alarm(world)
}

fn all_faults(zones: u8, nodes: u8) -> Result<()> {
    let has_alarms = |it: &Watched| {
        ensure!(
            !past_alarms(it.world)?.is_empty(),
            "the events do not show alarms"
        );
        Ok(())
    };
    play(
        zones,
        nodes,
        &[
            restarts,
            dead_gateway,
            firewall,
            loss,
            small_mtu,
            has_alarms,
        ],
    )
}

/// Checks a set-up that is silent on purpose. Its warning can be accepted, and it raises no alarm when publishers stop.
fn silent_on_purpose(watched: &Watched, key: &str) -> Result<()> {
    let world = watched.world;
    world.run("internet", "start_publishers")?;
    world.wait_reaches("pod1", "10.17.0.2")?;
    watched.wait_finding(key, Severity::Warning, &["admits only pods"])?;
    world.run(
        "db1",
        &format!("ovn-ic-db doctor accept {key}; await ovn-ic-db doctor"),
    )?;
    for step in [
        "stop database KILL",
        "start_database",
        "await ovn-ic-db health",
    ] {
        watched
            .nodes()
            .try_for_each(|node| world.run(&node, step).map(drop))?;
    }
    check_no_alarm(world)?;
    world.run(
        "internet",
        "for host in az1 az2; do on $host bash -ec 'stop publisher'; done",
    )?;
    std::thread::sleep(QUIET);
    check_no_alarm(world)
}

fn policy_admits_only_pods(watched: &Watched) -> Result<()> {
    let policy = "ovn-nbctl --wait=hv acl-add ts to-lport 100 'outport == \"ts-az2\" && ip4 && ip4.src != 10.0.0.0/8' drop";
    watched.world.run("az2", policy)?;
    silent_on_purpose(watched, &watched.about_az2("silent"))
}

fn spokes_are_isolated(watched: &Watched) -> Result<()> {
    let firewall = "drop 'ip saddr { 192.0.2.2, 192.0.2.3 } ip daddr { 192.0.2.2, 192.0.2.3 }'";
    watched.world.run("internet", firewall)?;
    silent_on_purpose(watched, "path-silent-az2-az3")
}

fn rotated_gateways(nodes: u8) -> Result<()> {
    World::start_production(&guarded(nodes))?.with_logs(|world| {
        let watched = Watched {
            world,
            nodes,
            zones: 2,
        };
        let all_answer = || watched.wait_sound("The tunnels answer: 6 of 6 paths were tested.");
        let sockets = "ss -0p | grep -c ovn-ic-db || true";
        world.run("internet", "start_publishers")?;
        all_answer()?;
        ensure!(world.run("az2b", sockets)? == "1\n");
        world.run("az2", "demote_second_gateway")?;
        world.run_until_ok("az2b", "tail -n1 publisher.log | grep 'is a standby'")?;
        all_answer()?;
        // The marked packets need no socket of their own.
        ensure!(world.run("az2", sockets)? == "1\n");
        world.run(
            "az2",
            "stop publisher KILL; crash_gateway; await_active az2b ts ts1 ts2",
        )?;
        world.run_until_ok("az2b", "tail -n1 publisher.log | grep 'tests 3 paths'")?;
        all_answer()?;
        check_no_alarm(world)?;
        // Both gateways of az1 and all three switches have the same cause.
        world.run(
            "internet",
            "drop 'ip saddr { 192.0.2.1, 192.0.2.11 } ip daddr 192.0.2.12 udp dport 6081'",
        )?;
        watched.wait_finding(
            "path-down-az1-az2",
            Severity::Critical,
            &["az1 (az1-gw and az1b-gw) and az2 (az2b-gw)"],
        )?;
        world.run("internet", "nft flush ruleset")?;
        all_answer()
    })
}

/// Plays each healthy entry of the catalogue with the newest release that it names, or else the installed one.
fn healthy_entries(nodes: u8) -> Result<()> {
    let entries = entry::catalogue()?;
    let healthy = entries.iter().filter(|it| it.class == Class::Healthy);
    let rounds = healthy.flat_map(|entry| {
        let options = Options {
            ovn: entry.releases.last().copied().unwrap_or(Ovn::Installed),
            ..guarded(nodes)
        };
        Round::all(&[entry], &options)
    });
    catalogue::play(&rounds.collect::<Vec<_>>(), 2)
}

/// Makes a test of each scenario for a single node, and one for a cluster.
macro_rules! on_one_node_and_three {
    ($($name:ident: $scenario:expr,)*) => {$(
        mod $name {
            use super::*;

            #[test]
            #[ignore = "waits for minutes of real time: make soak"]
            fn on_one_node() -> Result<()> {
                ($scenario)(1)
            }

            #[test]
            #[ignore = "waits for minutes of real time: make soak"]
            fn on_three_nodes() -> Result<()> {
                ($scenario)(3)
            }
        }
    )*};
}

on_one_node_and_three! {
    faults_of_two_zones: |nodes| all_faults(2, nodes),
    faults_of_three_zones: |nodes| all_faults(3, nodes),
    failover_with_two_zones: |nodes| play(2, nodes, &[failover]),
    failover_with_three_zones: |nodes| play(3, nodes, &[failover]),
    policy_with_two_zones: |nodes| in_world(2, nodes, policy_admits_only_pods),
    policy_with_three_zones: |nodes| in_world(3, nodes, policy_admits_only_pods),
    isolated_spokes: |nodes| in_world(3, nodes, spokes_are_isolated),
    rotated_gateways: rotated_gateways,
    healthy_entries: healthy_entries,
}
