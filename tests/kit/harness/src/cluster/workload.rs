//! Clients that write and monitor during a test, and the check of their history afterwards.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::check::{self, Violation};
use super::contents::{converged, lines};
use super::ctl_writer::{self, CtlWriter};
use super::history::{Contents, Operation, Outcome, Rows, longest_gap};
use super::recorder::Recorder;
use super::session::{Aim, Search};
use super::status::error_in;
use super::watcher::Watcher;
use super::writer::{self, Writer};
use super::{Cluster, Kind, Options, Plan, run};
use crate::wait::wait_for;
use crate::world::interconnect::Side;

/// The counter that all raw writers change by steps.
const SHARED: &str = "shared";

/// Time that a test waits for one writer of a mixed cluster before the others pause.
const STARVATION_TIME: Duration = Duration::from_secs(3);

/// Running clients. [`Workload::finish`] checks their history.
#[derive(Debug)]
pub struct Workload {
    recorder: Arc<Recorder>,
    /// Name and member of each writer. The member is `None` for `ovn-ic-nbctl`.
    clients: Vec<(String, Option<Aim>)>,
    writers: Vec<JoinHandle<Result<()>>>,
    watching: Arc<AtomicBool>,
    /// Whether repeated transactions are accepted. `ovsdb-server` repeats some, so this is true if one was a member at
    /// the start.
    accepts_repetitions: bool,
    watchers: Vec<RunningWatcher>,
}

/// A running watcher.
#[derive(Debug)]
struct RunningWatcher {
    side: Side,
    aim: Aim,
    watcher: Arc<Watcher>,
    thread: JoinHandle<()>,
}

/// The results of a workload.
#[derive(Clone, Debug)]
pub struct Report {
    /// All operations.
    pub operations: Vec<Operation>,
    /// Number of operations that were executed twice, in a cluster with `ovsdb-server` members.
    pub repeated: usize,
    /// Number of new monitors that resumed after the last update.
    pub resumed: usize,
    /// Number of new monitors that had to read all rows again.
    pub restarted: usize,
}

impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let count = |fits: fn(&Outcome) -> bool| {
            let outcomes = self.operations.iter().map(|operation| &operation.outcome);
            outcomes.filter(|outcome| fits(outcome)).count()
        };
        write!(
            f,
            "{} acknowledged, {} rejected, {} unknown, {} executed twice; monitors resumed {} times and restarted {} times",
            count(|outcome| matches!(outcome, Outcome::Done)),
            count(|outcome| matches!(outcome, Outcome::Refused(_))),
            count(|outcome| matches!(outcome, Outcome::Unknown(_))),
            self.repeated,
            self.resumed,
            self.restarted
        )
    }
}

impl Workload {
    /// Creates the counters, and starts the clients.
    ///
    /// # Errors
    /// If the counters cannot be created.
    pub fn start(cluster: &Cluster, plan: &Plan) -> Result<Self> {
        let recorder = Arc::new(Recorder::default());
        let search = |side, aim| Search::new(cluster.sockets(side), side, aim, plan.patience);
        let mut writers = Vec::new();
        let mut counters = vec![writer::make_counter(SHARED, 0)];
        for (number, aim) in plan.writers.iter().enumerate() {
            let own = format!("own-{number}");
            counters.push(writer::make_counter(&own, number as i64 + 1));
            writers.push(Writer {
                name: format!("raw{number}"),
                search: search(Side::Southbound, *aim),
                rest: plan.rest,
                own,
                shared: SHARED.into(),
            });
        }
        make(search(Side::Southbound, Aim::Leader), &counters)?;
        let mut threads = Vec::new();
        let mut clients = Vec::new();
        for (writer, aim) in writers.into_iter().zip(&plan.writers) {
            clients.push((writer.name.clone(), Some(*aim)));
            let recorder = Arc::clone(&recorder);
            threads.push(std::thread::spawn(move || {
                writer.write(&recorder);
                Ok(())
            }));
        }
        for number in 0..plan.ctl_writers {
            let writer = CtlWriter {
                name: format!("ctl{number}"),
                at: cluster.network().at_client(),
                remotes: cluster.remotes(Side::Northbound),
                rest: plan.ctl_rest,
            };
            clients.push((writer.name.clone(), None));
            let recorder = Arc::clone(&recorder);
            threads.push(std::thread::spawn(move || writer.write(&recorder)));
        }
        let mut workload = Self {
            recorder,
            clients,
            writers: threads,
            accepts_repetitions: (0..cluster.size())
                .any(|number| cluster.node(number).kind() != Kind::OvnIcDb),
            watching: Arc::new(AtomicBool::new(true)),
            watchers: Vec::new(),
        };
        for side in Side::BOTH {
            for aim in &plan.watchers {
                workload.watch(side, *aim, search(side, *aim));
            }
        }
        Ok(workload)
    }

