//! Prometheus scrapes a standalone server and the nodes of a cluster.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, Variables, Wiring, run};
use test_harness::http::get;
use test_harness::prometheus::{Prometheus, promtool};
use test_harness::wait::{eventually, wait_for};
use test_harness::world::standalone::Standalone;
use test_harness::world::{Interconnect, Side};

use super::{register_zone, rules};

const NORTHBOUND: &str = "OVN_IC_Northbound";
/// The protection of zones ends with a transaction, which would change the counts.
const UNPROTECTED: (&str, &str) = ("OVN_IC_DB_PROTECT_ZONES", "false");

fn insert(name: &str) -> Value {
    json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}})
}

fn transact(client: &mut Client, operations: &[Value]) -> Result<Value> {
    let mut params = vec![json!(NORTHBOUND)];
    params.extend_from_slice(operations);
    client.call("transact", json!(params))
}

#[test]
fn standalone_server_reports_metrics() -> Result<()> {
    let server = Standalone::start_with(&[], &[UNPROTECTED])?;
    let prometheus = Prometheus::start(&[server.http()], &rules("prometheus.yaml"))?;
    let mut client = server.node.client("nb")?;
    for number in 0..25 {
        transact(&mut client, &[insert(&format!("s{number}"))])?;
    }
    for _ in 0..3 {
        let results = transact(&mut client, &[insert("s0")])?;
        ensure!(results[1]["error"] == "constraint violation", "{results}");
    }
    transact(&mut client, &[insert("never"), json!({"op": "abort"})])?;
    let wait = json!({"op": "wait", "table": "Transit_Switch", "where": [["name", "==", "none"]],
                      "columns": ["name"], "until": "==", "rows": [{"name": "none"}], "timeout": 200});
    let results = transact(&mut client, &[wait])?;
    ensure!(results[0]["error"] == "timed out", "{results}");
    let select =
        json!({"op": "select", "table": "Transit_Switch", "where": [], "columns": ["name"]});
    for _ in 0..5 {
        transact(&mut client, std::slice::from_ref(&select))?;
    }
    let request = json!({"Transit_Switch": {"columns": ["name"]}});
    client.call("monitor", json!([NORTHBOUND, null, request]))?;
    // One client connects and disconnects, and another one sends invalid JSON.
    drop(server.node.client("nb")?);
    let mut nonsense = server.node.client("nb")?;
    nonsense.send_bytes(b"nonsense")?;

    let nb = format!("database=\"{NORTHBOUND}\"");
    let expect = |metric: &str, labels: &str, value: f64| {
        prometheus.wait_for(&format!("{metric}{{{nb}{labels}}}"), value)
    };
    prometheus.wait_for("up{job=\"ovn-ic-db\"}", 1.0)?;
    expect("ovn_ic_db_ready", "", 1.0)?;
    for (outcome, count) in [
        ("committed", 25.0),
        ("failed", 3.0),
        ("aborted", 1.0),
        ("timed_out", 1.0),
        ("read", 5.0),
        ("canceled", 0.0),
        ("unanswered", 0.0),
    ] {
        let labels = format!(",executed=\"here\",outcome=\"{outcome}\"");
        expect("ovn_ic_db_transactions_total", &labels, count)?;
    }
    expect(
        "ovn_ic_db_errors_total",
        ",error=\"constraint violation\"",
        3.0,
    )?;
    expect("ovn_ic_db_errors_total", ",error=\"aborted\"", 1.0)?;
    expect("ovn_ic_db_commits_total", "", 25.0)?;
    expect("ovn_ic_db_rows", ",table=\"Transit_Switch\"", 25.0)?;
    expect("ovn_ic_db_monitors", "", 1.0)?;
    expect("ovn_ic_db_sessions", "", 1.0)?;
    expect("ovn_ic_db_sessions_opened_total", "", 3.0)?;
    expect("ovn_ic_db_sessions_closed_total", ",reason=\"client\"", 1.0)?;
    expect(
        "ovn_ic_db_sessions_closed_total",
        ",reason=\"protocol_error\"",
        1.0,
    )?;
    // The duration counts transactions that did not block in a `wait`. Each commit has its own sync.
    expect("ovn_ic_db_transaction_duration_seconds_count", "", 34.0)?;
    expect("ovn_ic_db_fsync_duration_seconds_count", "", 25.0)?;
    let file = server.node.path("db/ovn_ic_nb_db.db");
    let size = u32::try_from(file.metadata()?.len())?;
    expect("ovn_ic_db_file_size_bytes", "", size.into())?;
    expect("ovn_ic_db_file_writable", "", 1.0)?;
    let started = "time() - process_start_time_seconds < bool 600";
    prometheus.wait_for(started, 1.0)?;
    prometheus.wait_for("process_resident_memory_bytes > bool 1000000", 1.0)?;
    prometheus.wait_for("count({__name__=~\"ovn_ic_db_raft_.*\"}) or vector(0)", 0.0)?;
    prometheus.wait_for(
        "count(ovn_ic_db_last_compaction_timestamp_seconds) or vector(0)",
        0.0,
    )?;
    let control = server.node.path("run/ovn_ic_nb_db.ctl");
    Client::unix(&control)?.call("ovsdb-server/compact", json!([NORTHBOUND]))?;
    expect("ovn_ic_db_compaction_duration_seconds_count", "", 1.0)?;
    expect("ovn_ic_db_compaction_failures_total", "", 0.0)?;
    prometheus.wait_for(
        "time() - ovn_ic_db_last_compaction_timestamp_seconds < bool 600",
        1.0,
    )?;
    // No alert is active.
    prometheus.wait_for("count(ALERTS) or vector(0)", 0.0)?;

    // A zone connects and disconnects.
    let zone = register_zone(&Side::BOTH.map(|side| server.socket(side)), "az1")?;
    prometheus.wait_for("ovn_ic_db_zone_connected{zone=\"az1\"}", 1.0)?;
    let changed = "time() - ovn_ic_db_zone_last_change_timestamp_seconds{zone=\"az1\"} < bool 600";
    prometheus.wait_for(changed, 1.0)?;
    drop(zone);
    prometheus.wait_for("ovn_ic_db_zone_connected{zone=\"az1\"}", 0.0)?;
    prometheus.wait_for("ovn_ic_db_zones{connection=\"gone\"}", 1.0)?;

    let text = get(server.http(), "/metrics")?;
    ensure!(
        text.head.contains("text/plain; version=0.0.4"),
        "{}",
        text.head
    );
    let output = promtool(&["check", "metrics"], &text.body)?;
    ensure!(output.is_empty(), "{output}");
    Ok(())
}

