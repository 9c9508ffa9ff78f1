//! The chaos test: a seed selects a set-up, and then the faults and tasks that are applied to it while
//! real zones are connected. `docs/dev/chaos.md` describes the steps and the checks.

mod action;
mod doctor;
mod hosts;
mod ledger;
mod mistakes;
mod moves;
mod nodes;
mod outsiders;
mod plan;
mod run;
mod sabotage;
mod setup;
mod steps;
mod writers;
mod zones;

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result};
use expect_test::expect;

pub use self::action::Action;
pub use self::plan::Plan;
use self::run::ChaosRun;

/// Plays a plan. After a failure, the files and logs are kept, and the error has the seed and the steps so far.
pub fn play(plan: &Plan) -> Result<()> {
    let prefix = format!("run-{}-", plan.seed);
    let directory = tempfile::Builder::new().prefix(&prefix).tempdir()?;
    let mut played = Plan {
        rounds: Vec::new(),
        ..*plan
    };
    play_in(directory.path(), plan, &mut played)
        .with_context(|| format!("{played}with logs in {}", directory.keep().display()))
}

fn play_in(directory: &Path, plan: &Plan, played: &mut Plan) -> Result<()> {
    let mut run = ChaosRun::start(plan.setup, directory).context("during the set-up")?;
    for round in &plan.rounds {
        played.rounds.push(round.clone());
        let start = Instant::now();
        run.play(round)?;
        let seconds = start.elapsed().as_secs();
        println!("      seed {}, {seconds} s: {round}", plan.seed);
    }
    run.outsiders.finish()
}

#[test]
fn short_run_passes_all_checks() -> Result<()> {
    // A round with slow disks or a mistake can take longer than this whole run.
    let plan = Plan::draw_without(1313, 7, &[&Action::SLOW[..], &Action::MISTAKES].concat());
    // A new action changes what each seed draws. Choose a seed that covers as much then.
    expect![[r#"
        seed 1313, 7 steps: Setup { clustered: true, tls: Settings, guard: Certificates, host_names: true, virtual_address: true, timer: 1000, ovn: Newer }
          MoveAddress at leader+2
          TransferLeader at leader around Restore at leader+2, briefly
          AddSwitch at leader overlapping DropOutgoing at leader+2
          RenewCertificates at leader around Freeze at leader+2
    "#]].assert_eq(&plan.to_string());
    play(&plan)
}