    fn watch(&mut self, side: Side, aim: Aim, search: Search) {
        let watcher = Arc::new(Watcher::new(format!("watcher of {side:?} at {aim:?}")));
        let thread = {
            let (watcher, recorder) = (Arc::clone(&watcher), Arc::clone(&self.recorder));
            let watching = Arc::clone(&self.watching);
            std::thread::spawn(move || {
                watcher.watch(search, &recorder, || watching.load(Ordering::Relaxed));
            })
        };
        self.watchers.push(RunningWatcher {
            side,
            aim,
            watcher,
            thread,
        });
    }

    /// Returns the time since the start, on the clock of the history.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.recorder.now()
    }

    /// Waits until `count` more operations are acknowledged.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_for_progress(&self, count: u64) -> Result<()> {
        let done = self.recorder.done();
        // Each operation has its own deadline, as slow progress is not a failure.
        (done..done + count).try_for_each(|seen| {
            wait_for("another acknowledged operation", || {
                Ok((self.recorder.done() > seen).then_some(()))
            })
        })
    }

    /// Waits for an acknowledged operation that was sent after `since` by a client that `fits`. Returns the time at
    /// which its outcome became known.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_for_done(&self, since: Duration, fits: impl Fn(&str) -> bool) -> Result<Duration> {
        wait_for("an acknowledged operation", || {
            let operations = self.recorder.operations();
            let right = operations
                .iter()
                .find(|operation| {
                    operation.is_done() && operation.sent >= since && fits(&operation.client)
                })
                .map(|operation| operation.known);
            Ok(right)
        })
    }

    /// Waits until every writer has a new acknowledged operation. Skips writers whose only member does not work or is
    /// in `except`.
    ///
    /// # Errors
    /// If a writer has none in time. The error names the writer.
    pub fn wait_until_all_write(&self, cluster: &Cluster, except: &[usize]) -> Result<()> {
        let now = self.now();
        let has_ovsdb_server =
            (0..cluster.size()).any(|it| cluster.node(it).kind().is_ovsdb_server());
        for (name, aim) in &self.clients {
            if let Some(Aim::Member(node)) = aim
                && (except.contains(node) || !cluster.node(*node).works())
            {
                continue;
            }
            // With `ovsdb-server`, a follower's write fails if any other write reaches the leader first. On a slow
            // machine that happens every time, unless the other writers pause.
            let priority = (name.clone(), self.now() + STARVATION_TIME);
            self.recorder
                .set_priority(has_ovsdb_server.then_some(priority));
            let done = self.wait_for_done(now, |client| client == name);
            self.recorder.set_priority(None);
            done.with_context(|| format!("writer {name} at {aim:?}"))?;
        }
        Ok(())
    }

    /// Checks that each transaction of the raw writers got a result. Use it with [`Plan::patient`].
    ///
    /// # Errors
    /// If a writer has lost its connection, or an outcome is unknown for another reason.
    pub fn check_uninterrupted(&self) -> Result<()> {
        let mut lost = self.recorder.operations();
        lost.retain(|it| it.client.starts_with("raw") && matches!(it.outcome, Outcome::Unknown(_)));
        ensure!(lost.is_empty(), "transactions without a result: {lost:?}");
        Ok(())
    }

    /// Returns whether a watcher has a row with this name.
    #[must_use]
    pub fn is_watched(&self, name: &str) -> bool {
        let mut views = self.watchers.iter().map(|it| it.watcher.view());
        views.any(|view| {
            view.rows
                .values()
                .any(|row| row.get("name").is_some_and(|it| it == name))
        })
    }

    /// Returns the longest time without an acknowledgement between two times, for the clients that `fits`.
    #[must_use]
    pub fn gap(&self, from: Duration, to: Duration, fits: impl Fn(&str) -> bool) -> Duration {
        let operations = self.recorder.operations();
        let chosen = operations
            .iter()
            .filter(|operation| fits(&operation.client));
        longest_gap(chosen, from, to).0
    }

    /// Stops the writers, waits until all working members and all watchers have the same rows, and checks the history.
    ///
    /// # Errors
    /// If the rows stay different, or the checker finds errors.
    pub fn finish(mut self, cluster: &Cluster) -> Result<Report> {
        self.recorder.close();
        for writer in self.writers.drain(..) {
            writer.join().map_err(|_| anyhow!("a writer panicked"))??;
        }
        let operations = self.recorder.operations();
        let mut found = self.recorder.complaints();
        for side in Side::BOTH {
            found.extend(self.check_database(cluster, side, &operations)?);
        }
        self.watching.store(false, Ordering::Relaxed);
        let (mut resumed, mut restarted) = (0, 0);
        for RunningWatcher {
            watcher, thread, ..
        } in self.watchers.drain(..)
        {
            thread.join().map_err(|_| anyhow!("a watcher panicked"))?;
            resumed += watcher.view().resumed;
            restarted += watcher.view().restarted;
        }
        let (repeated, found): (Vec<Violation>, _) = found
            .into_iter()
            .partition(|violation| self.accepts_repetitions && violation.is_repetition());
        ensure!(found.is_empty(), "violations:\n{}", lines(&found));
        Ok(Report {
            operations,
            repeated: repeated.len(),
            resumed,
            restarted,
        })
    }

    fn check_database(
        &self,
        cluster: &Cluster,
        side: Side,
        operations: &[Operation],
    ) -> Result<Vec<Violation>> {
        let rows = converged(cluster, side)?;
        let (digest, kind): (fn(&Rows) -> Contents, _) = match side {
            Side::Northbound => (ctl_writer::contents, "ctl"),
            Side::Southbound => (writer::contents, "raw"),
        };
        let own: Vec<Operation> = operations
            .iter()
            .filter(|operation| operation.client.starts_with(kind))
            .cloned()
            .collect();
        let mut found = check::against_contents(&own, &digest(&rows));
        for watching in self
            .watchers
            .iter()
            .filter(|watching| watching.side == side)
        {
            let watcher = &watching.watcher;
            if let Aim::Member(node) = watching.aim
                && !cluster.node(node).works()
            {
                continue;
            }
            let reached = wait_for("a watcher's view", || {
                Ok((watcher.view().rows == rows).then_some(()))
            });
            if reached.is_err() {
                let text = format!("{}: missing updates", watcher.name);
                found.push(Violation::Wrong(text));
            }
            found.extend(watcher.violations(&rows));
        }
        Ok(found)
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        self.recorder.close();
        self.watching.store(false, Ordering::Relaxed);
    }
}

