//! `ovn-ic-db doctor --roll-call`: increases the counter that `--wait=sb` uses. In response, each `ovn-ic` of OVN 24.03
//! or later writes its zone's row, which reveals the session that belongs to that zone.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use ic_client::flags::QueryFlags;
use ic_client::view_query::{ViewQuery, record};
use ic_client::{LeaderRequirement, ServerConnection, TransactionOutcome, read_results};
use ic_protocol::external_ids::{ROLL_CALL_KEY, mutation};
use ic_schemas::IcDatabase;
use ic_view::format::{counted, sentence_list, short_name};
use ic_view::view::{Evidence, View};
use ovsdb_daemon::program;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

const COUNTER: &str = "nb_ic_cfg";
/// The table of the zones' counters, and the column that names a row.
const ZONES: (&str, &str) = ("Availability_Zone", "name");

/// Pause between two readings of the zones' counters.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum step of the northbound's counter. Each zone needs a transaction for each unit.
const MAX_STEP: i64 = 1_000;

/// Maximum number of zones that the text names.
const MAX_NAMES: usize = 20;

/// The zones by whether they have answered, each in order.
#[derive(Debug, Default, Serialize)]
pub struct RollCall {
    answered: Vec<String>,
    silent: Vec<String>,
}

/// Calls the roll, and waits for the answers until the timeout. If that fails, prints why and returns the exit status.
pub fn run(flags: &QueryFlags) -> Result<RollCall, ExitCode> {
    let query = ViewQuery::for_change(flags)?;
    let result = program::block_on(call(&query, flags.read_limit())).map_err(anyhow::Error::from);
    let fail = |error| program::fail(&format!("roll call failed: {error:#}"), ExitCode::FAILURE);
    result.flatten().map_err(fail)
}

impl RollCall {
    /// Returns the paragraph for people.
    pub fn text(&self) -> String {
        let all = counted(self.answered.len() + self.silent.len(), "zone");
        let mut text = format!("Roll call: {} of {all} answered.", self.answered.len());
        if !self.silent.is_empty() {
            let names = self.silent.iter().take(MAX_NAMES);
            let mut names: Vec<String> = names.map(|name| short_name(name)).collect();
            if self.silent.len() > MAX_NAMES {
                names.push(counted(self.silent.len() - MAX_NAMES, "other zone"));
            }
            text += &format!(
                " No answer from {}. An ovn-ic does not answer if it is older than OVN 24.03, is paused, or does not \
                 reach both databases.",
                sentence_list(&names)
            );
        }
        ic_terminal::paragraph(&text) + "\n"
    }
}

/// A connection to a server that takes a database's writes.
struct Writer {
    server: ServerConnection,
    limit: Duration,
}

impl Writer {
    async fn connect(query: &ViewQuery, database: IcDatabase) -> anyhow::Result<Writer> {
        let server = query.connect(database, LeaderRequirement::Leader).await?;
        let limit = query.limit;
        let has_counter = server
            .schema
            .all_tables()
            .any(|(_, table)| table.find(COUNTER).is_some());
        ensure!(
            has_counter,
            "the schema of {} has no {COUNTER}: a roll call needs the schema of OVN 24.03 or newer",
            database.database()
        );
        Ok(Writer { server, limit })
    }

    async fn transact(&mut self, operations: Vec<Value>) -> anyhow::Result<Vec<Value>> {
        Ok(self.server.transact(operations, self.limit).await?)
    }

    /// Returns a column and the counter of each row, for each pair of a table and a column.
    async fn counters<const N: usize>(
        &mut self,
        tables: [(&str, &str); N],
    ) -> anyhow::Result<[Vec<(String, i64)>; N]> {
        let selects = tables.map(|(table, column)| {
            json!({"op": "select", "table": table, "where": [], "columns": [column, COUNTER]})
        });
        let results = Value::Array(self.transact(selects.into()).await?);
        let mut counters = [const { Vec::new() }; N];
        for (position, (table, column)) in tables.into_iter().enumerate() {
            let rows = results[position]["rows"].as_array();
            for row in rows.with_context(|| format!("cannot read {table}"))? {
                let name = row[column].as_str().unwrap_or_default().to_owned();
                counters[position].push((name, row[COUNTER].as_i64().unwrap_or(0)));
            }
        }
        Ok(counters)
    }
}