/// Returns the labels that select a node's northbound database.
fn instance(cluster: &Cluster, node: usize) -> String {
    format!(
        "instance=\"{}\",database=\"{NORTHBOUND}\"",
        cluster.http(node)
    )
}

#[test]
fn cluster_metrics_follow_node_failures() -> Result<()> {
    // The counts are those of one leader, so a busy machine must not cause an election.
    let options = Options {
        election_timer: Some(12_000),
        variables: Variables::new(|_, _| vec![(UNPROTECTED.0.into(), UNPROTECTED.1.into())]),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    };
    run(&options, |cluster| {
        let targets = [0, 1, 2].map(|node| cluster.http(node));
        let prometheus = Prometheus::start(&targets, &rules("prometheus.yaml"))?;
        let leader = cluster.wait_for_leader(Side::Northbound, |_| true)?;
        let follower = (leader + 1) % 3;
        let (leads, follows) = (instance(cluster, leader), instance(cluster, follower));
        let expect = |metric: &str, labels: &str, value: f64| {
            prometheus.wait_for(&format!("{metric}{{{labels}}}"), value)
        };
        let before = |labels: &str| -> Result<f64> {
            let metric = format!("ovn_ic_db_transactions_total{{{labels}}}");
            // A scrape that times out hides the samples until the next one.
            eventually(|| {
                Ok(prometheus
                    .query(&metric)?
                    .first()
                    .context("no sample")?
                    .value)
            })
        };
        prometheus.wait_for("count(up == 1)", 3.0)?;
        let committed = ",outcome=\"committed\"";
        let forwarded = format!("{follows},executed=\"leader\"{committed}");
        let local = format!("{leads},executed=\"here\"{committed}");
        let (forwarded_before, local_before) = (before(&forwarded)?, before(&local)?);
        let mut at_follower = Client::unix(&cluster.node(follower).socket(Side::Northbound))?;
        let mut at_leader = Client::unix(&cluster.node(leader).socket(Side::Northbound))?;
        for number in 0..7 {
            transact(&mut at_follower, &[insert(&format!("f{number}"))])?;
        }
        for number in 0..4 {
            transact(&mut at_leader, &[insert(&format!("l{number}"))])?;
        }
        let results = transact(&mut at_follower, &[insert("l0")])?;
        ensure!(results[1]["error"] == "constraint violation", "{results}");
        expect(
            "ovn_ic_db_transactions_total",
            &forwarded,
            forwarded_before + 7.0,
        )?;
        expect("ovn_ic_db_transactions_total", &local, local_before + 4.0)?;
        let failed = format!("{leads},outcome=\"failed\"");
        expect("ovn_ic_db_member_transactions_total", &failed, 1.0)?;
        let error = format!("{follows},error=\"constraint violation\"");
        expect("ovn_ic_db_errors_total", &error, 1.0)?;

        let role = |labels: &str, role: &str| format!("{labels},role=\"{role}\"");
        expect("ovn_ic_db_raft_role", &role(&leads, "leader"), 1.0)?;
        expect("ovn_ic_db_raft_role", &role(&follows, "follower"), 1.0)?;
        expect("ovn_ic_db_raft_role", &role(&follows, "leader"), 0.0)?;
        for labels in [&leads, &follows] {
            expect("ovn_ic_db_raft_members", labels, 3.0)?;
            expect("ovn_ic_db_raft_connected_members", labels, 2.0)?;
            expect("ovn_ic_db_raft_apply_lag_entries", labels, 0.0)?;
            expect("ovn_ic_db_raft_leader_lag_entries", labels, 0.0)?;
        }
        let round_trips = "ovn_ic_db_raft_append_round_trip_seconds_count";
        let answered = format!("count({round_trips}{{{leads}}} > 0)");
        prometheus.wait_for(&answered, 2.0)?;
        let lag = format!("sum(ovn_ic_db_raft_peer_lag_entries{{{leads}}})");
        prometheus.wait_for(&lag, 0.0)?;
        let won = format!(
            "sum(ovn_ic_db_raft_elections_won_total{{database=\"{NORTHBOUND}\"}}) > bool 0"
        );
        prometheus.wait_for(&won, 1.0)?;
        let output = promtool(
            &["check", "metrics"],
            &get(targets[leader], "/metrics")?.body,
        )?;
        ensure!(output.is_empty(), "{output}");

        // The disk of the follower is full.
        cluster.node(follower).fill_disk()?;
        transact(&mut at_leader, &[insert(&"x".repeat(100_000))])?;
        expect("ovn_ic_db_file_writable", &follows, 0.0)?;
        let failures = format!("ovn_ic_db_disk_failures_total{{{follows}}} > bool 0");
        prometheus.wait_for(&failures, 1.0)?;
        let firing = format!("count(ALERTS{{alertname=\"OvnIcDbDiskFailure\",{follows}}})");
        prometheus.wait_for(&firing, 1.0)?;
        cluster.node(follower).free_disk()?;
        expect("ovn_ic_db_file_writable", &follows, 1.0)?;

        // After the loss of the leader, another node leads. After the loss of two nodes, the last one is not ready.
        cluster.node_mut(leader).kill9();
        let next = cluster.wait_for_leader(Side::Northbound, |next| next != leader)?;
        let leads = instance(cluster, next);
        prometheus.wait_for("count(up == 0)", 1.0)?;
        expect("ovn_ic_db_raft_role", &role(&leads, "leader"), 1.0)?;
        expect("ovn_ic_db_raft_connected_members", &leads, 1.0)?;
        let changes = format!("ovn_ic_db_raft_leader_changes_total{{{leads}}} > bool 1");
        prometheus.wait_for(&changes, 1.0)?;
        let last = 3 - leader - next;
        cluster.node_mut(last).kill9();
        let words = format!("{NORTHBOUND}: disconnected from the cluster: no quorum");
        let unready = wait_for("a node that is not ready", || {
            let answer = get(targets[next], "/readyz")?;
            Ok(answer.body.contains(&words).then_some(answer))
        })?;
        ensure!(unready.status == 503, "{unready:?}");
        let alive = get(targets[next], "/healthz")?;
        ensure!(alive.status == 200, "{alive:?}");
        expect("ovn_ic_db_ready", &leads, 0.0)?;
        expect("ovn_ic_db_raft_leader_known", &leads, 0.0)?;
        let firing = "count(ALERTS{alertname=\"OvnIcDbNotReady\"}) > bool 0";
        prometheus.wait_for(firing, 1.0)?;

        cluster.start(leader)?;
        cluster.start(last)?;
        cluster.wait_until_whole()?;
        prometheus.wait_for("count(ovn_ic_db_ready == 1)", 6.0)
    })
}
