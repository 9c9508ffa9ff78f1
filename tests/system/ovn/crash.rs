//! After a kill at any moment, the file has every acknowledged transaction, as read by ovn-ic-db and by Debian's
//! `ovsdb-tool`.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::check::{NAME_PREFIX, against_contents};
use test_harness::cluster::history::{Action, Contents, Operation, Outcome};
use test_harness::environment::seed;
use test_harness::programs::{Program, tool};
use test_harness::server::{Options, Server, Source};
use test_harness::wait::wait_for;
use test_harness::witness::SCHEMA;

const ROUNDS: u64 = 12;
const WRITERS: i64 = 4;

/// The writer and the outcome of each transaction of all rounds, by the number of its row.
#[derive(Debug, Default)]
struct WriteLog(Mutex<Vec<(i64, Outcome)>>);

fn row_name(number: impl std::fmt::Display) -> String {
    format!("{NAME_PREFIX}{number}")
}

fn counter_name(writer: i64) -> String {
    format!("the counter of writer {writer}")
}

impl WriteLog {
    /// Writes until the connection to the server is lost.
    fn write(&self, mut client: Client, writer: i64) -> Result<()> {
        loop {
            let i = {
                let mut log = lock(&self.0);
                log.push((writer, Outcome::Unknown("no reply".to_owned())));
                log.len() - 1
            };
            let own = -1 - writer;
            let operations = [
                json!({"op": "insert", "table": "t", "row": {"i": i, "s": "y".repeat(i % 3000)}}),
                json!({"op": "mutate", "table": "c", "where": [["w", "==", own]], "mutations": [["n", "+=", 1]]}),
            ];
            let Ok(results) = client.transact("d", &operations) else {
                return Ok(());
            };
            ensure!(
                results[0]["uuid"].is_array() && results[1]["count"] == 1,
                "{results:?}"
            );
            lock(&self.0)[i].1 = Outcome::Done;
        }
    }

    fn acknowledged(&self) -> usize {
        let log = lock(&self.0);
        log.iter().filter(|it| it.1 == Outcome::Done).count()
    }

    /// Returns the two operations of each transaction. Only steps need their times, and this test has none.
    fn operations(&self) -> Vec<Operation> {
        let log = lock(&self.0);
        let mut operations = Vec::new();
        for (i, (writer, outcome)) in log.iter().enumerate() {
            let actions = [
                Action::Insert(row_name(i)),
                Action::Add(counter_name(*writer)),
            ];
            operations.extend(actions.map(|action| Operation {
                client: writer.to_string(),
                action,
                sent: Duration::ZERO,
                known: Duration::ZERO,
                outcome: outcome.clone(),
            }));
        }
        operations
    }

    /// Compares the rows with the sent and the acknowledged writes. Returns the number of rows.
    fn check(&self, results: &[Value]) -> Result<usize> {
        let contents = contents(results)?;
        let violations = against_contents(&self.operations(), &contents);
        ensure!(violations.is_empty(), "{violations:#?}");
        // Each transaction has executed both of its operations, or neither.
        let inserted = contents.names.len();
        let total: i64 = contents.counters.values().sum();
        ensure!(
            total == inserted as i64,
            "{total} counted, {inserted} inserted"
        );
        // The file has decided the transactions without a reply, and their outcomes must not change from now on.
        let mut log = lock(&self.0);
        for (i, (_, outcome)) in log.iter_mut().enumerate() {
            *outcome = if contents.names.contains_key(&row_name(i)) {
                Outcome::Done
            } else {
                Outcome::Refused("not in the file after the kill".to_owned())
            };
        }
        Ok(inserted)
    }
}

/// Returns the rows and counters in the results of [`selects`].
fn contents(results: &[Value]) -> Result<Contents> {
    let mut contents = Contents::default();
    for row in results[0]["rows"].as_array().context("rows of t")? {
        let name = row_name(row["i"].as_i64().context("i")?);
        *contents.names.entry(name).or_default() += 1;
    }
    let counters = results[1]["rows"].as_array().context("rows of c")?;
    ensure!(counters.len() as i64 == WRITERS, "{counters:?}");
    for row in counters {
        let name = counter_name(-1 - row["w"].as_i64().context("w")?);
        let count = row["n"].as_i64().context("n")?;
        contents.counters.insert(name, count);
    }
    Ok(contents)
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}

