//! Real zones that know all addresses move to the leaders.

use anyhow::{Result, ensure};
use test_harness::cluster::STEADY_TIMER;
use test_harness::cluster::status::announced;
use test_harness::process::{command, output_of};
use test_harness::wait::eventually;
use test_harness::world::Side;

use super::doctor;
use super::hosts::{ZONES, address, port};
use super::run::ChaosRun;
use super::setup::{Guard, Setup, Tls};

fn check_at_leaders(run: &ChaosRun, zone: usize) -> Result<()> {
    let mut list = command(&run.hosts.enter(zone), "ss");
    let connections = output_of(list.args(["-Htn", "state", "established"]))?;
    for node in &run.nodes.all {
        for side in Side::BOTH {
            let remote = format!("{}:{}", address(node.number()), port(side));
            let is_leader = announced(&node.socket(side), side)?.leader;
            ensure!(
                connections.contains(&remote) == is_leader,
                "{remote}: {connections}"
            );
        }
    }
    Ok(())
}

/// Each of the six sessions begins at a random member.
#[test]
fn zones_reach_the_leaders_under_tls_and_the_guard_and_lose_nothing() -> Result<()> {
    let setup = Setup {
        clustered: true,
        tls: Tls::Settings,
        guard: Guard::Certificates,
        timer: STEADY_TIMER,
        ..Setup::default()
    };
    let directory = tempfile::tempdir()?;
    let mut run = ChaosRun::start(setup, directory.path())?;
    for zone in ZONES {
        eventually(|| check_at_leaders(&run, zone))?;
    }
    run.zones.change()?;
    eventually(|| run.zones.check_current(&[]))?;
    run.zones.check_lasting()?;
    run.zones.check_withheld()?;
    eventually(|| run.nodes.working().try_for_each(doctor::check_silent))?;
    run.outsiders.finish()
}
