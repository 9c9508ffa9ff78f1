//! Non-members connect to the Raft ports of a cluster that serves clients. They send invalid JSON, endless messages,
//! forged server IDs, or messages of another cluster. The member closes each connection and logs the reason. The leader
//! stays the same, clients are served, no data is lost, and memory stays bounded.

use std::sync::LazyLock;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::cluster::stranger::{Stranger, Target, memory};
use test_harness::cluster::{Cluster, Options, Plan, Workload, under_workload};
use test_harness::ports::free_port;
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;
use uuid::Uuid;

const SIDE: Side = Side::Southbound;
const MIB: u64 = 1 << 20;
/// The election timer in milliseconds. On a busy machine, a debug build can parse these floods for longer than the timer
/// of [`Options::steady`].
const ELECTION_TIMER: u32 = 60_000;

/// The address that non-members claim to have. No server listens there.
static UNUSED: LazyLock<String> =
    LazyLock::new(|| format!("tcp:127.0.0.1:{}", free_port().expect("a port")));

/// Runs `input` against a cluster that serves clients, and checks that their sessions, the leader and the terms stay.
fn with_workload(input: impl FnOnce(&Cluster, &Workload, &[Target]) -> Result<()>) -> Result<()> {
    let options = Options {
        election_timer: Some(ELECTION_TIMER),
        ..Options::steady()
    };
    under_workload(&options, &Plan::patient(), |cluster, workload| {
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let targets = (0..3).map(|number| Target::of(cluster, number, SIDE));
        let targets: Vec<Target> = targets.collect::<Result<_>>()?;
        input(cluster, workload, &targets)?;
        workload.wait_until_all_write(cluster, &[])?;
        workload.check_uninterrupted()?;
        for (number, target) in targets.iter().enumerate() {
            let now = Target::of(cluster, number, SIDE)?;
            ensure!(
                now.term == target.term,
                "node {number}: unexpected election: {now:?}"
            );
        }
        ensure!(
            cluster.leader(SIDE) == Some(leader),
            "the leader has changed"
        );
        cluster.wait_for_servers(3)
    })
}

fn log(cluster: &Cluster, number: usize) -> Result<String> {
    let file = cluster.node(number).path("log/ovsdb-server-ic-sb.log");
    std::fs::read_to_string(&file).with_context(|| file.display().to_string())
}

/// Waits for a line that contains `words` in a node's log.
fn wait_for_log(cluster: &Cluster, number: usize, words: &str) -> Result<()> {
    wait_for(words, || {
        Ok(log(cluster, number)?.contains(words).then_some(()))
    })
}

fn new_id() -> String {
    Uuid::new_v4().to_string()
}

/// Sends `bytes` to a member, and waits until the member closes the connection.
fn send_until_closed(target: &Target, bytes: &[u8]) -> Result<()> {
    let mut connection = target.call()?;
    // The member may close the connection before everything is sent.
    let _ = connection.send(bytes);
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(200)]).into_owned();
    connection.wait_for_end().context(text)
}

#[test]
fn invalid_message_closes_connection_and_is_logged() -> Result<()> {
    with_workload(|cluster, workload, targets| {
        for (number, target) in targets.iter().enumerate() {
            let hello = target.hello(&new_id(), &UNUSED);
            let oversized = format!("{{\"id\":null,\"method\":\"{}", "x".repeat(70_000));
            let other = Target {
                cluster: new_id(),
                ..target.clone()
            };
            let unknown = target.message("steal_leader", &new_id(), &json!({"term": 7}));
            for (bytes, line) in [
                (
                    b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec(),
                    "invalid JSON",
                ),
                (
                    oversized.into_bytes(),
                    "message exceeds the limit of 65536 bytes",
                ),
                (unknown, "invalid message: steal_leader"),
                (other.hello(&new_id(), &UNUSED), "wrong cluster"),
                (target.hello(&target.server, &UNUSED), "duplicate server ID"),
                (
                    [hello.clone(), target.hello(&new_id(), &UNUSED)].concat(),
                    "unexpected server ID",
                ),
                (
                    target.hello(&targets[(number + 1) % 3].server, &UNUSED),
                    "belongs to the member at",
                ),
                (
                    target.message(
                        "append_request",
                        &new_id(),
                        &json!({"term": u64::MAX >> 1, "prev_log_index": 0, "prev_log_term": 0,
                            "leader_commit": 0, "log": []}),
                    ),
                    "term or index out of range",
                ),
            ] {
                // Log lines are rate-limited, so a line about this connection may need several attempts.
                wait_for(line, || {
                    send_until_closed(target, &bytes)?;
                    Ok(log(cluster, number)?.contains(line).then_some(()))
                })?;
            }
            // Truncated messages.
            for at in (0..hello.len()).step_by(7) {
                let mut connection = target.call()?;
                connection.send(&hello[..at])?;
                // Clients are served while the member waits for the rest.
                workload.wait_for_progress(1)?;
                connection.finish_sending()?;
                connection.wait_for_end()?;
            }
        }
        Ok(())
    })
}

