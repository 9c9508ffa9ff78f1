//! Prometheus scrapes a standalone server and the nodes of a cluster.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, Wiring, run};
use test_harness::daemon::Daemon;
use test_harness::http::get;
use test_harness::ovn_ic::MockOvnIc;
use test_harness::ports::free_port;
use test_harness::programs::{Program, executable};
use test_harness::prometheus::{Prometheus, promtool};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

const NORTHBOUND: &str = "OVN_IC_Northbound";

fn rules(name: &str) -> PathBuf {
    test_harness::repository()
        .join("docker/prometheus")
        .join(name)
}

fn insert(name: &str) -> Value {
    json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}})
}

fn transact(client: &mut Client, operations: &[Value]) -> Result<Value> {
    let mut params = vec![json!(NORTHBOUND)];
    params.extend_from_slice(operations);
    client.call("transact", json!(params))
}

/// Registers a zone, as its `ovn-ic` does. It is connected until the result is dropped.
fn register_zone(sockets: &[PathBuf; 2], name: &str) -> Result<MockOvnIc> {
    let mut ovn_ic = MockOvnIc::new(Client::unix(&sockets[0])?, Client::unix(&sockets[1])?)?;
    let insert = json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}});
    let results = ovn_ic.transact(name, &[insert])?;
    ensure!(results[0]["uuid"].is_array(), "{results:?}");
    Ok(ovn_ic)
}

/// An `ovn-ic-db run` without a cluster.
struct StandaloneServer {
    folder: TempDir,
    daemon: Daemon,
    http: SocketAddr,
}

impl StandaloneServer {
    fn start() -> Result<StandaloneServer> {
        let folder = tempfile::Builder::new().prefix("metrics-").tempdir()?;
        let http = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?));
        let path = |part: &str| folder.path().join(part).into_os_string();
        let environment = [
            ("OVN_DBDIR", path("db")),
            ("OVN_RUNDIR", path("run")),
            ("OVN_LOGDIR", path("log")),
            ("OVN_IC_DB_HTTP", http.to_string().into()),
            ("TS_NAME", OsString::new()),
        ];
        let environment = environment.map(|(name, value)| (name.into(), value));
        let arguments = ["run", "--nb-port=0", "--sb-port=0"].map(OsString::from);
        let output = folder.path().join("output");
        let daemon = Daemon::new(executable(Program::OvnIcDb)?, arguments.to_vec(), output);
        let mut server = StandaloneServer {
            folder,
            daemon: daemon.with_environment(environment.to_vec()),
            http,
        };
        server.daemon.start()?;
        wait_for("readiness", || {
            server.daemon.check_alive()?;
            Ok(get(http, "/readyz")
                .is_ok_and(|answer| answer.status == 200)
                .then_some(()))
        })?;
        Ok(server)
    }

    fn client(&self) -> Result<Client> {
        let socket = self.folder.path().join("run/ovn_ic_nb_db.sock");
        Ok(Client::unix(&socket)?)
    }
}

#[test]
fn alert_rules_pass_their_tests() -> Result<()> {
    let text = rules("alerts.yaml");
    promtool(&["check", "rules", &text.to_string_lossy()], "")?;
    let tests = rules("alerts-test.yaml");
    promtool(&["test", "rules", &tests.to_string_lossy()], "")?;
    Ok(())
}

#[test]
fn each_alert_names_a_command() -> Result<()> {
    let document: Value = serde_saphyr::from_str(&fs::read_to_string(rules("alerts.yaml"))?)?;
    let alerts = document["groups"][0]["rules"].as_array();
    for alert in alerts.context("no rules")? {
        let description = alert["annotations"]["description"].to_string();
        ensure!(description.contains("`ovn-ic-db "), "{alert}");
    }
    Ok(())
}

