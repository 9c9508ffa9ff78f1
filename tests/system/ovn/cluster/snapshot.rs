//! A node that has lost its disk receives a large snapshot, and a follower forwards a large transaction and a long one.
//! The leader stays the same, and clients are served meanwhile. `fault-figures` measures their delay.
//! `CLUSTER_SNAPSHOT_MB` sets the size of the data in MB.

use std::ops::Range;
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::large_rows::{ROW, fill, inserts};
use test_harness::cluster::status::{announced, error_in};
use test_harness::cluster::{Cluster, Node, Options, run};
use test_harness::wait::{wait_for, wait_until};
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;
/// Default size of the snapshot in MB, which is more than a member's send queue holds.
const DEFAULT_MB: usize = 70;
/// Size of a large transaction in MB.
const LARGE_MB: usize = 60;
/// Limits of the pause between the requests of a [`RepeatingClient`].
const MIN_PAUSE: Duration = Duration::from_millis(25);
const MAX_PAUSE: Duration = Duration::from_secs(2);

fn transact(client: &mut Client, operations: &[Value]) -> Result<Vec<Value>> {
    let results = client.transact(SIDE.database(), operations)?;
    ensure!(error_in(&results).is_none(), "{:?}", results.last());
    Ok(results)
}

fn connect(socket: &Path) -> Result<Client> {
    let mut client = Client::unix(socket)?;
    client.call("set_db_change_aware", json!([true]))?;
    Ok(client)
}

fn rows(socket: &Path) -> Result<usize> {
    let select = json!({"op": "select", "table": "Datapath_Binding", "where": [],
        "columns": ["tunnel_key"]});
    let results = transact(&mut connect(socket)?, &[select])?;
    Ok(results[0]["rows"].as_array().context("rows")?.len())
}

/// Returns the CPU time that a node has used, in ticks. This clock stands still while the node waits for a CPU.
fn cpu_ticks(pid: u32) -> Result<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, fields) = stat.rsplit_once(") ").context("no name")?;
    let user_and_system = fields.split(' ').skip(11).take(2);
    user_and_system.map(|ticks| Ok(ticks.parse::<u64>()?)).sum()
}

fn read() -> Value {
    json!({"op": "select", "table": "Datapath_Binding", "where": [["tunnel_key", "==", 1]],
        "columns": ["transit_switch"]})
}

fn write() -> Value {
    json!({"op": "insert", "table": "Availability_Zone", "row": {"name": uuid::Uuid::new_v4()}})
}

/// A client that repeats an operation on one connection until it is dropped.
struct RepeatingClient(Receiver<Result<Range<u64>>>);

impl RepeatingClient {
    fn start(node: &Node, operation: fn() -> Value) -> Result<Self> {
        let (mut client, pid) = (connect(&node.socket(SIDE))?, node.pids()[0]);
        let mut request = move || -> Result<Range<u64>> {
            let sent = cpu_ticks(pid)?;
            transact(&mut client, &[operation()])?;
            Ok(sent..cpu_ticks(pid)?)
        };
        let (replies, receiver) = channel();
        std::thread::spawn(move || {
            loop {
                let start = Instant::now();
                if replies.send(request()).is_err() {
                    return;
                }
                // On a busy machine, the clients must leave the CPUs to the work that the test waits for.
                std::thread::sleep((start.elapsed() * 4).clamp(MIN_PAUSE, MAX_PAUSE));
            }
        });
        Ok(Self(receiver))
    }

    /// Waits for the reply to a new request. Returns the node's CPU time at each request and its reply since the last
    /// call, or the first error.
    fn wait_for_reply(&self) -> Result<Vec<Range<u64>>> {
        self.0.try_iter().chain(self.0.iter().take(2)).collect()
    }
}