/// Connections of non-members share one memory limit, whatever server IDs they send.
#[test]
fn endless_messages_close_connections() -> Result<()> {
    with_workload(|cluster, _, targets| {
        let leader = cluster.leader(SIDE).context("a leader")?;
        let pid = cluster.node(leader).pids()[0];
        let (_, before) = memory(pid)?;
        let target = &targets[leader];
        let endless = |unit: &'static [u8]| {
            let target = target.clone();
            std::thread::spawn(move || -> Result<u64> {
                let mut connection = target.call()?;
                connection.send(&target.hello(&new_id(), &UNUSED))?;
                connection.send(b"[1,")?;
                let chunk = unit.repeat(32 << 10);
                let mut sent = 0;
                while connection.send(&chunk).is_ok() {
                    sent += chunk.len() as u64;
                }
                connection.wait_for_end()?;
                Ok(sent)
            })
        };
        // The index of short values needs much more memory than their text. Bytes in the kernel's socket buffers count
        // as sent, too.
        let connection_threads: Vec<_> = (0..8).map(|_| endless(b"1,")).collect();
        for connection in connection_threads {
            let sent = connection.join().expect("no panic")?;
            ensure!(sent < 60 * MIB, "the member accepted {sent} bytes");
        }
        wait_for_log(cluster, leader, "for received messages reached")?;
        let (peak, _) = memory(pid)?;
        let grown = peak.saturating_sub(before) / MIB;
        println!("peak memory grew by {grown} MiB");
        ensure!(grown < 600, "memory grew by {grown} MiB");
        wait_for("freed memory", || {
            let (_, now) = memory(pid)?;
            Ok((now.saturating_sub(before) < 100 * MIB).then_some(()))
        })
    })
}

/// Returns messages by which a non-member tries to act as a leader, a candidate or a joining server.
fn demands(target: &Target, from: &str, number: u64) -> Vec<u8> {
    let term = target.term + 1 + number;
    let rows = "x".repeat(64 << 10);
    let servers = json!({from: *UNUSED});
    [
        target.hello(from, &UNUSED),
        target.message(
            "append_request",
            from,
            &json!({"term": term, "prev_log_index": 1, "prev_log_term": 1, "leader_commit": 1,
                "log": []}),
        ),
        target.message(
            "vote_request",
            from,
            &json!({"term": term, "last_log_index": 1_u64 << 40, "last_log_term": term,
                "leadership_transfer": true}),
        ),
        target.message(
            "vote_request",
            from,
            &json!({"term": term, "last_log_index": 1_u64 << 40, "last_log_term": term,
                "is_prevote": true}),
        ),
        target.message(
            "install_snapshot_request",
            from,
            &json!({"term": term, "last_index": number + (1_u64 << 40), "last_term": term,
                "last_servers": servers, "last_eid": new_id(), "election_timer": 1000,
                "data": [{"name": "OVN_IC_Southbound", "tables": {}}, {"_comment": rows}]}),
        ),
        target.message("become_leader", from, &json!({"term": target.term})),
        target.message(
            "execute_command_request",
            from,
            &json!({"data": [null, {}], "prereq": new_id(), "result": new_id()}),
        ),
        target.message(
            "ovn_ic_db",
            from,
            &json!({"kind": "transactions", "data": [new_id(), target.term, 1,
                [[1, new_id(), 0, ["OVN_IC_Southbound"]]]]}),
        ),
        target.message("add_server_request", from, &json!({"address": *UNUSED})),
    ]
    .concat()
}

#[test]
fn thousands_of_forged_ids_do_not_disturb_cluster() -> Result<()> {
    with_workload(|cluster, workload, targets| {
        let pids: Vec<u32> = (0..3)
            .map(|number| cluster.node(number).pids()[0])
            .collect();
        let before: Vec<u64> = pids
            .iter()
            .map(|pid| Ok(memory(*pid)?.1))
            .collect::<Result<_>>()?;
        // The workload's clients and zones cause lines of their own.
        let is_of_workload = |line: &&str| {
            line.contains("|ovn_ic_db|INFO|") || line.contains("|ovsdb_jsonrpc_server|INFO|")
        };
        let count_lines =
            || log(cluster, 0).map(|log| log.lines().filter(|it| !is_of_workload(it)).count());
        let lines = count_lines()?;
        let started = Instant::now();
        let mut connections: Vec<Stranger> = Vec::new();
        for number in 0..3000 {
            let target = &targets[number as usize % 3];
            let mut connection = target.call()?;
            // The member may close the connection at once.
            let _ = connection.send(&demands(target, &new_id(), number));
            connections.push(connection);
            if number % 500 == 250 {
                workload.wait_until_all_write(cluster, &[])?;
            }
            if connections.len() > 300 {
                connections.remove(0);
            }
        }
        let took = started.elapsed();
        workload.wait_for_progress(200)?;
        for (number, (pid, before)) in pids.iter().zip(before).enumerate() {
            let grown = memory(*pid)?.0.saturating_sub(before) / MIB;
            println!("node {number}: peak memory grew by {grown} MiB in {took:?}");
            ensure!(grown < 150, "node {number}: memory grew by {grown} MiB");
        }
        let more = count_lines()? - lines;
        println!("{more} more lines in the log");
        // The member may handle connections after the last one was opened.
        let took = started.elapsed();
        ensure!(
            more as u64 <= 60 + 2 * took.as_secs(),
            "{more} more lines in the log"
        );
        Ok(())
    })
}

/// The server IDs are those of real members, but the connections come from other addresses.
#[test]
fn forged_member_ids_do_not_disturb_cluster() -> Result<()> {
    with_workload(|_, workload, targets| {
        for number in 0..300 {
            let target = &targets[number % 3];
            let member = &targets[(number + 1) % 3];
            let address = format!("tcp:{}", member.address);
            let mut connection = target.call()?;
            // The member may close the connection at once.
            let _ = connection.send(&target.hello(&member.server, &address));
            let _ = connection.send(b"garbage");
            connection.wait_for_end()?;
        }
        workload.wait_for_progress(200)
    })
}
