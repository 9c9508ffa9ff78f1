//! What only the newest OVN releases do: their bugs, and the two sessions of a standby.

use anyhow::{Context, Result};
use test_harness::packets::{Options, Ovn, World};

use crate::root::packets::evidence::ZONES;
use crate::root::packets::zones::expect;

const SERVER: &str = "--host 198.51.100.101";

/// Waits until `doctor --zone` names a fault of az2, and runs the one command that it prints for that zone.
fn follow_advice(world: &World, key: &str, command: &str) -> Result<()> {
    let doctor = format!("ovn-ic-db doctor {SERVER} {ZONES}");
    expect(world, &doctor, 1, key)?;
    let shown = world.output("az1", &doctor)?.to_string();
    let mut lines = shown
        .lines()
        .filter_map(|line| line.trim().strip_prefix("az2$ "));
    let line = lines.find(|line| line.contains(command));
    world.run(
        "az2",
        line.with_context(|| format!("no command in {shown}"))?,
    )?;
    Ok(())
}

fn wait_until_sound(world: &World) -> Result<()> {
    let doctor = format!("ovn-ic-db doctor {SERVER} {ZONES}");
    expect(world, &doctor, 0, "succeed in 6 of 6 directions")?;
    world.wait_all_reach()
}

/// OVN 26.09 misses a key only by chance, so the test removes one while `ovn-ic` is paused.
fn missing_key_is_named(world: &World) -> Result<()> {
    world.run(
        "az2",
        "ovn-appctl -t ovn-ic pause && ovn-nbctl remove Logical_Switch ts other_config requested-tnl-key",
    )?;
    follow_advice(world, "tunnel-key-missing-az2", "requested-tnl-key")?;
    wait_until_sound(world)?;
    world.run("az2", "ovn-appctl -t ovn-ic resume").map(drop)
}

fn same_port_name_is_named(world: &World) -> Result<()> {
    world.run(
        "az2",
        "stop ovn-ic && ovn-nbctl lsp-del ts-az1 -- set Logical_Switch_Port ts-az2 name=ts-az1 && start_ic",
    )?;
    follow_advice(world, "zone-collision-az2", "name=")?;
    wait_until_sound(world)
}

fn limit_of_keys_is_named(world: &World) -> Result<()> {
    world.run(
        "az2",
        "ovn-nbctl $(printf -- '-- ls-add net%d ' $(seq 1030))",
    )?;
    follow_advice(world, "zone-out-of-keys-az2", "ic-vxlan_mode")?;
    world.run("az2", "ovn-appctl -t ovn-northd inc-engine/recompute")?;
    world.run_until_ok(
        "az2",
        "test $(ovn-sbctl list Datapath_Binding | grep -c ^_uuid) -gt 1030",
    )?;
    wait_until_sound(world)
}

#[test]
#[ignore = "needs Debian's experimental suite: make soak"]
fn printed_commands_cure_the_faults_of_ovn_26_09() -> Result<()> {
    let options = Options {
        ovn: Ovn::V26_09,
        ..Options::default()
    };
    World::start(&options)?.with_logs(|world| {
        missing_key_is_named(world)?;
        same_port_name_is_named(world)?;
        limit_of_keys_is_named(world)
    })
}

/// The standby is on the host of az1's active `ovn-ic`. Two further zones are registered, and never connect.
#[test]
#[ignore = "needs Debian's experimental suite: make soak"]
fn standby_of_ovn_26_09_counts_once() -> Result<()> {
    let options = Options {
        ovn: Ovn::V26_09,
        ..Options::default()
    };
    World::start(&options)?.with_logs(|world| {
        world.run(
            "az1",
            r#"daemon standby ovn-ic --ic-nb-db="$OVN_IC_NB_DB" --ic-sb-db="$OVN_IC_SB_DB""#,
        )?;
        world.run(
            "db1",
            "ovn-ic-sbctl create Availability_Zone name=dead1 -- create Availability_Zone name=dead2",
        )?;
        expect(world, &format!("ovn-ic-db doctor {SERVER}"), 1, "1 of dead1 and dead2")
    })
}