#[test]
fn clients_are_served_during_large_snapshot() -> Result<()> {
    let megabytes = match std::env::var("CLUSTER_SNAPSHOT_MB") {
        Ok(text) => text.parse().context("CLUSTER_SNAPSHOT_MB")?,
        Err(_) => DEFAULT_MB,
    };
    run(&Options::steady(), |cluster| {
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let (follower, lost) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.node_mut(lost).kill9();
        let started = Instant::now();
        let socket = |number: usize| cluster.node(number).socket(SIDE);
        let count = fill(&mut cluster.client(leader, SIDE)?, megabytes)?;
        println!("{count} rows of {ROW} bytes in {:?}", started.elapsed());
        let term = cluster.status(leader, SIDE)?.term;
        let filled = announced(&socket(leader), SIDE)?.index;

        let mut clients = Vec::new();
        for node in [leader, follower].map(|number| cluster.node(number)) {
            clients.push(RepeatingClient::start(node, read)?);
            clients.push(RepeatingClient::start(node, write)?);
        }
        let all_are_served = || {
            clients
                .iter()
                .try_for_each(|it| it.wait_for_reply().map(drop))
        };
        let returning = socket(lost);
        let has_data =
            || announced(&returning, SIDE).is_ok_and(|row| row.connected && row.index >= filled);
        let is_adding = |cluster: &Cluster| -> Result<bool> {
            let status = cluster
                .node(leader)
                .control(SIDE, &["cluster/status", SIDE.database()])?;
            Ok(status.contains("(adding: "))
        };
        // If the test stalls and misses the transfer, the node loses its disk again.
        wait_for("a frozen node that lacks the snapshot", || {
            cluster.node_mut(lost).kill9();
            cluster.node_mut(lost).lose_disk()?;
            cluster.start(lost)?;
            wait_for("the start of the transfer", || {
                Ok((is_adding(cluster)? || has_data()).then_some(()))
            })?;
            cluster.node_mut(lost).freeze()?;
            Ok(is_adding(cluster)?.then_some(()))
        })?;
        // The transfer cannot end while its receiver is frozen, so these replies do not wait for it.
        all_are_served()?;
        cluster.node_mut(lost).thaw()?;
        wait_until("the data at the node that has lost its disk", has_data);
        all_are_served()?;
        drop(clients);
        for number in [leader, follower, lost] {
            let status = cluster.status(number, SIDE)?;
            ensure!(
                status.term == term,
                "node {number}: unexpected election: {status:?}"
            );
            ensure!(rows(&cluster.node(number).socket(SIDE))? == count);
        }
        cluster.wait_until_whole()
    })
}

/// The request has almost the maximum size.
#[test]
fn follower_forwards_large_transaction() -> Result<()> {
    run(&Options::steady(), |cluster| {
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
    })
}

/// Sends a transaction with many scans to the follower. Returns whether both nodes answer a read in the middle of it.
fn is_read_during_scans(
    cluster: &Cluster,
    leader: usize,
    follower: usize,
    scans: usize,
) -> Result<bool> {
    let mut readers = Vec::new();
    for node in [leader, follower].map(|number| cluster.node(number)) {
        let pid = node.pids()[0];
        readers.push((RepeatingClient::start(node, read)?, pid, cpu_ticks(pid)?));
    }
    let wait = json!({"op": "wait", "table": "Datapath_Binding", "timeout": 60_000,
        "where": [["transit_switch", "==", "none"]], "columns": ["tunnel_key"],
        "until": "==", "rows": []});
    let mut long = vec![wait; scans];
    long.push(write());
    transact(&mut cluster.client(follower, SIDE)?, &long)?;
    for (reader, pid, start) in readers {
        // The scans take most of a node's CPU time, so they cover its middle third.
        let third = (cpu_ticks(pid)? - start) / 3;
        let middle = start + third..=start + 2 * third;
        let is_within =
            |read: &Range<u64>| middle.contains(&read.start) && middle.contains(&read.end);
        if third == 0 || !reader.wait_for_reply()?.iter().any(is_within) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The transaction scans all rows thousands of times. The follower executes it first, because it may block in its
/// `wait`, and then the leader does.
#[test]
fn long_transaction_does_not_block_readers() -> Result<()> {
    const MANY_ROWS: usize = 3000;
    const MIN_SCANS: usize = 2000;
    const MAX_SCANS: usize = 50_000;
    run(&Options::steady(), |cluster| {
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

        cluster.wait_until_even()?;
        // The follower applies these writes while it executes the long transaction.
        let writer = RepeatingClient::start(cluster.node(leader), write)?;
        // On a fast machine, the scans can fit between two reads. Then the transaction must be longer.
        let mut scans = MIN_SCANS;
        while !is_read_during_scans(cluster, leader, follower, scans)? {
            ensure!(scans < MAX_SCANS, "no read during {scans} scans");
            scans *= 3;
        }
        writer.wait_for_reply()?;
        ensure!(
            cluster.status(leader, SIDE)?.term == term,
            "unexpected election"
        );
        cluster.wait_until_whole()
    })
}