/// The other tests run Prometheus with this file, but with targets of their own.
#[test]
fn example_configuration_has_the_setting_that_opens_each_target() -> Result<()> {
    let file = rules("prometheus.yaml");
    promtool(&["check", "config", &file.to_string_lossy()], "")?;
    let text = fs::read_to_string(file)?;
    let config: Value = serde_saphyr::from_str(&text)?;
    let targets = config["scrape_configs"][0]["static_configs"][0]["targets"].clone();
    for target in serde_json::from_value::<[SocketAddr; 3]>(targets)? {
        let setting = format!("OVN_IC_DB_HTTP={target}\n");
        ensure!(text.contains(&setting), "{setting}");
    }
    Ok(())
}

/// A metric's name and the values of its labels, from `name{label="value",...}` in an expression.
type Selector = (String, BTreeMap<String, Vec<String>>);

/// Returns the selectors of ovn-ic-db's metrics in an expression.
fn selectors(expression: &str) -> Result<Vec<Selector>> {
    let mut found = Vec::new();
    let mut rest = expression;
    while let Some(begin) = rest.find(|c: char| c.is_ascii_alphabetic() || c == '_') {
        rest = &rest[begin..];
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, remaining) = rest.split_at(end.unwrap_or(rest.len()));
        rest = remaining;
        if !["ovn_ic_db_", "process_"]
            .iter()
            .any(|ours| name.starts_with(ours))
        {
            continue;
        }
        let mut labels = BTreeMap::new();
        if let Some(inside) = rest.strip_prefix('{') {
            let (inside, remaining) = inside.split_once('}').context("no end of the labels")?;
            rest = remaining;
            for matcher in inside.split(',') {
                let (label, value) = matcher.split_once('=').context("no value")?;
                let alternatives = value.starts_with('~');
                let value = value.trim_start_matches('~').trim_matches('"');
                let values = match alternatives {
                    true => value.split('|').map(str::to_owned).collect(),
                    false => vec![value.to_owned()],
                };
                labels.insert(label.trim().to_owned(), values);
            }
        }
        found.push((name.to_owned(), labels));
    }
    Ok(found)
}

/// Collects all strings with this key at any depth.
fn strings<'a>(value: &'a Value, key: &str, found: &mut Vec<&'a str>) {
    match value {
        Value::Object(members) => {
            for (name, value) in members {
                match value {
                    Value::String(text) if name == key => found.push(text),
                    _ => strings(value, key, found),
                }
            }
        }
        Value::Array(values) => values.iter().for_each(|value| strings(value, key, found)),
        _ => {}
    }
}

/// Returns whether a page of metrics has the samples that a selector matches. Labels that differ between deployments
/// may have any value, and Prometheus adds its own labels.
fn is_served(page: &str, (name, labels): &Selector) -> bool {
    const PROMETHEUS_LABELS: [&str; 2] = ["job", "instance"];
    const VARIABLE_LABELS: [&str; 4] = ["database", "peer", "address", "zone"];
    let has = |part: &str| {
        page.lines()
            .filter_map(|line| line.strip_prefix(name.as_str()))
            .any(|rest| rest.starts_with(['{', ' ']) && rest.contains(part))
    };
    has("")
        && labels.iter().all(|(label, values)| {
            let label = label.as_str();
            PROMETHEUS_LABELS.contains(&label)
                || match VARIABLE_LABELS.contains(&label) {
                    true => has(&format!("{label}=\"")),
                    false => values
                        .iter()
                        .all(|value| has(&format!("{label}=\"{value}\""))),
                }
        })
}

#[test]
fn selectors_are_parsed_from_expression() -> Result<()> {
    let expression =
        "increase(ovn_ic_db_a_total{x=~\"b|c\", y=\"d\"}[10m]) > 0 or process_e * up{z=\"f\"}";
    let found = selectors(expression)?;
    let labels = |pairs: &[(&str, &[&str])]| -> BTreeMap<String, Vec<String>> {
        let pairs = pairs.iter().map(|(label, values)| {
            let values = values.iter().map(|value| (*value).to_owned());
            ((*label).to_owned(), values.collect())
        });
        pairs.collect()
    };
    let first = labels(&[("x", &["b", "c"]), ("y", &["d"])]);
    let expected = [
        ("ovn_ic_db_a_total".to_owned(), first),
        ("process_e".to_owned(), labels(&[])),
    ];
    ensure!(found == expected, "{found:?}");
    let line = |x: &str| format!("ovn_ic_db_a_total{{database=\"N\",x=\"{x}\",y=\"d\"}} 1\n");
    let page = line("c") + "process_e2 1\n";
    ensure!(!is_served(&page, &found[0]) && !is_served(&page, &found[1]));
    let page = page + &line("b") + "process_e 1\n";
    ensure!(is_served(&page, &found[0]) && is_served(&page, &found[1]));
    Ok(())
}

