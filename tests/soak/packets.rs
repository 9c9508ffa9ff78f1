//! The guard and changes of hosts with real packets, in the combinations that `make test` leaves out.

use anyhow::{Context, Result};
use test_harness::packets::Ovn;

use crate::root::packets::hosts::{
    grow_from_one_node, move_to_new_hosts, replace_dead_node, shrink_to_one_node,
};
use crate::root::packets::traffic::Guard;
use crate::root::packets::{guard, hand_over, zones};

#[test]
#[ignore = "takes minutes: make soak"]
fn accidents_cost_no_ping_with_any_release_and_number_of_nodes() -> Result<()> {
    for ovn in [Ovn::Installed, Ovn::Newer, Ovn::V26_03, Ovn::V26_09] {
        for nodes in [1, 3] {
            guard::play(ovn, nodes, nodes > 1)
                .with_context(|| format!("{ovn:?} on {nodes} nodes"))?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs Debian's unstable suite: make soak"]
fn losses_are_named_with_ovn_26_03() -> Result<()> {
    zones::play(Ovn::V26_03)
}

#[test]
#[ignore = "needs Debian's experimental suite: make soak"]
fn losses_are_named_with_ovn_26_09() -> Result<()> {
    zones::play(Ovn::V26_09)
}

#[test]
#[ignore = "a variant of a slow test: make soak"]
fn each_zone_knows_another_member_without_tls_and_the_guard() -> Result<()> {
    hand_over::play(Guard::Off, None)
}

#[test]
#[ignore = "takes minutes: make soak"]
fn hosts_change_without_the_guard() -> Result<()> {
    replace_dead_node(Guard::Off).context("replace")?;
    move_to_new_hosts(Guard::Off, true).context("move")?;
    grow_from_one_node(Guard::Off).context("grow")
}

#[test]
#[ignore = "takes minutes: make soak"]
fn three_nodes_become_one_under_the_guard() -> Result<()> {
    shrink_to_one_node(Guard::Enforcing)
}

#[test]
#[ignore = "takes minutes: make soak"]
fn cluster_moves_without_a_virtual_address() -> Result<()> {
    move_to_new_hosts(Guard::Off, false)?;
    move_to_new_hosts(Guard::Enforcing, false)
}
