//! The other worlds of `root::packets::tunnels`, and sound zones that must never raise an alarm.

use std::time::Duration;

use anyhow::{Result, ensure};
use ic_view::view::Severity;
use test_harness::packets::{Options, World};

use crate::root::packets::tunnels::{
    Watched, dead_gateway, firewall, loss, past_alarms, play, restart_of_all_servers, small_mtu,
};

/// Longer than a fault needs to become a finding and an event.
const QUIET: Duration = Duration::from_secs(30);

fn check_no_alarm(world: &World) -> Result<()> {
    std::thread::sleep(QUIET);
    let alarms = past_alarms(world)?;
    ensure!(alarms.is_empty(), "{alarms:#?}");
    Ok(())
}

fn restarts(watched: &Watched) -> Result<()> {
    restart_of_all_servers(watched)?;
    watched.world.run("az2", "stop publisher KILL")?;
    watched.wait_sound("The tunnels answer from az1")?;
    check_no_alarm(watched.world)?;
    watched.world.run("az2", "start_publisher")?;
    watched.wait_all_answer()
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

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn two_zones_on_one_node() -> Result<()> {
    all_faults(2, 1)
}

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn two_zones_on_three_nodes() -> Result<()> {
    all_faults(2, 3)
}

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn three_zones_on_one_node() -> Result<()> {
    all_faults(3, 1)
}

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn three_zones_on_three_nodes() -> Result<()> {
    all_faults(3, 3)
}

/// Plays a set-up that is silent on purpose. Its warning can be accepted, and it raises no alarm when publishers stop.
fn silent_on_purpose(host: &str, step: &str, key: &str) -> Result<()> {
    World::start(&Options::default())?.with_logs(|world| {
        world.run(host, step)?;
        world.run("internet", "start_publishers")?;
        world.wait_reaches("pod1", "10.17.0.2")?;
        let watched = Watched {
            world,
            nodes: 1,
            zones: 3,
        };
        watched.wait_finding(key, Severity::Warning, &["admits only pods"])?;
        world.run(
            "db1",
            &format!("ovn-ic-db doctor accept {key}; await ovn-ic-db doctor"),
        )?;
        world.run(
            "db1",
            "stop database KILL; start_database; await ovn-ic-db health",
        )?;
        check_no_alarm(world)?;
        world.run(
            "internet",
            "for host in az1 az2; do on $host bash -ec 'stop publisher'; done",
        )?;
        std::thread::sleep(QUIET);
        check_no_alarm(world)
    })
}

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn policy_admits_only_pods() -> Result<()> {
    let policy = "ovn-nbctl --wait=hv acl-add ts to-lport 100 'outport == \"ts-az2\" && ip4 && ip4.src != 10.0.0.0/8' drop";
    silent_on_purpose("az2", policy, "gateway-silent-az2")
}

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn spokes_are_isolated() -> Result<()> {
    let firewall = "drop 'ip saddr { 192.0.2.2, 192.0.2.3 } ip daddr { 192.0.2.2, 192.0.2.3 }'";
    silent_on_purpose("internet", firewall, "path-silent-az2-az3")
}

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn rotated_gateways_fail_over() -> Result<()> {
    World::start_production(&Options::default())?.with_logs(|world| {
        let watched = Watched {
            world,
            nodes: 1,
            zones: 2,
        };
        let all_answer = || watched.wait_sound("The tunnels answer: 6 of 6 paths were tested.");
        let sockets = "ss -0p | grep -c ovn-ic-db || true";
        world.run("internet", "start_publishers")?;
        all_answer()?;
        ensure!(world.run("az2b", sockets)? == "1\n");
        world.run("az2", "demote_second_gateway")?;
        world.run_until_ok("az2b", &format!("[ $({sockets}) = 0 ]"))?;
        all_answer()?;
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
