//! Checks `ping` and `--zone` against the catalogue entries that cannot be diagnosed from the interconnection
//! databases.

use anyhow::{Result, ensure};
use test_harness::packets::World;
use test_harness::wait::eventually;

use crate::root::packets::entry::{Answer, Probe, Script};
use crate::root::packets::judge::PRINT_SOURCE;

/// The flags for the databases of the three zones, at any host.
pub const ZONES: &str = "$(for z in 1 2 3; do \
    echo --zone-nb unix:../az$z/ovnnb_db.sock --zone-sb unix:../az$z/ovnsb_db.sock; done)";
/// The command at a gateway.
pub const PING: &str = "ovn-ic-db ping --host 198.51.100.101 ${IC_KEYS-}";

/// Checks that each loss is seen, and that nothing is raised if there is none.
pub fn check(world: &World, script: &Script) -> Result<()> {
    // The remedies have changed the world since the probes were judged.
    if script.has_finding() {
        return Ok(());
    }
    let is_healthy = script.probes.iter().all(|it| it.passes);
    eventually(|| {
        let lost = script.probes.iter().filter(|it| !it.passes);
        lost.clone().try_for_each(|it| check_loss(world, it))?;
        if is_healthy {
            check_healthy(world, script)
        } else {
            Ok(())
        }
    })
}

fn trace(probe: &Probe) -> String {
    let (pod, target) = &probe.pings[0];
    let to = target.rsplit(' ').next().unwrap_or_default();
    format!("ovn-ic-db trace $(on {pod} bash -c '{PRINT_SOURCE}') {to} {ZONES} --format json")
}

fn check_loss(world: &World, probe: &Probe) -> Result<()> {
    let trace = world.json("db1", &trace(probe))?;
    let cause = format!("{} {}", trace["text"], trace["notes"]);
    let names_cause = |zone| {
        [format!("in {zone}, "), format!("{zone} does not advertise")]
            .iter()
            .any(|it| cause.contains(it))
    };
    if trace["answer"] == "no_path" && ["az2", "az3"].into_iter().any(names_cause) {
        return Ok(());
    }
    // Load balancers are not traced, so only `doctor` can name the missing option.
    if cause.contains("belongs to the load balancer") {
        let doctor = world.json("db1", &format!("ovn-ic-db doctor {ZONES} --format json"))?;
        let is_noted = doctor.to_string().contains("ic-route-learn-lb");
        ensure!(is_noted, "the option is not named:\n{doctor:#}");
        return Ok(());
    }
    let ping = world.output("az1", PING)?;
    ensure!(
        matches!(ping.status, Some(1 | 3)),
        "the loss is not seen:\n{trace:#}\n{ping}"
    );
    Ok(())
}

fn check_healthy(world: &World, script: &Script) -> Result<()> {
    let doctor = world.json("db1", &format!("ovn-ic-db doctor {ZONES} --format json"))?;
    let mut findings = doctor["findings"].as_array().into_iter().flatten();
    let is_from_zones =
        findings.any(|it| it["evidence"] == "This was found in the zone's own databases.");
    ensure!(!is_from_zones, "a finding is false:\n{doctor:#}");
    for probe in script
        .probes
        .iter()
        .filter(|it| !it.answers.contains(&Answer::NoPath))
    {
        let trace = world.json("db1", &trace(probe))?;
        ensure!(trace["answer"] != "no_path", "the pings pass:\n{trace:#}");
    }
    // Neither a port without addresses nor a transit router can be tried.
    let ping = world.output("az1", PING)?;
    ensure!(
        ping.is_success()
            || ping.stdout.contains("could not be tried")
            || ping.stderr.contains("shares no transit switch"),
        "the pings pass:\n{ping}"
    );
    Ok(())
}
