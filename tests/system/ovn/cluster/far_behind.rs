//! A follower returns after the others have compacted the entries that it lacks, so it needs a snapshot. Writers run
//! meanwhile, and clients of the follower resume their monitors.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::{Client, Received};
use test_harness::cluster::contents::contents;
use test_harness::cluster::history::Rows;
use test_harness::cluster::rows::Tables;
use test_harness::cluster::stranger::memory;
use test_harness::cluster::{Cluster, Kind, Options, Plan, Wiring, Workload, run, under_workload};
use test_harness::wait::{DEADLINE, eventually, wait_for};
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;
const TABLE: &str = "Datapath_Binding";
/// Value of the column `transit_switch` that only rows of this test have.
const MARK: &str = "far";
/// First tunnel key of this test. Other rows have smaller keys.
const FIRST_KEY: usize = 5_000_000;
/// Number of rows, each of which is a log entry. A leader keeps fewer entries for followers that lag.
pub const ENTRIES: usize = 6000;
/// Time after which a leader has dropped the entries that it failed to send.
const DROP_DELAY: Duration = Duration::from_millis(1500);
/// Number of transactions in flight.
const IN_FLIGHT: usize = 250;
/// Transaction ID of a client that has no data yet.
pub const NO_ID: &str = "00000000-0000-0000-0000-000000000000";

/// Inserts `ENTRIES` rows with `bytes` bytes of values, each in its own transaction.
fn fill(cluster: &Cluster, bytes: usize) -> Result<()> {
    let values = json!(["map", [["key", "x".repeat(bytes)]]]);
    for first in (0..ENTRIES).step_by(IN_FLIGHT) {
        let rows = (first..first + IN_FLIGHT).map(|n| json!({"transit_switch": MARK, "tunnel_key": FIRST_KEY + n, "external_ids": values}));
        cluster.insert_unique(SIDE, TABLE, &Vec::from_iter(rows))?;
    }
    Ok(())
}

/// A client that monitors the rows of this test at one node.
pub struct Watcher {
    client: Client,
    tables: Tables,
    pub rows: Rows,
    pub last_id: String,
    /// Whether the server knew the client's last transaction and sent only later changes.
    pub resumed: bool,
}

impl Watcher {
    pub fn start(cluster: &Cluster, node: usize, last_id: &str, rows: Rows) -> Result<Self> {
        let mut client = cluster.client(node, SIDE)?;
        let tables = Tables::ask(&mut client, SIDE.database())?;
        let monitor = json!({TABLE: [{"where": [["transit_switch", "==", MARK]]}]});
        let request = json!([SIDE.database(), "far", monitor, last_id]);
        let mut answer = client.call("monitor_cond_since", request)?;
        let resumed = answer[0] == true;
        let mut watcher = Self {
            client,
            tables,
            rows: if resumed { rows } else { Rows::new() },
            last_id: String::new(),
            resumed,
        };
        let id = answer[1].take();
        watcher.take(&id, &answer[2])?;
        Ok(watcher)
    }

    fn take(&mut self, id: &Value, update: &Value) -> Result<()> {
        self.last_id = id.as_str().context("a transaction id")?.to_owned();
        self.tables.apply(&mut self.rows, update)
    }

    /// Reads updates until the client has these rows. Returns false if the server has closed the session.
    pub fn follow_to(&mut self, rows: &Rows) -> Result<bool> {
        while self.rows != *rows {
            match self.client.receive_within(DEADLINE)? {
                Received::Message(message) => {
                    ensure!(message["method"] == "update3", "{message}");
                    let params = &message["params"];
                    self.take(&params[1], &params[2])?;
                }
                Received::Closed => return Ok(false),
                Received::Nothing => {
                    let (seen, all) = (self.rows.len(), rows.len());
                    anyhow::bail!("the client has only {seen} of {all} rows");
                }
            }
        }
        Ok(true)
    }
}

