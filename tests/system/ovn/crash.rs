//! After a kill at any moment, the file has every acknowledged transaction, as read by ovn-ic-db and by Debian's
//! `ovsdb-tool`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::programs::{Program, tool};
use test_harness::server::{Options, Server, Source};
use test_harness::wait::wait_for;
use test_harness::witness::SCHEMA;

const ROUNDS: u64 = 12;
const WRITERS: i64 = 4;

/// Records the writes of all rounds.
#[derive(Debug, Default)]
struct WriteLog {
    /// Numbers of the rows whose insert was sent.
    sent: Mutex<BTreeSet<i64>>,
    /// Numbers of the rows whose insert was acknowledged.
    acknowledged: Mutex<BTreeSet<i64>>,
    /// For each writer, how many increments of its own row were sent and acknowledged.
    counts: Mutex<[(i64, i64); WRITERS as usize]>,
    next: AtomicI64,
}

impl WriteLog {
    /// Writes until the connection to the server is lost.
    fn write(&self, mut client: Client, writer: i64) -> Result<()> {
        loop {
            let i = self.next.fetch_add(1, Ordering::Relaxed);
            lock(&self.sent).insert(i);
            lock(&self.counts)[writer as usize].0 += 1;
            let own = -1 - writer;
            let operations = [
                json!({"op": "insert", "table": "t", "row": {"i": i, "s": "y".repeat(i as usize % 3000)}}),
                json!({"op": "mutate", "table": "c", "where": [["w", "==", own]], "mutations": [["n", "+=", 1]]}),
            ];
            let Ok(results) = client.transact("d", &operations) else {
                return Ok(());
            };
            ensure!(
                results[0]["uuid"].is_array() && results[1]["count"] == 1,
                "{results:?}"
            );
            lock(&self.acknowledged).insert(i);
            lock(&self.counts)[writer as usize].1 += 1;
        }
    }

    /// Compares the rows with the sent and the acknowledged writes. Returns the number of rows.
    fn check(&self, results: &[Value]) -> Result<usize> {
        let rows = results[0]["rows"].as_array().context("rows of t")?;
        let found: BTreeSet<i64> = rows.iter().filter_map(|row| row["i"].as_i64()).collect();
        ensure!(found.len() == rows.len(), "a row is there twice");
        let lost: Vec<_> = lock(&self.acknowledged)
            .difference(&found)
            .copied()
            .collect();
        ensure!(lost.is_empty(), "acknowledged and lost: {lost:?}");
        let unexpected: Vec<_> = found.difference(&lock(&self.sent)).copied().collect();
        ensure!(unexpected.is_empty(), "never sent: {unexpected:?}");
        let mut total = 0;
        for row in results[1]["rows"].as_array().context("rows of c")? {
            let writer = -1 - row["w"].as_i64().context("w")?;
            let count = row["n"].as_i64().context("n")?;
            let (sent, acknowledged) = lock(&self.counts)[writer as usize];
            ensure!(
                (acknowledged..=sent).contains(&count),
                "counted {count}, sent {sent}, acknowledged {acknowledged}"
            );
            total += count;
        }
        // Each transaction has executed both of its operations, or neither.
        ensure!(
            total == found.len() as i64,
            "{total} counted, {} inserted",
            found.len()
        );
        // Rows that are in the file without an acknowledgment must stay from now on.
        let mut counts = lock(&self.counts);
        for row in results[1]["rows"].as_array().context("rows of c")? {
            let writer = (-1 - row["w"].as_i64().context("w")?) as usize;
            let count = row["n"].as_i64().context("n")?;
            counts[writer] = (count, count);
        }
        *lock(&self.sent) = found.clone();
        *lock(&self.acknowledged) = found.clone();
        Ok(found.len())
    }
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
    let mut schema: Value = serde_json::from_str(SCHEMA)?;
    schema["tables"]["c"] = json!({"isRoot": true, "indexes": [["w"]],
        "columns": {"w": {"type": "integer"}, "n": {"type": "integer"}}});
    let options = Options {
        arguments: vec!["--durable=always".into()],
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
    let mut random = fastrand::Rng::new();
    println!("seed {}", random.get_seed());
    for round in 1..=ROUNDS {
        let acknowledged = lock(&log.acknowledged).len();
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
                Ok((lock(&log.acknowledged).len() > acknowledged + 20).then_some(()))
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
