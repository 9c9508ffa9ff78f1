//! A node that has lost its disk receives a large snapshot, and a follower forwards a large transaction and a long one.
//! The leader stays the same, and clients are served meanwhile. The snapshot delays them by less than the election
//! timer. `CLUSTER_SNAPSHOT_MB` sets the size of the data in MB.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::status::{announced, error_in};
use test_harness::cluster::{Kind, Options, Wiring, run};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;
const DEFAULT_MB: usize = 100;
/// Size of a large transaction in MB.
const LARGE_MB: usize = 60;
/// Size of a row in bytes.
const ROW: usize = 4 << 10;
/// Number of rows inserted by one transaction.
const ROWS: usize = 250;
/// Maximum time until a client has a reply: the election timer.
const MAX_REPLY_TIME: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(120);

fn transact(client: &mut Client, operations: &[Value]) -> Result<Vec<Value>> {
    let results = client.transact(SIDE.database(), operations)?;
    ensure!(error_in(&results).is_none(), "{:?}", results.last());
    Ok(results)
}

fn connect(socket: &Path) -> Result<Client> {
    let mut client = Client::unix(socket)?;
    client.deadline = TIMEOUT;
    client.call("set_db_change_aware", json!([true]))?;
    Ok(client)
}

/// Returns inserts of rows with many values, as real rows have.
fn inserts(numbers: Range<usize>) -> Vec<Value> {
    let value = "0123456789abcdef".repeat(8);
    let values = (0..ROW / (value.len() + 16)).map(|n| json!([format!("key-{n:04}"), value]));
    let values = json!(["map", values.collect::<Vec<_>>()]);
    let insert = |number: usize| {
        json!({"op": "insert", "table": "Datapath_Binding", "row": {
            "transit_switch": format!("large-{number}"), "tunnel_key": number + 1,
            "external_ids": values}})
    };
    numbers.map(insert).collect()
}

fn fill(socket: &Path, megabytes: usize) -> Result<usize> {
    let mut client = connect(socket)?;
    let count = (megabytes << 20) / ROW;
    for first in (0..count).step_by(ROWS) {
        transact(&mut client, &inserts(first..count.min(first + ROWS)))?;
    }
    Ok(count)
}

fn rows(socket: &Path) -> Result<usize> {
    let select = json!({"op": "select", "table": "Datapath_Binding", "where": [],
        "columns": ["tunnel_key"]});
    let results = transact(&mut connect(socket)?, &[select])?;
    Ok(results[0]["rows"].as_array().context("rows")?.len())
}

/// A client that repeats an operation until it is stopped.
struct RepeatingClient {
    name: &'static str,
    thread: JoinHandle<Result<(usize, Duration)>>,
}

fn repeat(
    name: &'static str,
    socket: PathBuf,
    stop: Arc<AtomicBool>,
    operation: impl Fn(usize) -> Value + Send + 'static,
) -> RepeatingClient {
    let thread = std::thread::spawn(move || {
        let mut client = connect(&socket)?;
        let (mut count, mut longest) = (0, Duration::ZERO);
        while !stop.load(Ordering::Relaxed) {
            let sent_at = Instant::now();
            transact(&mut client, &[operation(count)])?;
            count += 1;
            longest = longest.max(sent_at.elapsed());
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok((count, longest))
    });
    RepeatingClient { name, thread }
}

#[test]
fn large_snapshot_does_not_delay_clients() -> Result<()> {
    let megabytes = match std::env::var("CLUSTER_SNAPSHOT_MB") {
        Ok(text) => text.parse().context("CLUSTER_SNAPSHOT_MB")?,
        Err(_) => DEFAULT_MB,
    };
    run(
        &Options::three(Kind::OvnIcDb, Wiring::Loopback),
        |cluster| {
            let leader = cluster.wait_for_leader(SIDE, |_| true)?;
            let (follower, lost) = ((leader + 1) % 3, (leader + 2) % 3);
            cluster.node_mut(lost).kill9();
            cluster.node_mut(lost).lose_disk()?;
            let started = Instant::now();
            let socket = |number: usize| cluster.node(number).socket(SIDE);
            let count = fill(&socket(leader), megabytes)?;
            println!("{count} rows of {ROW} bytes in {:?}", started.elapsed());
            let term = cluster.status(leader, SIDE)?.term;
            let filled = announced(&socket(leader), SIDE)?.index;

            let stop = Arc::new(AtomicBool::new(false));
            let write = |name: &'static str| {
                move |n: usize| {
                    json!({"op": "insert", "table": "Availability_Zone",
                    "row": {"name": format!("{name}-{n}")}})
                }
            };
            let read = |_: usize| {
                json!({"op": "select", "table": "Datapath_Binding",
                "where": [["tunnel_key", "==", 1]], "columns": ["transit_switch"]})
            };
            let clients = [
                repeat(
                    "writer at the leader",
                    socket(leader),
                    stop.clone(),
                    write("leader"),
                ),
                repeat(
                    "writer at the follower",
                    socket(follower),
                    stop.clone(),
                    write("follower"),
                ),
                repeat("reader at the leader", socket(leader), stop.clone(), read),
                repeat(
                    "reader at the follower",
                    socket(follower),
                    stop.clone(),
                    read,
                ),
            ];
            let started = Instant::now();
            cluster.start(lost)?;
            let index = |number: usize| {
                let announcement = announced(&cluster.node(number).socket(SIDE), SIDE);
                announcement
                    .ok()
                    .filter(|announcement| announcement.connected)?
                    .index
            };
            wait_for("the data at the node that has lost its disk", || {
                let goal = index(leader).map(|last| last - 100).max(filled);
                Ok((goal.is_some() && index(lost) >= goal).then_some(()))
            })?;
            println!("{megabytes} MB received after {:?}", started.elapsed());
            stop.store(true, Ordering::Relaxed);
            let mut failures = Vec::new();
            for client in clients {
                let (count, longest) = client.thread.join().expect("no panic")?;
                println!(
                    "{}: {count} replies, the longest took {longest:?}",
                    client.name
                );
                if longest >= MAX_REPLY_TIME {
                    failures.push(format!("{} waited for {longest:?}", client.name));
                }
            }
            ensure!(failures.is_empty(), "{failures:?}");
            for number in [leader, follower, lost] {
                let status = cluster.status(number, SIDE)?;
                ensure!(
                    status.term == term,
                    "node {number}: unexpected election: {status:?}"
                );
                ensure!(rows(&cluster.node(number).socket(SIDE))? == count);
            }
            cluster.wait_until_whole()
        },
    )
}