/// Creates rows at the leader. Tries several members until the leader is found.
fn make(mut search: Search, operations: &[Value]) -> Result<()> {
    let database = search.side().database();
    // This `wait` prevents a second execution if the reply to the first attempt is lost: it requires that the first row
    // does not exist.
    let first = &operations[0]["row"]["transit_switch"];
    let guard = json!({"op": "wait", "table": operations[0]["table"], "timeout": 0,
        "where": [["transit_switch", "==", first]], "columns": ["transit_switch"],
        "until": "==", "rows": []});
    let mut all = vec![guard];
    all.extend_from_slice(operations);
    wait_for("the first rows", || {
        let Ok(mut client) = search.connect() else {
            return Ok(None);
        };
        let Ok(results) = client.transact(database, &all) else {
            return Ok(None);
        };
        match error_in(&results) {
            None | Some("timed out") => Ok(Some(())),
            Some(_) => Err(anyhow!("{results:?}")),
        }
    })
}

/// Runs a test while clients write and monitor. After the test, the cluster must be complete, all clients must write,
/// and the history must be correct.
///
/// # Errors
/// If the test fails, or the checker finds errors.
pub fn under_workload(
    options: &Options,
    plan: &Plan,
    test: impl FnOnce(&mut Cluster, &Workload) -> Result<()>,
) -> Result<()> {
    run(options, |cluster| {
        let workload = Workload::start(cluster, plan)?;
        workload.wait_until_all_write(cluster, &[])?;
        test(cluster, &workload)?;
        cluster.wait_until_whole()?;
        workload.wait_until_all_write(cluster, &[])?;
        let report = workload.finish(cluster)?;
        println!("{report}");
        Ok(())
    })
}
