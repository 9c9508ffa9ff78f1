//! A leader exits before it has replied to forwarded transactions. The follower's client still gets its replies.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::{Options, run};
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;
const ZONES: &str = "Availability_Zone";

fn insert(name: &str) -> Value {
    json!({"op": "insert", "table": ZONES, "row": {"name": name}})
}

/// Sends the parameters of several transactions in one piece, and returns their results.
fn pipeline<const N: usize>(client: &mut Client, transactions: [Value; N]) -> Result<Vec<Value>> {
    let request = |(id, params)| json!({"id": id, "method": "transact", "params": params});
    let requests = (100..).zip(transactions).map(request);
    let text: String = requests.map(|it: Value| it.to_string()).collect();
    client.send_bytes(text.as_bytes())?;
    let results = (100..100 + N).map(|id| Ok(client.reply(&json!(id))?["result"].take()));
    results.collect()
}

#[test]
fn follower_answers_committed_transactions_of_a_crashed_leader() -> Result<()> {
    let options = Options::steady();
    run(&options, |cluster| {
        let database = SIDE.database();
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let mut client = Client::unix(&cluster.node((leader + 1) % 3).socket(SIDE))?;
        let crash = [
            "cluster/failure-test",
            "crash-before-sending-execute-command-reply",
        ];
        let node = cluster.node(leader);
        node.control(SIDE, &crash)?;

        let named = |name: &str| json!([["name", "==", name]]);
        let rename = json!({"op": "update", "table": ZONES, "where": named("a"),
            "row": {"name": "b"}});
        let select = json!({"op": "select", "table": ZONES, "where": [],
            "columns": ["_uuid", "name"], "sort": ["name"]});
        // The second one changes nothing, but would if it were executed after the third.
        let transactions = [
            json!([database, insert("a"), rename, select]),
            json!([database, {"op": "delete", "table": ZONES, "where": named("c")}]),
            json!([database, insert("c")]),
        ];
        let results = pipeline(&mut client, transactions)?;

        let rows = client.transact(database, &[select])?;
        let rows = rows[0]["rows"].as_array().context("rows")?;
        ensure!(rows.len() == 2, "{rows:?}");
        let expected = [
            json!([{"uuid": rows[0]["_uuid"]}, {"count": 1}, {"rows": [rows[0]]}]),
            json!([{"count": 0}]),
            json!([{"uuid": rows[1]["_uuid"]}]),
        ];
        ensure!(results == expected, "{results:?}, expected {expected:?}");
        cluster.node_mut(leader).end()?;
        cluster.start(leader)?;
        cluster.wait_until_whole()
    })
}

#[test]
fn expensive_transaction_is_not_forwarded_after_its_leader_has_crashed() -> Result<()> {
    let options = Options::steady();
    run(&options, |cluster| {
        let database = SIDE.database();
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let mut client = Client::unix(&cluster.node((leader + 1) % 3).socket(SIDE))?;
        let zones: Vec<_> = (0..400).map(|n| insert(&format!("z{n}"))).collect();
        client.transact(database, &zones)?;
        // The leader must have nothing left to send, or it would crash before it has the transactions.
        cluster.wait_until_even()?;
        let crash = [
            "cluster/failure-test",
            "crash-before-sending-append-request",
        ];
        let node = cluster.node(leader);
        node.control(SIDE, &crash)?;

        let scan = json!({"op": "select", "table": ZONES, "where": [false]});
        let mut expensive = vec![json!(database), insert("expensive")];
        expensive.extend(vec![scan; 400]);
        let transactions = [expensive.into(), json!([database, insert("cheap")])];
        let results = pipeline(&mut client, transactions)?;
        let error = &results[0][0]["error"];
        ensure!(error == "resources exhausted", "{}", results[0][0]);
        ensure!(results[1][0]["uuid"].is_array(), "{}", results[1]);
        let again = client.transact(database, &[insert("expensive")])?;
        ensure!(again.len() == 1, "the name is taken: {again:?}");
        cluster.node_mut(leader).kill9();
        cluster.start(leader)?;
        cluster.wait_until_whole()
    })
}
