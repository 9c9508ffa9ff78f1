//! Shows that each check can fail, by causing the harm that it looks for.

use anyhow::{Context, Result, ensure};
use test_harness::wait::eventually;
use test_harness::world::Side;

use super::doctor;
use super::outsiders::Attempt;
use super::run::ChaosRun;
use super::setup::{Guard, Setup, Tls};
use super::writers::mutation;

/// Waits until a check fails with an error that contains `words`.
fn fails(words: &str, mut check: impl FnMut() -> Result<()>) -> Result<()> {
    eventually(|| {
        let error = check()
            .err()
            .with_context(|| format!("no error with {words:?}"))?;
        ensure!(format!("{error:#}").contains(words), error);
        Ok(())
    })
}

fn lose_and_repeat_writes(run: &mut ChaosRun) -> Result<()> {
    let (side, node, writers) = (Side::Northbound, &run.nodes.all[0], &mut run.writers[0]);
    let mut client = node.client(side)?;
    let acknowledged = writers.write(node, &[])?;
    let given_up = writers.ledger.new_key();
    writers.confirm_given_up(node, &[given_up])?;
    client.transact(
        side.database(),
        &[mutation(side, given_up, &[acknowledged])],
    )?;
    fails("is lost", || writers.check(&run.nodes))?;
    client.transact(side.database(), &[mutation(side, acknowledged, &[])])?;
    fails("has returned", || writers.check(&run.nodes))
}

/// Deletes a route and a port, which `ovn-ic` creates again at once.
fn delete_lasting_rows(run: &mut ChaosRun) -> Result<()> {
    for (line, words) in [
        ("lr-route-del lr1 192.168.2.0/24", "az1: 192.168.2."),
        ("lsp-del ts-lr2", "az1: ts-lr2"),
    ] {
        run.zones.all[0].nbctl.run(line)?;
        run.wait_for_new_subnets()?;
        fails(words, || run.zones.check_lasting())?;
    }
    Ok(())
}

fn remove_protection(run: &mut ChaosRun) -> Result<()> {
    run.outsiders.finish()?;
    run.nodes.run(0, "guard off")?;
    fails("forbidden route", || run.zones.check_withheld())?;
    run.nodes.all[0].stop()?;
    run.nodes.all[0].set_variable("OVN_IC_DB_PLAINTEXT", "allow");
    run.nodes.launch(0)?;
    for attempt in [
        Attempt::PlainRead,
        Attempt::StrangerRead,
        Attempt::ForeignWrite,
    ] {
        fails("was not refused", || {
            run.outsiders
                .start(attempt, run.nodes.setup, &run.hosts, 0, Side::Southbound)?;
            run.outsiders.finish()
        })?;
    }
    Ok(())
}

fn stop_zone(run: &mut ChaosRun) -> Result<()> {
    run.wait_for_new_subnets()?;
    let node = &run.nodes.all[0];
    fails("is silent", || doctor::check_alarmed(node))?;
    run.zones.daemons[1] = None;
    run.zones.change()?;
    eventually(|| run.zones.check_current(&[1]))?;
    fails("is not current", || run.zones.check_current(&[]))?;
    eventually(|| doctor::check_names_zone(node, 1))?;
    fails("is silent about az1", || doctor::check_names_zone(node, 0))?;
    fails("zone_gone", || doctor::check_silent(node))?;
    fails("zone_gone", || doctor::check_command_silent(node))
}

#[test]
fn each_check_notices_its_harm() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let setup = Setup {
        tls: Tls::Settings,
        guard: Guard::Addresses,
        ..Setup::default()
    };
    let mut run = ChaosRun::start(setup, directory.path())?;
    lose_and_repeat_writes(&mut run)?;
    delete_lasting_rows(&mut run)?;
    remove_protection(&mut run)?;
    stop_zone(&mut run)?;
    run.nodes.all[0].signal(rustix::process::Signal::KILL)?;
    fails("ended", || run.nodes.check_alive())
}