fn selects() -> [Value; 2] {
    [
        // Without `_uuid`, a select would merge duplicate rows.
        json!({"op": "select", "table": "t", "where": [], "columns": ["_uuid", "i"]}),
        json!({"op": "select", "table": "c", "where": []}),
    ]
}

/// Returns the rows as `ovsdb-tool query` reads them from the file.
fn query(file: &Path) -> Result<Vec<Value>> {
    let [t, c] = selects();
    let selects = json!(["d", t, c]).to_string();
    let rows = tool("ovsdb-tool", ["query".as_ref(), file, selects.as_ref()])?;
    Ok(serde_json::from_str(&rows)?)
}

/// Returns the number of records that `ovsdb-tool show-log` lists.
fn records(file: &Path) -> Result<usize> {
    let text = tool("ovsdb-tool", ["show-log".as_ref(), file])?;
    Ok(text
        .lines()
        .filter(|line| line.starts_with("record "))
        .count())
}

#[test]
fn killed_server_loses_no_acknowledged_transaction() -> Result<()> {
    kill_repeatedly("--durable=always")
}

#[test]
fn killed_server_loses_no_transaction_that_it_has_not_synced() -> Result<()> {
    kill_repeatedly("--durable=asked")
}

fn kill_repeatedly(durability: &str) -> Result<()> {
    let mut schema: Value = serde_json::from_str(SCHEMA)?;
    schema["tables"]["c"] = json!({"isRoot": true, "indexes": [["w"]],
        "columns": {"w": {"type": "integer"}, "n": {"type": "integer"}}});
    let options = Options {
        arguments: vec![durability.into()],
        ..Options::default()
    };
    let mut server = Server::start(
        Program::OvnIcDb,
        &Source::SchemaText(schema.to_string()),
        &options,
    )?;
    let counters: Vec<Value> = (0..WRITERS)
        .map(|writer| json!({"op": "insert", "table": "c", "row": {"w": -1 - writer}}))
        .collect();
    server.client()?.transact("d", &counters)?;
    let log = WriteLog::default();
    let mut random = fastrand::Rng::with_seed(seed()?);
    println!("seed {}", random.get_seed());
    for round in 1..=ROUNDS {
        let acknowledged = log.acknowledged();
        std::thread::scope(|scope| -> Result<()> {
            let mut writers = Vec::new();
            for writer in 0..WRITERS {
                let client = server.client()?;
                writers.push(scope.spawn({
                    let log = &log;
                    move || log.write(client, writer)
                }));
            }
            wait_for("some acknowledgments", || {
                Ok((log.acknowledged() > acknowledged + 20).then_some(()))
            })?;
            if round % 4 == 0 {
                // The kill can then hit a compaction.
                let control = server.control_socket();
                scope.spawn(move || {
                    let mut client = Client::unix(&control)?;
                    client.call("ovsdb-server/compact", json!([]))
                });
            }
            std::thread::sleep(Duration::from_micros(random.u64(0..120_000)));
            server.kill9();
            for writer in writers {
                writer
                    .join()
                    .map_err(|_| anyhow::anyhow!("a writer panicked"))??;
            }
            Ok(())
        })?;
        let mut tool = query(server.database());
        if matches!(&tool, Err(error) if error.to_string().contains("End of file")) {
            // The kill has left an incomplete last record. A server truncates it at its start, but the tool fails.
            server.start_again()?;
            server.kill9();
            tool = query(server.database());
        }
        let tool = tool.with_context(|| format!("round {round}"))?;
        let read = log
            .check(&tool)
            .with_context(|| format!("round {round}, ovsdb-tool"))?;
        let listed = records(server.database())?;
        server.start_again()?;
        let results = server.client()?.transact("d", &selects())?;
        let found = log
            .check(&results)
            .with_context(|| format!("round {round}"))?;
        ensure!(
            found == read,
            "ovn-ic-db reads {found} rows, ovsdb-tool {read}"
        );
        println!("round {round}: {found} rows, {listed} records");
    }
    Ok(())
}
