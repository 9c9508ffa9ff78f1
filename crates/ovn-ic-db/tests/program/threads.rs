//! Tests of the default number of threads, which depends neither on the CPUs nor on the clients.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::node::Node;
use test_harness::programs::WORKER_THREADS;
use test_harness::wait::eventually;

const DATABASE: &str = "OVN_IC_Northbound";
const CLIENTS: usize = 150;
/// Number of rows that makes a scan, and an update, long work.
const ROWS: usize = 2100;
/// The bound that `limits.md` states.
const MAX_THREADS: usize = 64;

/// Lets a crowd of clients wait for one large update and scan a table, all at once.
fn serve_crowd(mut node: Node) -> Result<()> {
    node.start()?;
    eventually(|| node.add_switch("first"))?;
    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        let mut client = node.client("nb")?;
        // The update has the same rows to examine, but none to send.
        let tables = json!({"Transit_Switch": [{"where": [["name", "==", "last"]]}]});
        client.call("monitor_cond", json!([DATABASE, 0, tables]))?;
        clients.push(client);
    }
    let insert =
        |n| json!({"op": "insert", "table": "Transit_Switch", "row": {"name": format!("ts{n}")}});
    node.transact("nb", &(0..ROWS).map(insert).collect::<Vec<_>>())?;

    let condition = json!([["other_config", "includes", ["map", [["a", "b"]]]]]);
    let scan = json!({"op": "select", "table": "Transit_Switch", "where": condition});
    let scans = Value::from([vec![json!(DATABASE)], vec![scan; 5]].concat());
    let requests = clients
        .iter_mut()
        .map(|it| it.request("transact", scans.clone()));
    let ids = requests.collect::<Result<Vec<_>, _>>()?;
    node.add_switch("last")?;
    let mut peak = 0;
    for (client, id) in clients.iter_mut().zip(&ids) {
        let reply = client.reply(id)?;
        ensure!(reply["result"][4]["rows"] == json!([]), "{reply}");
        client.call("echo", json!([]))?;
        ensure!(client.notifications().len() == 1);
        peak = peak.max(node.threads()?);
    }
    ensure!(peak <= MAX_THREADS, "{peak} threads");
    node.stop()
}

#[test]
fn server_on_many_cpus_serves_a_crowd_with_few_threads() -> Result<()> {
    serve_crowd(Node::new()?.with_many_cpus()?)
}

#[test]
fn member_on_many_cpus_serves_a_crowd_with_few_threads() -> Result<()> {
    serve_crowd(Node::new()?.single_member()?.with_many_cpus()?)
}

#[test]
fn server_on_this_machine_serves_a_crowd_with_few_threads() -> Result<()> {
    serve_crowd(Node::new()?.unset(WORKER_THREADS))
}