/// Returns the rows of this test at a node.
fn rows(cluster: &Cluster, node: usize) -> Result<Rows> {
    let mut rows = contents(cluster, node, SIDE)?;
    rows.retain(|(table, _), row| table == TABLE && row["transit_switch"] == MARK);
    Ok(rows)
}

/// Returns the number of snapshots that a node has received, and the size of the last one in bytes.
fn snapshots(cluster: &Cluster, node: usize) -> Result<(usize, usize)> {
    let log = cluster.node(node).path("log/ovsdb-server-ic-sb.log");
    let text = fs::read_to_string(&log).with_context(|| format!("{}", log.display()))?;
    let lines = text
        .lines()
        .filter(|line| line.contains("installing snapshot from"));
    let lines: Vec<&str> = lines.collect();
    let size = lines
        .last()
        .and_then(|line| line.rsplit_once(", ")?.1.split_once(' '));
    let size = size.map_or(Ok(0), |(size, _)| size.parse())?;
    Ok((lines.len(), size))
}

/// Writes at the other nodes and compacts their logs while a follower is down or disconnected.
pub fn write_without(
    cluster: &mut Cluster,
    workload: &Workload,
    follower: usize,
    bytes: usize,
) -> Result<()> {
    workload.wait_until_all_write(cluster, &[follower])?;
    cluster.wait_for_leader(SIDE, |node| node != follower)?;
    fill(cluster, bytes)?;
    for node in (0..cluster.size()).filter(|node| *node != follower) {
        // The command fails while the member compacts by itself.
        eventually(|| cluster.node(node).control(SIDE, &["ovsdb-server/compact"]))?;
    }
    // A leader keeps the entries that it is sending until sending has failed. Nothing reports that moment.
    std::thread::sleep(DROP_DELAY);
    // A leader that has stalled meanwhile handles its expired timers before these writes.
    workload.wait_for_progress(30)
}

/// Starts a follower that needs a snapshot, and lets it crash before it acknowledges the snapshot.
fn crash_at_the_snapshot(cluster: &mut Cluster, follower: usize) -> Result<()> {
    let others: Vec<usize> = cluster.working();
    // The failure must be injected before the leader sends the snapshot.
    for other in &others {
        cluster.node_mut(*other).freeze()?;
    }
    cluster.start(follower)?;
    let how = [
        "cluster/failure-test",
        "crash-before-sending-install-snapshot-reply",
    ];
    wait_for("the failure test", || {
        let control = cluster.node(follower);
        // The command fails while the server is still starting.
        let reply = control.control(SIDE, &how);
        Ok(reply
            .is_ok_and(|reply| reply.trim_end() == "test engaged")
            .then_some(()))
    })?;
    for other in &others {
        cluster.node_mut(*other).thaw()?;
    }
    let ended = wait_for("the process's end", || {
        Ok(cluster.node_mut(follower).check_alive().err())
    })?;
    ensure!(format!("{ended}").contains("exit status: 1"), "{ended}");
    cluster.node_mut(follower).kill9();
    Ok(())
}

/// Waits until the follower has all rows. Checks that it has received a snapshot of more than `bytes` bytes.
pub fn wait_for_snapshot(cluster: &mut Cluster, follower: usize, bytes: usize) -> Result<Rows> {
    cluster.wait_until_whole()?;
    let leader = cluster.wait_for_leader(SIDE, |_| true)?;
    let expected = wait_for("all rows at the leader", || {
        Ok(Some(rows(cluster, leader)?).filter(|rows| rows.len() == ENTRIES))
    })?;
    wait_for("the rows at the follower", || {
        Ok((rows(cluster, follower)? == expected).then_some(()))
    })?;
    let (_, size) = wait_for("a snapshot in the follower's log", || {
        Ok(Some(snapshots(cluster, follower)?).filter(|(count, _)| *count > 0))
    })?;
    ensure!(size > bytes, "a snapshot of {size} bytes");
    Ok(expected)
}