/// The request has almost the maximum size.
#[test]
fn follower_forwards_large_transaction() -> Result<()> {
    run(
        &Options::three(Kind::OvnIcDb, Wiring::Loopback),
        |cluster| {
            let leader = cluster.wait_for_leader(SIDE, |_| true)?;
            let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
            let socket = |number: usize| cluster.node(number).socket(SIDE);
            let term = cluster.status(leader, SIDE)?.term;
            let count = (LARGE_MB << 20) / ROW;
            let mut client = connect(&socket(follower))?;
            let params = |operations: Vec<Value>| {
                let mut params = vec![json!(SIDE.database())];
                params.extend(operations);
                Value::Array(params)
            };
            let started = Instant::now();
            let first = client.request("transact", params(inserts(0..count)))?;
            // The second transaction is executed after the first one, and updates a row that the first one has inserted.
            let update = json!({"op": "update", "table": "Datapath_Binding",
            "where": [["tunnel_key", "==", count]], "row": {"transit_switch": "last"}});
            let second = client.request("transact", params(vec![update]))?;
            let results = client.reply(&first)?;
            let results = results["result"].as_array().context("results")?;
            ensure!(error_in(results).is_none(), "{:?}", results.last());
            let reply = client.reply(&second)?;
            ensure!(reply["result"][0]["count"] == 1, "{reply}");
            println!("{LARGE_MB} MB in {:?}", started.elapsed());
            for number in [leader, follower, other] {
                wait_for("the rows", || {
                    Ok((rows(&socket(number))? == count).then_some(()))
                })?;
                let status = cluster.status(number, SIDE)?;
                ensure!(
                    status.term == term,
                    "node {number}: unexpected election: {status:?}"
                );
            }
            cluster.wait_until_whole()
        },
    )
}

/// The transaction scans all rows thousands of times. The follower executes it first, because it may block in its
/// `wait`, and then the leader does.
#[test]
fn long_transaction_does_not_block_readers() -> Result<()> {
    const MANY_ROWS: usize = 20_000;
    const TIMES: usize = 4000;
    run(
        &Options::three(Kind::OvnIcDb, Wiring::Loopback),
        |cluster| {
            let leader = cluster.wait_for_leader(SIDE, |_| true)?;
            let follower = (leader + 1) % 3;
            let socket = |number: usize| cluster.node(number).socket(SIDE);
            let term = cluster.status(leader, SIDE)?.term;
            let mut client = connect(&socket(leader))?;
            let insert = |number: usize| {
                json!({"op": "insert", "table": "Datapath_Binding",
                "row": {"transit_switch": format!("short-{number}"), "tunnel_key": number + 1}})
            };
            transact(&mut client, &(0..MANY_ROWS).map(insert).collect::<Vec<_>>())?;

            let stop = Arc::new(AtomicBool::new(false));
            let read = |_: usize| {
                json!({"op": "select", "table": "Datapath_Binding",
                "where": [["tunnel_key", "==", 1]], "columns": ["transit_switch"]})
            };
            // The follower applies these writes while it executes the long transaction.
            let write = |n: usize| json!({"op": "insert", "table": "Availability_Zone", "row": {"name": format!("zone-{n}")}});
            let reader = |name, number| repeat(name, socket(number), stop.clone(), read);
            let readers = [
                reader("reader at the leader", leader),
                reader("reader at the follower", follower),
            ];
            let writer = repeat("writer", socket(leader), stop.clone(), write);

            let wait = json!({"op": "wait", "table": "Datapath_Binding", "timeout": 60_000,
            "where": [["transit_switch", "==", "none"]], "columns": ["tunnel_key"],
            "until": "==", "rows": []});
            let mut long = vec![wait; TIMES];
            long.push(
                json!({"op": "insert", "table": "Availability_Zone", "row": {"name": "long"}}),
            );
            let started = Instant::now();
            transact(&mut connect(&socket(follower))?, &long)?;
            // The follower and the leader have each executed it once.
            let once = started.elapsed() / 2;
            println!("scanned {MANY_ROWS} rows {TIMES} times in {once:?} at each server");
            stop.store(true, Ordering::Relaxed);
            for reader in readers {
                let (count, longest) = reader.thread.join().expect("no panic")?;
                let name = reader.name;
                println!("{name}: {count} replies, the longest took {longest:?}");
                ensure!(longest < once / 2, "{name} waited for {longest:?}");
            }
            let (count, longest) = writer.thread.join().expect("no panic")?;
            println!("writer: {count} replies, the longest took {longest:?}");
            ensure!(
                cluster.status(leader, SIDE)?.term == term,
                "unexpected election"
            );
            cluster.wait_until_whole()
        },
    )
}
