//! Faults of the server during normal operation.

use anyhow::{Result, ensure};

use super::registration::converged;
use super::routes::new_route;
use crate::wait::wait_for;
use crate::world::zone::Zone;
use crate::world::{Fault, Report, TwoZones};

/// Causes each fault after the zones have converged. Afterwards no row may be missing, and each zone must learn new
/// routes of the other one. Then causes the fault again while the first zone's `ovn-ic` writes.
///
/// # Errors
/// If a check fails.
pub fn run(world: &mut TwoZones<'_>, report: &mut Report, faults: &mut [Fault<'_>]) -> Result<()> {
    for fault in faults {
        let name = fault.name;
        let before = [world.nb.contents()?, world.sb.contents()?];
        report.check(&format!("{name}: the server replies again"), || {
            inflict(world, fault)
        })?;
        report.check(&format!("{name}: no row is lost"), || {
            let after = [world.nb.contents()?, world.sb.contents()?];
            ensure!(before == after, "before:\n{before:#?}\nafter:\n{after:#?}");
            Ok(())
        })?;
        report.check(&format!("{name}: both zones work again"), || {
            check_both_zones(world)
        })?;
        new_route(world, report, "10.30.0.0/24", name)?;
        converged(world, report, name)?;
        check_during_changes(world, report, fault)?;
    }
    Ok(())
}

fn inflict(world: &mut TwoZones<'_>, fault: &mut Fault<'_>) -> Result<()> {
    (fault.inflict)(world.interconnect)?;
    // The connections of the checks ended with the server.
    world.nb.wait_until_served("IC_NB_Global")?;
    world.sb.wait_until_served("IC_SB_Global")
}

/// Checks that each zone learns a route of the other one. After that both `ovn-ic` are connected again, so the times of
/// later checks do not contain the reconnection.
fn check_both_zones(world: &mut TwoZones<'_>) -> Result<()> {
    let [first, second] = &mut world.zones;
    let route = |zone: &Zone, verb: &str, hop: &str| {
        let n = zone.number;
        zone.nbctl
            .run(&format!("lr-route-{verb} lr{n} 10.39.{n}.0/24 {hop}"))
    };
    route(first, "add", "192.168.1.10")?;
    route(second, "add", "192.168.2.10")?;
    second.wait_learned("10.39.1.0/24", true)?;
    first.wait_learned("10.39.2.0/24", true)?;
    route(first, "del", "")?;
    route(second, "del", "")?;
    second.wait_learned("10.39.1.0/24", false)?;
    first.wait_learned("10.39.2.0/24", false)
}

fn check_during_changes(
    world: &mut TwoZones<'_>,
    report: &mut Report,
    fault: &mut Fault<'_>,
) -> Result<()> {
    let name = fault.name;
    let prefixes: Vec<String> = (0..40).map(|i| format!("10.40.{i}.0/24")).collect();
    let commands = |verb: &str, hop: &str| -> String {
        let each: Vec<String> = prefixes
            .iter()
            .map(|prefix| format!("{verb} lr1 {prefix} {hop}"))
            .collect();
        each.join(" -- ")
    };
    let learned = |zone: &mut Zone, there: bool| {
        prefixes
            .iter()
            .try_for_each(|prefix| zone.wait_learned(prefix, there))
    };
    let add = commands("lr-route-add", "192.168.1.10");
    world.zones[0].nbctl.run(&add)?;
    report.check(
        &format!("{name}, during changes: all routes are learned"),
        || {
            inflict(world, fault)?;
            learned(&mut world.zones[1], true)?;
            check_both_zones(world)
        },
    )?;
    world.zones[0].nbctl.run(&commands("lr-route-del", ""))?;
    report.check(
        &format!("{name}, during changes: all routes are removed"),
        || {
            learned(&mut world.zones[1], false)?;
            // In a cluster, the zone may use another server than this check.
            wait_for("the removal of the routes", || {
                let rows = world.sb.contents()?;
                let over = !rows.iter().any(|row| row.contains("10.40."));
                Ok(over.then_some(()))
            })
        },
    )
}