pub fn with_workload(
    wiring: Wiring,
    test: impl FnOnce(&mut Cluster, &Workload, usize) -> Result<()>,
) -> Result<()> {
    let options = Options::three(Kind::OvnIcDb, wiring);
    under_workload(&options, &Plan::light(), |cluster, workload| {
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        test(cluster, workload, (leader + 1) % 3)
    })
}

/// The follower is killed, and crashes again when it has the snapshot. Its clients reconnect with their old transaction
/// ID.
#[test]
fn killed_follower_receives_snapshot() -> Result<()> {
    with_workload(Wiring::Loopback, |cluster, workload, follower| {
        let before = Watcher::start(cluster, follower, NO_ID, Rows::new())?;
        let known = before.last_id;
        cluster.node_mut(follower).kill9();
        write_without(cluster, workload, follower, 0)?;
        crash_at_the_snapshot(cluster, follower)?;
        cluster.start(follower)?;
        let expected = wait_for_snapshot(cluster, follower, 0)?;
        let mut again = Watcher::start(cluster, follower, &known, before.rows)?;
        // The changes between the old ID and the snapshot are unknown.
        ensure!(!again.resumed, "resumed across the snapshot");
        ensure!(again.rows == expected, "{} rows", again.rows.len());
        ensure!(again.follow_to(&expected)?);
        // A client can resume from a transaction ID after the snapshot, unless 100 transactions of the writers follow
        // while it connects.
        let mut last = again.last_id;
        wait_for("a client that resumes", || {
            let next = Watcher::start(cluster, follower, &last, expected.clone())?;
            ensure!(next.rows == expected, "{} rows", next.rows.len());
            last = next.last_id;
            Ok(next.resumed.then_some(()))
        })?;
        Ok(())
    })
}

/// Few entries can be large. Members compact and purge them without a command, but keep the last ones for a follower.
#[test]
fn log_in_memory_is_limited_in_bytes() -> Result<()> {
    let options = Options::steady();
    run(&options, |cluster| {
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let follower = (leader + 1) % 3;
        let mut client = cluster.client(leader, SIDE)?;
        let row = json!({"transit_switch": MARK, "tunnel_key": FIRST_KEY});
        let insert = json!({"op": "insert", "table": TABLE, "row": row});
        client.transact(SIDE.database(), &[insert])?;
        let mut replace = |mebibytes: std::ops::Range<usize>| -> Result<()> {
            for number in mebibytes {
                let text = format!("{number}{}", "x".repeat(1 << 20));
                let row = json!({"external_ids": ["map", [["k", text]]]});
                let update = json!({"op": "update", "table": TABLE, "where": [], "row": row});
                ensure!(client.transact(SIDE.database(), &[update])? == [json!({"count": 1})]);
            }
            Ok(())
        };
        let mut snapshots_after = |cluster: &mut Cluster, missed| -> Result<usize> {
            let (before, _) = snapshots(cluster, follower)?;
            cluster.node_mut(follower).kill9();
            replace(missed)?;
            for node in cluster.working() {
                wait_for("the end of a compaction", || {
                    let node = cluster.node(node);
                    Ok(node.control(SIDE, &["ovsdb-server/compact"]).ok())
                })?;
            }
            cluster.start(follower)?;
            cluster.wait_until_whole()?;
            let expected = rows(cluster, leader)?;
            wait_for("the follower's rows", || {
                Ok((rows(cluster, follower)? == expected).then_some(()))
            })?;
            Ok(snapshots(cluster, follower)?.0 - before)
        };
        ensure!(snapshots_after(cluster, 0..16)? == 0);
        let (before, _) = snapshots(cluster, follower)?;
        snapshots_after(cluster, 16..256)?;
        wait_for("a snapshot in the follower's log", || {
            Ok((snapshots(cluster, follower)?.0 > before).then_some(()))
        })?;
        for pid in (0..3).flat_map(|number| cluster.node(number).pids()) {
            let (peak, _) = memory(pid)?;
            ensure!(peak < 220 << 20, "{} MiB were resident", peak >> 20);
        }
        Ok(())
    })
}
