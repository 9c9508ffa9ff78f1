//! The zones are upgraded from OVN 23.03 to 25.03, one after the other. The newer `ovn-ic` also writes route tags,
//! the router of each route, and sequence numbers.
//!
//! The interconnection schemas of 25.03 have no tables for transit routers or for health checks of load balancers.

use anyhow::{Context, Result};
use serde_json::json;

use super::registration::converged;
use super::routes::new_route;
use crate::packets::Ovn;
use crate::world::ctl::Ctl;
use crate::world::database::{entry, uuid};
use crate::world::{Report, Side, TwoZones, newer_ovn};

/// The route that the second zone advertises with a tag.
const TAGGED: &str = "10.50.0.0/24";

/// Upgrades the second zone, and checks it beside the older one.
///
/// # Errors
/// If a check fails.
pub fn one_zone(world: &mut TwoZones<'_>, report: &mut Report) -> Result<()> {
    world.zones[1].upgrade(Ovn::Newer)?;
    advertise_tag(world, report)?;
    learn_from_older_zone(world, report)?;
    converged(world, report, "mixed releases")?;
    let nbctl = newer_nbctl(world)?;
    nbctl.run("set IC_NB_Global . nb_ic_cfg=1")?;
    report.check("the newer zone confirms a sequence number", || {
        let confirmed = json!([["name", "==", "az2"], ["nb_ic_cfg", "==", 1]]);
        world
            .sb
            .wait_for("the number", "Availability_Zone", confirmed, |rows| {
                rows.len() == 1
            })
    })?;
    Ok(())
}

/// Upgrades the first zone too, and checks what needs the newer release in both zones.
///
/// # Errors
/// If a check fails.
pub fn other_zone(world: &mut TwoZones<'_>, report: &mut Report) -> Result<()> {
    let nbctl = newer_nbctl(world)?;
    report.transcribe(&nbctl.run("get IC_NB_Global . nb_ic_cfg sb_ic_cfg")?);
    world.zones[0].upgrade(Ovn::Newer)?;
    report.check("after the upgrade, both zones confirm it", || {
        nbctl.run("wait-until IC_NB_Global . sb_ic_cfg=1")
    })?;
    report.check("ovn-ic-nbctl --wait=sb sync", || {
        nbctl.run("--wait=sb sync")
    })?;
    report.transcribe(&nbctl.run("get IC_NB_Global . nb_ic_cfg sb_ic_cfg")?);
    converged(world, report, "after the upgrade")?;
    new_route(world, report, "10.34.0.0/24", "after the upgrade")?;
    filter_by_tag(world, report)
}

fn newer_nbctl(world: &TwoZones<'_>) -> Result<Ctl> {
    newer_ovn::ctl(
        "ovn-ic-nbctl",
        &world.interconnect.remotes(Side::Northbound),
    )
}

/// Checks the remedy in docs/user/reference/schemas.md: OVN 25.03.0 ignores routes without `lr-id`, which 23.03 does not write.
fn learn_from_older_zone(world: &mut TwoZones<'_>, report: &mut Report) -> Result<()> {
    let subnet = "192.168.1.1/24";
    let routes = world
        .sb
        .select("Route", json!([["ip_prefix", "==", subnet]]))?;
    let route = routes
        .first()
        .context("the first zone advertises no subnet")?;
    // On Debian 13, the installed release writes it too.
    if entry(route, "external_ids", "lr-id").is_none() {
        report.check("the newer zone drops a route without lr-id", || {
            world.zones[1].wait_learned(subnet, false)
        })?;
        let router = world.zones[0].nbctl.run("get Logical_Router lr1 _uuid")?;
        let route = uuid(route, "_uuid");
        world
            .sbctl
            .run(&format!("set Route {route} external_ids:lr-id={router}"))?;
    }
    report.check("the newer zone learns a route with lr-id", || {
        world.zones[1].wait_learned(subnet, true)
    })
}

fn advertise_tag(world: &mut TwoZones<'_>, report: &mut Report) -> Result<()> {
    let [older, newer] = &mut world.zones;
    newer.nbctl.run(&format!(
        "set Logical_Router_Port lr2-ts options:ic-route-tag=blue -- lr-route-add lr2 {TAGGED} 192.168.2.10"
    ))?;
    report.check("the newer zone advertises a route with a tag", || {
        let route = json!([["ip_prefix", "==", TAGGED]]);
        world.sb.wait_for("the tag", "Route", route, |rows| {
            rows.len() == 1 && entry(&rows[0], "external_ids", "ic-route-tag") == Some("blue")
        })
    })?;
    report.check("the older zone learns a route with a tag", || {
        older.wait_learned(TAGGED, true)
    })
}

fn filter_by_tag(world: &mut TwoZones<'_>, report: &mut Report) -> Result<()> {
    let [first, second] = &mut world.zones;
    first
        .nbctl
        .run("set Logical_Router_Port lr1-ts options:ic-route-filter-tag=blue")?;
    report.check("a route with a filtered tag is removed", || {
        first.wait_learned(TAGGED, false)
    })?;
    second
        .nbctl
        .run("set Logical_Router_Port lr2-ts options:ic-route-tag=green")?;
    report.check("a route is learned again with another tag", || {
        first.wait_learned(TAGGED, true)
    })
}