/// Calls the roll. `patience` is the time that zones get to answer, beside that for their writes.
async fn call(query: &ViewQuery, patience: Duration) -> anyhow::Result<RollCall> {
    // If both fail, the error is always that of the northbound database.
    let (mut northbound, southbound) =
        tokio::try_join!(Writer::connect(query, IcDatabase::Northbound), async {
            Ok(Writer::connect(query, IcDatabase::Southbound).await)
        })?;
    let mut southbound = southbound?;
    let select = json!({"op": "select", "table": "IC_NB_Global", "where": []});
    let results = northbound.transact(vec![select]).await?;
    let global = results.first().map_or(&Value::Null, |it| &it["rows"][0]);
    let requested = global[COUNTER].as_i64();
    let [mut reached, zones] = southbound
        .counters([("IC_SB_Global", "_uuid"), ZONES])
        .await?;
    let reached = reached.pop();
    if zones.is_empty() {
        return Ok(RollCall::default());
    }
    let current = requested
        .unwrap_or(0)
        .max(reached.as_ref().map_or(0, |it| it.1));
    let target = target(current, &zones)?;
    let is_waited_for = requested.is_some_and(|requested| {
        let mut ids = global["external_ids"][1].as_array().into_iter().flatten();
        requested > reached.map_or(0, |it| it.1)
            && !ids.any(|it| *it == json!([ROLL_CALL_KEY, requested.to_string()]))
    });
    // A command that still waits for an earlier value now waits for this one.
    let mark = Some(target).filter(|_| !is_waited_for);
    let began = Instant::now();
    match read_results(
        &northbound.transact(raise(requested, target, mark)).await?,
        1,
    ) {
        TransactionOutcome::Done => {}
        TransactionOutcome::Changed => bail!("another client has changed {COUNTER}: try again"),
        TransactionOutcome::Rejected(why) => bail!("{}: {why}", northbound.server.remote),
    }

    // An answer is a write like the one above, and may have to wait for another zone's.
    let deadline = Instant::now() + patience + began.elapsed() * 2;
    let (roll_call, ()) = tokio::join!(
        answers(&mut southbound, &zones, target, deadline),
        record(&query.servers, "called the roll")
    );
    let roll_call = roll_call?;
    let shows_answers = |view: &View| {
        let zones = view.zones.iter();
        let mut zones = zones.filter(|zone| roll_call.answered.binary_search(&zone.name).is_ok());
        zones.all(|zone| zone.evidence == Some(Evidence::Write))
    };
    query.wait(shows_answers).await;
    Ok(roll_call)
}

/// Reads the zones' counters until all have left their values in `before`, or until the deadline.
async fn answers(
    southbound: &mut Writer,
    before: &[(String, i64)],
    target: i64,
    deadline: Instant,
) -> anyhow::Result<RollCall> {
    loop {
        let [mut now] = southbound.counters([ZONES]).await?;
        now.sort();
        let mut roll_call = RollCall::default();
        for (name, counter) in now {
            // A zone that is far behind counts up one by one, and its first step is an answer.
            let has_answered = counter >= target || !before.contains(&(name.clone(), counter));
            if has_answered {
                roll_call.answered.push(name)
            } else {
                roll_call.silent.push(name)
            }
        }
        if roll_call.silent.is_empty() || Instant::now() >= deadline {
            return Ok(roll_call);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the counter to ask for. It is above those of all zones, as a zone that is past it would count up for ever.
fn target(current: i64, zones: &[(String, i64)]) -> anyhow::Result<i64> {
    let mut highest = current;
    for (zone, counter) in zones {
        ensure!(
            counter.saturating_sub(current) < MAX_STEP,
            "the {COUNTER} of {} is {counter}, far past {current}: run doctor, or remove the zone if it is gone",
            short_name(zone)
        );
        highest = highest.max(*counter);
    }
    let target = highest.checked_add(1);
    target.with_context(|| format!("{COUNTER} is at its maximum: set it to 0"))
}

/// Returns the operations that set the northbound's counter and the mark of a roll call, unless it has changed.
fn raise(requested: Option<i64>, target: i64, mark: Option<i64>) -> Vec<Value> {
    let table = "IC_NB_Global";
    let rows: Vec<Value> = requested.iter().map(|it| json!({COUNTER: it})).collect();
    let mark = [(ROLL_CALL_KEY.to_owned(), mark.map(|it| it.to_string()))];
    let mut operations = vec![
        json!({"op": "wait", "table": table, "timeout": 0, "where": [],
        "columns": [COUNTER], "until": "==", "rows": rows}),
    ];
    if requested.is_none() {
        operations.push(json!({"op": "insert", "table": table, "row": {}}));
    }
    operations.extend([
        json!({"op": "update", "table": table, "where": [], "row": {COUNTER: target}}),
        mutation(table, &mark.into()),
    ]);
    operations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_above_all_counters_and_near() {
        let target = |current, zone| target(current, &[("az1".to_owned(), zone)]).ok();
        assert_eq!(target(0, 0), Some(1));
        assert_eq!(target(7, 0), Some(8));
        assert_eq!(target(1, 5), Some(6));
        assert_eq!(target(1, 5_000), None);
        assert_eq!(target(i64::MAX, i64::MIN), None);
    }
}
