//! Runs the chaos test with many seeds in parallel. `docs/dev/chaos.md` lists the variables.

use std::sync::Mutex;

use anyhow::{Context, Result, ensure};
use test_harness::packets::{Ovn, in_parallel};

use super::catalogue::{number, setting};
use crate::root::chaos::{Action, Plan, play};

/// Returns the actions that a variable names.
fn actions(variable: &str) -> Result<Vec<Action>> {
    let find = |name: &String| {
        let action = Action::ALL
            .into_iter()
            .find(|it| format!("{it:?}") == *name);
        action.with_context(|| format!("{variable}: {name} is not one of {:?}", Action::ALL))
    };
    setting(variable, "").iter().map(find).collect()
}

#[test]
#[ignore = "takes long: make chaos"]
fn many_seeds() -> Result<()> {
    let (first, count) = (number("CHAOS_SEED", 1)?, number("CHAOS_SETUPS", 30)?);
    let steps = number("CHAOS_STEPS", 34)?.try_into()?;
    let (only, without) = (actions("CHAOS_ONLY")?, actions("CHAOS_WITHOUT")?);
    let release = setting("CHAOS_OVN", "").pop();
    let ovn = release.as_deref().map(Ovn::parse).transpose()?;
    let draw = |seed| {
        let mut plan = Plan::draw(seed, steps);
        plan.setup.ovn = ovn.unwrap_or(plan.setup.ovn);
        plan.retain(|round| (only.is_empty() || round.has_any(&only)) && !round.has_any(&without));
        plan
    };
    let mut plans: Vec<Plan> = (first..first + count).map(draw).collect();
    plans.retain(|plan| plan.step_count() > 0);
    ensure!(!plans.is_empty(), "the variables select no step");

    let queue = Mutex::new(plans.iter());
    let next = || queue.lock().ok()?.next();
    let work = |(): &()| {
        let mut failed = Vec::new();
        while let Some(plan) = next() {
            match play(plan) {
                Ok(()) => println!("ok    seed {}", plan.seed),
                Err(error) => {
                    println!("FAIL  {error:#}");
                    failed.push(plan.seed);
                }
            }
        }
        Ok(failed)
    };
    let jobs = number("CHAOS_JOBS", 10)?.max(1).try_into()?;
    let failed = in_parallel(&vec![(); jobs], work)?.concat();
    ensure!(failed.is_empty(), "these seeds failed: {failed:?}");
    let steps: usize = plans.iter().map(Plan::step_count).sum();
    println!("{steps} steps in {} set-ups passed", plans.len());
    Ok(())
}
