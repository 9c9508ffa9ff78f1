//! Plays each scenario in a process of its own, because tokio's random numbers depend on what ran before in the
//! process.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;

use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::{cluster, nodes, system};

/// The result of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The violated promises, or an empty list if the scenario succeeded.
    pub faults: Vec<String>,
    /// The hash of the whole trace, which is the same for each run of a scenario.
    pub hash: u64,
    /// The trace, or its last lines.
    pub trace: String,
    /// How often the events happened that the scenario is meant to cause.
    pub tally: BTreeMap<String, u64>,
}

/// Plays a scenario in this process. A process can play only one.
///
/// # Panics
/// If a check panics. The panic of a member's task is a fault of the scenario.
pub fn play_here(scenario: Scenario, whole_trace: bool) -> Outcome {
    // A thread that has drawn random numbers keeps its generator, so the scenario needs a new thread.
    let thread = std::thread::Builder::new().stack_size(16 << 20);
    let playing = thread.spawn(move || {
        system::simulate(scenario.seed);
        let runtime = runtime().expect("a runtime");
        let result = runtime.block_on(async {
            let trace = Trace::begin(whole_trace);
            // tokio catches the panic of a task, and a member recovers from one in openraft by reopening its file.
            let (panics, print) = (trace.clone(), std::panic::take_hook());
            std::panic::set_hook(Box::new(move |panic| {
                print(panic);
                panics.fault(panic.to_string());
            }));
            if scenario.whole_nodes {
                nodes::play(&scenario, trace.clone()).await
            } else {
                cluster::play(&scenario, trace.clone()).await
            }
            trace.finish()
        });
        // The members' remaining tasks are not part of the scenario, so they are neither finished nor dropped.
        std::mem::forget(runtime);
        Outcome {
            faults: result.faults,
            hash: result.hash,
            trace: result.text,
            tally: result.tally,
        }
    });
    playing.expect("a thread").join().expect("no panic")
}

/// Creates a runtime whose time passes only when no task can run.
fn runtime() -> std::io::Result<Runtime> {
    let tick = Arc::new(Notify::new());
    let ticked = tick.clone();
    let mut builder = Builder::new_current_thread();
    // The runtime checks timers after each task, and so after each tick.
    builder.enable_time().event_interval(1);
    // Waking a task here keeps the thread from parking.
    builder.on_thread_park(move || {
        system::pass_millisecond();
        tick.notify_one();
    });
    let runtime = builder.build()?;
    runtime.spawn(async move {
        loop {
            ticked.notified().await;
        }
    });
    Ok(runtime)
}

/// Plays a scenario in a new process of the `simulate` program.
pub fn play(
    program: &std::path::Path,
    scenario: &Scenario,
    whole_trace: bool,
) -> anyhow::Result<Outcome> {
    let mut command = Command::new(program);
    command.arg("play");
    if whole_trace {
        command.arg("--whole-trace");
    }
    let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    // The members' log lines are shown only if `RUST_LOG` is set.
    let stderr = match std::env::var_os("RUST_LOG") {
        Some(_) => Stdio::inherit(),
        None => Stdio::piped(),
    };
    let mut child = pipes.stderr(stderr).spawn()?;
    let mut stdin = child.stdin.take().context("no pipe")?;
    stdin.write_all(&serde_json::to_vec(scenario)?)?;
    drop(stdin);
    let output = child.wait_with_output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    if output.stdout.is_empty() {
        bail!("{}: {errors}", output.status);
    }
    serde_json::from_slice(&output.stdout).context("no outcome")
}
