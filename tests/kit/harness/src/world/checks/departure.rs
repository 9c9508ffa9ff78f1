//! A zone is stopped, its rows are removed, and it is started again.

use anyhow::{Result, ensure};
use serde_json::json;

use super::registration::converged;
use super::routes::new_route;
use crate::wait::wait_for;
use crate::world::ctl::Ctl;
use crate::world::{Report, Side, TwoZones};

/// Kills the second zone, checks the first one without it, removes the second zone's rows as Kube-OVN's script does,
/// and starts the second zone again.
///
/// # Errors
/// If a check fails.
pub fn run(world: &mut TwoZones<'_>, report: &mut Report) -> Result<()> {
    world.zones[1].kill();
    world.nbctl.run("ts-add lonely")?;
    report.check("a zone was killed: the other one gets a new switch", || {
        world.zones[0].wait_switch("lonely", true)
    })?;
    report.check("a zone was killed: its rows stay", || {
        world.zones[0].wait_remote_port("ts-lr2", true)?;
        world.zones[0].wait_learned("192.168.2.1/24", true)
    })?;
    world.nbctl.run("ts-del lonely")?;
    report.check("a zone was killed: a switch is removed", || {
        world.zones[0].wait_switch("lonely", false)
    })?;

    report.check("clean-up: the commands succeed", || clean_up(world, 2))?;
    report.check("clean-up: only the other zone remains", || {
        // A follower of a cluster may lag.
        wait_for("one row of each table", || {
            let zones = world.sb.select("Availability_Zone", json!([]))?;
            let ports = world.sb.select("Port_Binding", json!([]))?;
            let gateways = world.sb.select("Gateway", json!([]))?;
            let encaps = world.sb.select("Encap", json!([]))?;
            let left = [zones.len(), ports.len(), gateways.len(), encaps.len()];
            Ok((left == [1, 1, 1, 1]).then_some(()))
        })
    })?;
    report.check("clean-up: its port and routes are removed", || {
        world.zones[0].wait_learned("192.168.2.1/24", false)?;
        world.zones[0].wait_remote_port("ts-lr2", false)
    })?;
    world.zones[1].start_again()?;
    converged(world, report, "after the zone's return")?;
    new_route(world, report, "10.33.0.0/24", "after the zone's return")
}

/// Removes a zone from its own host: first the rows that refer to the zone, then the row of the zone.
fn clean_up(world: &TwoZones<'_>, number: u8) -> Result<()> {
    let zone = format!("az{number}");
    let remotes = world.interconnect.remotes_of_zone(number, Side::Southbound);
    let sbctl = Ctl::new("ovn-ic-sbctl", "ovn-ic", &remotes)?;
    let find = |table: &str, condition: &str| {
        sbctl.run(&format!(
            "--format=csv --data=bare --no-heading --columns=_uuid find {table} {condition}"
        ))
    };
    let id = find("availability_zone", &format!("name={zone}"))?;
    let id = id.trim();
    ensure!(id.len() == 36, "expected one zone {zone}, got {id:?}");
    let name = sbctl.run(&format!("get availability_zone {id} name"))?;
    ensure!(name.trim() == zone, "expected zone {zone}, got {name}");
    for table in ["Gateway", "Route", "Port_Binding"] {
        let rows = find(table, &format!("availability_zone={id}"))?;
        ensure!(!rows.trim().is_empty(), "no {table} of {zone}");
        for row in rows.split_whitespace() {
            sbctl.run(&format!("destroy {table} {row}"))?;
        }
    }
    sbctl.run(&format!("destroy availability_zone {id}"))?;
    Ok(())
}
