//! Zones of Kube-OVN v1.17 with real packets: OVN 26.03, and the model's line with the sessions of libovsdb.

use anyhow::{Context, Result, ensure};
use test_harness::packets::{Options, Ovn, World, ZONES, in_parallel};

use crate::root::packets::manual::follow_kube_ovn_tutorial;
use crate::root::packets::traffic::{Guard, Traffic, enforce_guard, make_leader};

const LINE: &str = "1.17";
const OVN: Ovn = Ovn::V26_03;
/// The number of switches that Kube-OVN's installer asks for.
const SWITCHES: usize = 3;

/// Zones under their controllers, whose pods ping each other.
struct Zones<'a> {
    world: &'a World,
    traffic: Traffic<'a>,
    /// The number of checks so far.
    checks: u32,
}

impl<'a> Zones<'a> {
    fn start(world: &'a World) -> Result<Self> {
        at_each_zone(world, &format!("start_kube_ovn {LINE}"))?;
        wait_for_ports(world, SWITCHES)?;
        Ok(Self {
            world,
            traffic: Traffic::start(world, Guard::Off)?,
            checks: 0,
        })
    }

    /// Checks that each controller follows the switches, that each `ovn-ic` follows the routes, and that no zone was
    /// rebuilt or has lost a ping. `node` is one that runs.
    fn check(&mut self, node: &str, step: &str) -> Result<()> {
        self.checks += 1;
        let mark = format!("check={}", self.checks);
        let mut check = || {
            let set =
                format!("ovn-ic-nbctl --no-leader-only set Transit_Switch ts external_ids:{mark}");
            self.world.run_until_ok(node, &set)?;
            at_each_zone(
                self.world,
                &format!("await grep -w {mark} switches; await_round"),
            )?;
            self.traffic.learn_subnet()?;
            at_each_zone(self.world, "not grep 'removing the zone' controller.log")?;
            self.traffic.check_none_lost()
        };
        check().with_context(|| format!("after {step}"))
    }
}

fn at_each_zone(world: &World, line: &str) -> Result<()> {
    in_parallel(&ZONES, |zone| world.run(&format!("az{zone}"), line)).map(drop)
}

/// Waits until each zone has a port with a gateway on each of this number of switches, and a route through it to each
/// other zone.
fn wait_for_ports(world: &World, switches: usize) -> Result<()> {
    let ports = r#"icsb --bare --columns=logical_port find Port_Binding 'gateway!=""' | grep -c ."#;
    world.run_until_ok(
        "db1",
        &format!("{ports} | grep -x {}", switches * ZONES.len()),
    )?;
    let routes = r"ovn-nbctl lr-route-list router | grep -c '\.0\.0/16 .*learned'";
    let count = switches * (ZONES.len() - 1);
    in_parallel(&ZONES, |zone| {
        world.run_until_ok(&format!("az{zone}"), &format!("{routes} | grep -x {count}"))?;
        world.run(&format!("az{zone}"), "ovn-nbctl --wait=hv sync")
    })?;
    world.wait_all_reach()
}

fn migrate(zones: &mut Zones, nodes: u8) -> Result<()> {
    for node in (1..=nodes).map(|number| format!("db{number}")) {
        let replace = "stop_ovsdb_servers; start_database; await ovn-ic-db health";
        zones.world.run(&node, replace)?;
        zones.check(&node, &format!("the migration of {node}"))?;
    }
    Ok(())
}

fn fail_over(zones: &mut Zones, nodes: u8) -> Result<()> {
    let world = zones.world;
    if nodes > 1 {
        make_leader(world, 2)?;
        zones.check("db1", "a transfer of the leadership")?;
        make_leader(world, 1)?;
    }
    world.run("db1", "stop database KILL")?;
    if nodes > 1 {
        zones.check("db2", "the leader's death")?;
    }
    world.run("db1", "start_database; await ovn-ic-db health")?;
    zones.check("db1", "the return of the killed node")
}

/// All zones rebuild themselves for a new switch, which the guard must allow.
fn add_switch(world: &World) -> Result<()> {
    world.run("db1", "add_kube_ovn_switch tsnew 169.254.200.0/24")?;
    wait_for_ports(world, SWITCHES + 1)?;
    at_each_zone(world, "grep 'removing the zone' controller.log")?;
    world.run_until_ok("db1", "ovn-ic-db doctor").map(drop)
}

/// The guard refuses a controller's transaction for another zone. `doctor` then warns for five minutes.
fn remove_another_zone(world: &World) -> Result<()> {
    let remove = r#"libovsdb remove az2 "$(setting ic-db-host "$(<configmap)")""#;
    let output = world.output("az3", remove)?;
    ensure!(output.stderr.contains("permission error"), "{output}");
    Ok(())
}

fn take_over_from_ovsdb_server(nodes: u8) -> Result<()> {
    let options = Options {
        ovn: OVN,
        nodes,
        variables: vec![("TS_NUM", SWITCHES.to_string())],
        starts_with_ovsdb_server: true,
        ..Options::default()
    };
    World::start(&options)?.with_logs(|world| {
        let zones = &mut Zones::start(world)?;
        migrate(zones, nodes)?;
        fail_over(zones, nodes)?;
        enforce_guard(world)?;
        zones.check("db1", "the guard's enforcement")?;
        add_switch(world)?;
        remove_another_zone(world)
    })
}

#[test]
#[ignore = "needs Debian's unstable suite: make soak"]
fn tutorial_works_on_one_node() -> Result<()> {
    follow_kube_ovn_tutorial(LINE, OVN, 1)
}

#[test]
#[ignore = "needs Debian's unstable suite: make soak"]
fn tutorial_works_on_three_nodes() -> Result<()> {
    follow_kube_ovn_tutorial(LINE, OVN, 3)
}

#[test]
#[ignore = "needs Debian's unstable suite: make soak"]
fn migration_crash_and_guard_rebuild_no_zone_on_one_node() -> Result<()> {
    take_over_from_ovsdb_server(1)
}

#[test]
#[ignore = "needs Debian's unstable suite: make soak"]
fn migration_failover_and_guard_rebuild_no_zone_on_three_nodes() -> Result<()> {
    take_over_from_ovsdb_server(3)
}