#[test]
fn alert_rules_and_dashboard_use_existing_metrics() -> Result<()> {
    let mut options = Options::three(Kind::OvnIcDb, Wiring::Loopback);
    options.tls = true;
    run(&options, |cluster| {
        cluster.wait_until_whole()?;
        let leader = cluster.wait_for_leader(Side::Northbound, |_| true)?;
        let sockets = Side::BOTH.map(|side| cluster.node(leader).socket(side));
        let _zone = register_zone(&sockets, "az1")?;
        let page = wait_for("the metrics of a zone", || {
            let page = get(cluster.http(leader), "/metrics")?.body;
            let has_zone = page.contains("ovn_ic_db_zone_connected{zone=\"az1\"} 1");
            Ok(has_zone.then_some(page))
        })?;
        let mut missing = Vec::new();
        for (file, key) in [
            ("alerts.yaml", "expr"),
            ("alerts-test.yaml", "series"),
            ("../grafana/ovn-ic-db.json", "expr"),
            ("../grafana/ovn-ic-db.json", "query"),
        ] {
            let text = fs::read_to_string(rules(file))?;
            let document: Value = serde_saphyr::from_str(&text)?;
            let mut expressions = Vec::new();
            strings(&document, key, &mut expressions);
            let mut used = Vec::new();
            for expression in expressions {
                used.extend(selectors(expression)?);
            }
            ensure!(!used.is_empty(), "{file}: {key}");
            let unknown = used
                .into_iter()
                .filter(|selector| !is_served(&page, selector));
            missing.extend(unknown);
        }
        // One case shows that a rule covers kinds that do not exist yet.
        let later = ["of_a_later_version".to_owned()];
        missing.retain(|(_, labels)| labels.get("kind").is_none_or(|kinds| *kinds != later));
        ensure!(missing.is_empty(), "not served: {missing:#?}\n{page}");
        Ok(())
    })
}

#[test]
fn standalone_server_reports_metrics() -> Result<()> {
    let server = StandaloneServer::start()?;
    let prometheus = Prometheus::start(&[server.http], &rules("prometheus.yaml"))?;
    let mut client = server.client()?;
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
    drop(server.client()?);
    let mut nonsense = server.client()?;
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
    let file = server.folder.path().join("db/ovn_ic_nb_db.db");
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
    let control = server.folder.path().join("run/ovn_ic_nb_db.ctl");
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
    let socket = |db| {
        server
            .folder
            .path()
            .join(format!("run/ovn_ic_{db}_db.sock"))
    };
    let zone = register_zone(&["nb", "sb"].map(socket), "az1")?;
    prometheus.wait_for("ovn_ic_db_zone_connected{zone=\"az1\"}", 1.0)?;
    let changed = "time() - ovn_ic_db_zone_last_change_timestamp_seconds{zone=\"az1\"} < bool 600";
    prometheus.wait_for(changed, 1.0)?;
    drop(zone);
    prometheus.wait_for("ovn_ic_db_zone_connected{zone=\"az1\"}", 0.0)?;
    prometheus.wait_for("ovn_ic_db_zones{connection=\"gone\"}", 1.0)?;

    let text = get(server.http, "/metrics")?;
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
    let options = Options::three(Kind::OvnIcDb, Wiring::Loopback);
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
            let samples = prometheus.query(&metric)?;
            samples.first().map(|sample| sample.value).context(metric)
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
