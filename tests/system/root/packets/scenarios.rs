//! What happens to the packets when the database fails, and when routes change.

use anyhow::{Result, ensure};
use test_harness::packets::{Options, Ovn, World, in_parallel};
use test_harness::wait::eventually;

fn play(ovn: Ovn, nodes: u8, scenarios: &[fn(&World) -> Result<()>]) -> Result<()> {
    let options = Options {
        ovn,
        nodes,
        ..Options::default()
    };
    let world = World::start(&options)?;
    world.with_logs(|world| scenarios.iter().try_for_each(|scenario| scenario(world)))
}

fn packets_are_tunnelled(world: &World) -> Result<()> {
    eventually(|| {
        world.wait_reaches("pod1", "10.17.0.2")?;
        let flows = world.run("az1", "ovs-appctl dpctl/dump-flows")?;
        let is_tunnel = |flow: &str| flow.contains("dst=192.0.2.2") && flow.contains("geneve(");
        ensure!(flows.lines().any(is_tunnel), "no Geneve to az2:\n{flows}");
        Ok(())
    })
}

/// Adds a pod whose subnet comes later, and waits until the switch has handled the new device.
fn plug_pod(world: &World, zone: &str, pod: &str, network: &str) -> Result<()> {
    let line = format!(
        "plug_pod {pod} {network}.0.1/16 {network}.0.2
        await eval 'ip -6 route show table local dev {pod} | grep ^local'
        ovs-appctl revalidator/wait; ovs-appctl revalidator/wait"
    );
    world.run(zone, &line).map(drop)
}

fn death_of_the_database_loses_no_ping(world: &World) -> Result<()> {
    plug_pod(world, "az2", "new", "10.30")?;
    let mut pings = world.start_pings("pod1", "10.17.0.2")?;
    world.run("db1", "stop database KILL")?;
    world.run("az2", "add_network new 10.30.0.1/16 10.30.0.2")?;
    world.wait_reaches("pod2", "10.30.0.2")?;
    ensure!(
        !world.reaches("pod1", "10.30.0.2")?,
        "a subnet was learned without the database"
    );
    world.run("db1", "start_database")?;
    world.wait_reaches("pod1", "10.30.0.2")?;
    pings.check_none_lost()
}

fn changes_of_leader_lose_no_ping(world: &World) -> Result<()> {
    plug_pod(world, "az2", "new", "10.30")?;
    plug_pod(world, "az3", "newer", "10.31")?;
    let mut pings = world.start_pings("pod1", "10.17.0.2")?;
    let killed = world.leader()?;
    world.run(&killed, "stop database KILL")?;
    world.run("az2", "add_network new 10.30.0.1/16 10.30.0.2")?;
    world.wait_reaches("pod1", "10.30.0.2")?;
    world.run(&killed, "start_database; await ovn-ic-db health")?;
    // An election on a busy machine may interrupt a transfer.
    world.run(&killed, "await ovn-ic-db cluster transfer-leader $LOCAL_IP")?;
    world.run("az3", "add_network newer 10.31.0.1/16 10.31.0.2")?;
    world.wait_reaches("pod1", "10.31.0.2")?;
    pings.check_none_lost()
}

fn withdrawn_subnet_is_cut_off(world: &World) -> Result<()> {
    let mut withdrawn = world.start_pings("pod3", "10.30.0.2")?;
    let mut other = world.start_pings("pod1", "10.17.0.2")?;
    world.run("az2", "filter_routes 10.30.0.0/16")?;
    // The datapath's cached flows follow in the next whole round of the revalidator.
    let applied = "await not eval 'ovn-nbctl lr-route-list router | grep -F 10.30.'
        ovn-nbctl --wait=hv sync; ovs-appctl revalidator/wait; ovs-appctl revalidator/wait";
    in_parallel(&["az1", "az3"], |zone| world.run(zone, applied))?;
    world.wait_cut_off("pod1", "10.30.0.2")?;
    world.wait_cut_off("pod3", "10.30.0.2")?;
    world.wait_ping_handled("pod3")?;
    world.run("az2", "filter_routes 10.99.0.0/16")?;
    ensure!(!withdrawn.lost()?.is_empty(), "no loss was counted");
    other.check_none_lost()
}

fn manual_routes_work(world: &World) -> Result<()> {
    world.run("az1", "route_by_hand")?;
    world.run("az3", "route_by_hand 1")?;
    world.wait_cut_off("pod1", "10.18.0.2")?;
    world.run("az1", "route_by_hand 3")?;
    world.wait_reaches("pod1", "10.18.0.2")?;
    world.wait_cut_off("pod1", "10.17.0.2")
}

const ON_ONE_NODE: &[fn(&World) -> Result<()>] = &[
    packets_are_tunnelled,
    death_of_the_database_loses_no_ping,
    withdrawn_subnet_is_cut_off,
    manual_routes_work,
];

const ON_THREE_NODES: &[fn(&World) -> Result<()>] = &[
    changes_of_leader_lose_no_ping,
    withdrawn_subnet_is_cut_off,
    manual_routes_work,
];

#[test]
fn one_node_with_ovn_23_03() -> Result<()> {
    play(Ovn::Installed, 1, ON_ONE_NODE)
}

#[test]
fn one_node_with_ovn_25_03() -> Result<()> {
    play(Ovn::Newer, 1, ON_ONE_NODE)
}

#[test]
fn three_nodes_with_ovn_23_03() -> Result<()> {
    play(Ovn::Installed, 3, ON_THREE_NODES)
}

#[test]
fn three_nodes_with_ovn_25_03() -> Result<()> {
    play(Ovn::Newer, 3, ON_THREE_NODES)
}
