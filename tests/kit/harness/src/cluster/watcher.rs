//! A client that monitors all tables, resumes after reconnections as OVN's clients do, and collects the rows from the
//! updates.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use super::check::{self, Violation};
use super::history::Rows;
use super::recorder::Recorder;
use super::rows::Tables;
use super::session::Search;
use crate::client::{Client, Received};

/// Time without a message after which the client sends an `echo`. After twice this time the connection counts as lost.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);

/// The transaction ID that a new client sends.
const NO_TRANSACTION: &str = "00000000-0000-0000-0000-000000000000";

/// The data of a watcher.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// The rows, with all updates until now.
    pub rows: Rows,
    /// Number of new connections that resumed after the last update.
    pub resumed: usize,
    /// Number of new connections that had to read all rows again. The first connection does not count.
    pub restarted: usize,
    /// Table and UUID of every row that was ever seen.
    ever: BTreeSet<(String, String)>,
    last_id: Option<String>,
}

/// A watcher's name and data, shared with its thread.
#[derive(Debug)]
pub struct Watcher {
    /// The name for violations.
    pub name: String,
    view: Mutex<View>,
}

impl Watcher {
    /// Creates a watcher without data.
    #[must_use]
    pub fn new(name: String) -> Self {
        Self {
            name,
            view: Mutex::default(),
        }
    }

    /// Returns the current data.
    pub fn view(&self) -> MutexGuard<'_, View> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Watches while `go_on` returns true. Records an impossible update as a violation.
    pub fn watch(&self, mut search: Search, recorder: &Recorder, go_on: impl Fn() -> bool) {
        while go_on() {
            if let Ok(client) = search.connect()
                && let Err(error) = self.session(client, search.side().database(), &go_on)
                && error.is::<ImpossibleUpdate>()
            {
                recorder.complain(Violation::Wrong(format!("{}: {error:#}", self.name)));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn session(&self, mut client: Client, database: &str, go_on: &impl Fn() -> bool) -> Result<()> {
        let tables = Tables::ask(&mut client, database)?;
        let last_id = self.view().last_id.clone();
        let first = last_id.is_none();
        let last_id = last_id.unwrap_or_else(|| NO_TRANSACTION.into());
        let request = json!([database, self.name, tables.everything(), last_id]);
        let mut answer = client.call("monitor_cond_since", request)?;
        let mut view = self.view();
        if answer[0] == true {
            view.resumed += 1;
        } else {
            view.restarted += usize::from(!first);
            view.rows.clear();
        }
        view.apply(&tables, answer[1].take(), &answer[2])?;
        drop(view);
        // Updates before the reply would belong to no monitor.
        ensure!(
            client.notifications().is_empty(),
            "updates before the reply"
        );
        self.follow(&mut client, &tables, go_on)
    }

    fn follow(
        &self,
        client: &mut Client,
        tables: &Tables,
        go_on: &impl Fn() -> bool,
    ) -> Result<()> {
        let mut last_message = Instant::now();
        let mut asked = false;
        while go_on() {
            match client.receive_within(Duration::from_millis(200))? {
                Received::Closed => return Ok(()),
                Received::Message(mut message) => {
                    (last_message, asked) = (Instant::now(), false);
                    let Some(method) = message.get("method") else {
                        continue;
                    };
                    match method.as_str() {
                        Some("update3") => {}
                        // The schema was converted, or the member was removed.
                        Some("monitor_canceled") => return Ok(()),
                        other => bail!(ImpossibleUpdate(format!("method {other:?}"))),
                    }
                    let params = message["params"].as_array_mut();
                    let [_, id, update] = &mut params.context("params")?[..] else {
                        bail!(ImpossibleUpdate(
                            "an update3 with a wrong number of parameters".into()
                        ));
                    };
                    self.view().apply(tables, id.take(), update)?;
                }
                Received::Nothing if last_message.elapsed() > PROBE_INTERVAL * 2 => {
                    bail!("the server is silent")
                }
                Received::Nothing if last_message.elapsed() > PROBE_INTERVAL && !asked => {
                    client.request("echo", json!([]))?;
                    asked = true;
                }
                Received::Nothing => {}
            }
        }
        Ok(())
    }

    /// Returns the differences between the collected rows and the database, and rows that were seen but are missing.
    /// The workload never deletes rows.
    pub fn violations(&self, contents: &Rows) -> Vec<Violation> {
        let view = self.view();
        let mut found = check::between(&self.name, &view.rows, contents);
        let gone: Vec<_> = view
            .ever
            .iter()
            .filter(|key| !contents.contains_key(key))
            .collect();
        if !gone.is_empty() {
            let name = &self.name;
            let text = format!("{name}: received rows that were never committed: {gone:?}");
            found.push(Violation::Wrong(text));
        }
        found
    }
}

impl View {
    fn apply(&mut self, tables: &Tables, id: Value, update: &Value) -> Result<()> {
        let applied = tables.apply(&mut self.rows, update);
        applied.map_err(|error| ImpossibleUpdate(format!("{error:#}, in {update}")))?;
        let id = id.as_str().context("a transaction id")?;
        self.last_id = Some(id.to_owned());
        for (table, rows) in update.as_object().into_iter().flatten() {
            for uuid in rows.as_object().into_iter().flatten().map(|(uuid, _)| uuid) {
                self.ever.insert((table.clone(), uuid.clone()));
            }
        }
        Ok(())
    }
}

/// An update that no correct server sends.
#[derive(Debug)]
struct ImpossibleUpdate(String);

impl std::fmt::Display for ImpossibleUpdate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "an impossible update: {}", self.0)
    }
}

impl std::error::Error for ImpossibleUpdate {}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str) -> Value {
        json!({"Availability_Zone": {name: {"insert": {"name": name}}}})
    }

    #[test]
    fn wrong_views_are_found() -> Result<()> {
        let tables = Tables::of(&json!({"tables": {"Availability_Zone":
            {"columns": {"name": {"type": "string"}}}}}))?;
        let watcher = Watcher::new("w".into());
        watcher.view().apply(&tables, json!("id"), &row("a"))?;
        let mut contents = watcher.view().rows.clone();
        assert!(watcher.violations(&contents).is_empty());
        watcher.view().apply(&tables, json!("id"), &row("b"))?;
        assert_eq!(watcher.violations(&contents).len(), 2);
        watcher.view().rows.clone_from(&contents);
        let found = watcher.violations(&contents);
        assert!(
            found.len() == 1 && found[0].to_string().contains("never committed"),
            "{found:?}"
        );
        contents.insert(
            ("Availability_Zone".into(), "b".into()),
            serde_json::Map::new(),
        );
        assert_eq!(watcher.violations(&contents).len(), 1);
        let again = watcher.view().apply(&tables, json!("id"), &row("a"));
        assert!(again.is_err_and(|error| error.is::<ImpossibleUpdate>()));
        Ok(())
    }
}
