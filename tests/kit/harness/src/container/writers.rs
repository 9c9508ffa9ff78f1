//! Clients that write while containers are stopped and started, and a check that no acknowledged write is lost.

use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::node::Place;
use crate::client::Client;
use crate::cluster::check;
use crate::cluster::ctl_writer::{self, CtlWriter};
use crate::cluster::history::{Contents, Operation, Outcome, Rows};
use crate::cluster::recorder::Recorder;
use crate::cluster::rows::Tables;
use crate::cluster::session::{Aim, Search};
use crate::cluster::writer::{self, Writer};
use crate::wait::{DEADLINE, Wait, wait_for};
use crate::world::interconnect::Side;

/// The counter that the raw writer changes by steps.
const STEP_COUNTER: &str = "stepped";
/// The counter that the raw writer adds to.
const ADD_COUNTER: &str = "added";

/// Pause after each transaction of the raw writer. Most of them add a zone, which each node then has to watch.
const RAW_PAUSE: Duration = Duration::from_millis(200);
/// Pause after each `ovn-ic-nbctl`, which costs far more: it is a process, and reads the whole database.
const CTL_PAUSE: Duration = Duration::from_millis(500);

/// Returns the data that the checker needs from all rows.
type Digest = fn(&Rows) -> Contents;

/// Two writers: `ovn-ic-nbctl` with all addresses, and a raw client of the southbound database.
#[derive(Debug)]
pub struct Writers {
    recorder: Arc<Recorder>,
    threads: Vec<JoinHandle<Result<()>>>,
}

impl Writers {
    /// Starts the writers. `remotes` is the value of `--db` for the northbound database.
    ///
    /// # Errors
    /// If no member accepts the counters.
    pub fn start(places: &[Place], remotes: &str) -> Result<Writers> {
        Writers::start_slower(places, remotes, 1)
    }

    /// Starts the writers with `factor` times their pauses. A test of many minutes would otherwise collect thousands of
    /// zones, and the more the slower the machine is.
    ///
    /// # Errors
    /// As [`Writers::start`].
    pub fn start_slower(places: &[Place], remotes: &str, factor: u32) -> Result<Writers> {
        let side = Side::Southbound;
        let sockets: Vec<PathBuf> = places.iter().map(|place| place.socket(side)).collect();
        let search = || Search::new(sockets.clone(), side, Aim::Any, Duration::from_secs(2));
        let counters = [
            // An attempt whose reply was lost in an election may have created them.
            json!({"op": "wait", "table": "Datapath_Binding", "timeout": 0,
                "where": [], "columns": ["transit_switch"], "until": "==", "rows": []}),
            writer::make_counter(STEP_COUNTER, 0),
            writer::make_counter(ADD_COUNTER, 1),
        ];
        let mut members = search();
        Wait::new("a member that accepts the counters").until_ok(|| {
            let mut client = members.connect()?;
            client.deadline = DEADLINE;
            let results = client.transact(side.database(), &counters)?;
            let are_new = results[1..].iter().all(|it| it.get("uuid").is_some());
            ensure!(are_new || results[0]["error"] == "timed out", "{results:?}");
            Ok(())
        })?;
        let recorder = Arc::new(Recorder::default());
        let raw = Writer {
            name: "raw".to_owned(),
            search: search(),
            rest: RAW_PAUSE * factor,
            own: ADD_COUNTER.to_owned(),
            shared: STEP_COUNTER.to_owned(),
        };
        let ctl = CtlWriter {
            name: "ctl".to_owned(),
            at: vec!["env".into()],
            remotes: remotes.to_owned(),
            rest: CTL_PAUSE * factor,
        };
        let (first, second) = (Arc::clone(&recorder), Arc::clone(&recorder));
        let threads = vec![
            std::thread::spawn(move || {
                raw.write(&first);
                Ok(())
            }),
            std::thread::spawn(move || ctl.write(&second)),
        ];
        Ok(Writers { recorder, threads })
    }

    /// Waits until both writers have a new acknowledged operation.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_until_all_write(&self) -> Result<()> {
        let now = self.recorder.now();
        for name in ["raw", "ctl"] {
            wait_for(&format!("{name}'s next write"), || {
                let operations = self.recorder.operations();
                let done = operations.iter().any(|operation| {
                    operation.client == name && operation.is_done() && operation.sent >= now
                });
                Ok(done.then_some(()))
            })?;
        }
        Ok(())
    }

    /// Stops the writers, waits until all nodes have the same rows, and checks them: every acknowledged write is
    /// present once, and no rejected one is. Returns the number of acknowledged writes.
    ///
    /// # Errors
    /// If the check finds errors. The error lists all of them.
    pub fn finish(mut self, places: &[Place]) -> Result<usize> {
        self.recorder.close();
        for thread in self.threads.drain(..) {
            thread.join().map_err(|_| anyhow!("a writer panicked"))??;
        }
        let operations = self.recorder.operations();
        let mut found = self.recorder.complaints();
        let checks: [(Side, &str, Digest); 2] = [
            (Side::Northbound, "ctl", ctl_writer::contents),
            (Side::Southbound, "raw", writer::contents),
        ];
        for (side, client, digest) in checks {
            let rows = wait_for("the same rows on all nodes", || {
                let all = places.iter().map(|place| rows(place, side));
                // A conversion of the schema closes the session.
                let Ok(all) = all.collect::<Result<Vec<Rows>>>() else {
                    return Ok(None);
                };
                let equal = all.windows(2).all(|pair| pair[0] == pair[1]);
                Ok(all.into_iter().next().filter(|_| equal))
            })?;
            let own = operations.iter().filter(|one| one.client == client);
            let own: Vec<Operation> = own.cloned().collect();
            found.extend(check::against_contents(&own, &digest(&rows)));
        }
        ensure!(found.is_empty(), "{found:#?}");
        let done = |one: &&Operation| one.outcome == Outcome::Done;
        Ok(operations.iter().filter(done).count())
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.recorder.close();
    }
}

/// Returns all rows of a node's database.
///
/// # Errors
/// If the node does not reply.
pub fn rows(place: &Place, side: Side) -> Result<Rows> {
    let socket = place.socket(side);
    let mut client = Client::unix(&socket).with_context(|| socket.display().to_string())?;
    let tables = Tables::ask(&mut client, side.database())?;
    tables.select(&mut client, side.database())
}

/// Returns the sorted names in a table of a node.
///
/// # Errors
/// If the node does not reply.
pub fn names(place: &Place, side: Side, table: &str) -> Result<Vec<String>> {
    let rows = rows(place, side)?;
    let of_table = rows.iter().filter(|((name, _), _)| name == table);
    let mut names: Vec<String> = of_table
        .filter_map(|(_, row)| row.get("name").and_then(Value::as_str))
        .map(str::to_owned)
        .collect();
    names.sort();
    Ok(names)
}

/// Waits until the sorted names in a table of a node are as expected. A follower applies a write a little later than
/// the member that has acknowledged it.
///
/// # Errors
/// If that takes too long. The error contains the last names.
pub fn wait_for_names(
    place: &Place,
    side: Side,
    table: &str,
    are_expected: impl Fn(&[String]) -> bool,
) -> Result<()> {
    let mut last = Ok(Vec::new());
    wait_for(&format!("the expected rows of {table}"), || {
        last = names(place, side, table);
        Ok(last.as_deref().is_ok_and(&are_expected).then_some(()))
    })
    .with_context(|| format!("{}: {last:?}", place.path().display()))
}
