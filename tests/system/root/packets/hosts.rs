//! Runs the manual's procedures for changing hosts verbatim, while zones ping each other and exchange subnets.

use anyhow::{Result, ensure};
use test_harness::manual::steps;
use test_harness::packets::{Options, VIRTUAL_ADDRESS, World, ZONES, host_address};

use crate::root::packets::traffic::{Guard, Traffic, connect_zone, make_leader, nodes};

/// Types a section, and checks the zones after each command that does more than edit settings.
fn follow(world: &World, traffic: &mut Traffic<'_>, link: &str) -> Result<()> {
    for step in steps(link)? {
        world.type_in(&step)?;
        let edits = ["ovn-ic-db-node set ", "ovn-ic-db-node copy-to "];
        if !edits.iter().any(|edit| step.command.starts_with(edit)) {
            let node = (1..)
                .zip("ABCDEF".chars())
                .find(|(_, name)| step.host.starts_with(*name));
            let stopped = node.filter(|_| step.command.starts_with("ovn-ic-db-node "));
            let stopped = stopped.map(|(number, _)| host_address(100 + number));
            let step = format!("{}# {}", step.host, step.command);
            traffic.check_except(&step, stopped.as_deref())?;
        }
    }
    Ok(())
}

/// Starts a world with `nodes` nodes, and empty hosts up to the number `hosts`.
fn start(nodes: u8, hosts: u8) -> Result<World> {
    let world = World::start(&Options {
        nodes,
        ..Options::default()
    })?;
    for host in nodes + 1..=hosts {
        world.add_host(&format!("db{host}"), 100 + host)?;
    }
    Ok(world)
}

fn wait_for_doctor(world: &World, node: &str, condition: &str) -> Result<()> {
    let line =
        format!("ovn-ic-db doctor >doctor.txt || true; cat doctor.txt; {condition} doctor.txt");
    world.run_until_ok(node, &line).map(drop)
}

pub fn replace_dead_node(guard: Guard) -> Result<()> {
    start(3, 4)?.with_logs(|world| {
        let traffic = &mut Traffic::start(world, guard)?;
        let lose_disk = "stop database KILL; rm ovn_ic_?b_db.db";
        make_leader(world, 3)?;
        traffic.check("a transfer of the leadership")?;
        world.run("db3", lose_disk)?;
        traffic.check("the leader's death")?;
        follow(
            world,
            traffic,
            "nodes.md#replace-a-node-at-the-same-address",
        )?;

        world.run("db3", lose_disk)?;
        follow(world, traffic, "nodes.md#replace-a-node-at-a-new-address")?;
        // No zone has its address.
        make_leader(world, 4)?;
        traffic.check("the new node has become the leader")?;
        let list = nodes(&[1, 2, 4]).join(",");
        wait_for_doctor(world, "db1", &format!("grep NODE_IPS={list}"))?;
        follow(world, traffic, "nodes.md#clear-the-node_ips-warning")?;
        wait_for_doctor(world, "db1", "not grep NODE_IPS")
    })
}

/// Moves the address away from `db1`. A zone that is still connected then would notice it only with its next probe.
fn move_virtual_address(world: &World) -> Result<()> {
    for step in steps("nodes.md#point-the-zones-at-the-new-nodes")? {
        if step.command.starts_with("ip address del") {
            let open = world.run(
                "db1",
                &format!("ss -Htn state established src {VIRTUAL_ADDRESS}"),
            )?;
            ensure!(open.is_empty(), "zones are still connected:\n{open}");
        }
        world.type_in(&step)?;
    }
    Ok(())
}

pub fn move_to_new_hosts(guard: Guard, has_virtual_address: bool) -> Result<()> {
    start(3, 6)?.with_logs(|world| {
        if has_virtual_address {
            world.run(
                "db1",
                &format!("ip address add {VIRTUAL_ADDRESS}/32 dev mgmt"),
            )?;
            for zone in ZONES {
                connect_zone(world, zone, &[VIRTUAL_ADDRESS.to_owned()])?;
            }
        }
        let traffic = &mut Traffic::start(world, guard)?;
        follow(world, traffic, "nodes.md#move-to-three-new-hosts")?;
        if has_virtual_address {
            // The address moves from one follower to another. An update in between would make the zones notice it.
            make_leader(world, 2)?;
            traffic.check("a transfer of the leadership")?;
            move_virtual_address(world)?;
            traffic.check_except("the move of the virtual address", Some(VIRTUAL_ADDRESS))?;
        } else {
            for zone in ZONES {
                connect_zone(world, zone, &nodes(&[4, 5, 6]))?;
                traffic.check(&format!("az{zone} has got the new addresses"))?;
            }
        }
        follow(world, traffic, "nodes.md#remove-the-old-nodes")?;
        wait_for_doctor(world, "db4", "not grep NODE_IPS")
    })
}

pub fn grow_from_one_node(guard: Guard) -> Result<()> {
    start(1, 3)?.with_logs(|world| {
        let traffic = &mut Traffic::start(world, guard)?;
        world.follow("nodes.md#grow-from-one-node-to-three")?;
        // The zones have no server during the restart.
        traffic.learn_subnet()?;
        follow(world, traffic, "nodes.md#start-the-new-nodes")?;
        make_leader(world, 2)?;
        traffic.check("a new node has become the leader")?;
        for zone in ZONES {
            connect_zone(world, zone, &nodes(&[1, 2, 3]))?;
            traffic.check(&format!("az{zone} has got all addresses"))?;
        }
        world.run("db1", "stop database KILL")?;
        traffic.check("the death of the first node")
    })
}

pub fn shrink_to_one_node(guard: Guard) -> Result<()> {
    start(3, 3)?.with_logs(|world| {
        let traffic = &mut Traffic::start(world, guard)?;
        for zone in ZONES {
            connect_zone(world, zone, &nodes(&[1]))?;
        }
        world.follow("nodes.md#shrink-to-one-node")?;
        // The zones have no server during the restart.
        traffic.learn_subnet()?;
        traffic.check("the restart of the last node")?;
        wait_for_doctor(world, "db1", "not grep NODE_IPS")
    })
}

#[test]
fn dead_node_is_replaced_under_the_guard() -> Result<()> {
    replace_dead_node(Guard::Enforcing)
}

#[test]
fn cluster_moves_with_its_virtual_address_under_the_guard() -> Result<()> {
    move_to_new_hosts(Guard::Enforcing, true)
}

#[test]
fn one_node_becomes_three_under_the_guard() -> Result<()> {
    grow_from_one_node(Guard::Enforcing)
}
