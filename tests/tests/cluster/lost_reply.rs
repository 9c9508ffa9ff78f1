//! A leader exits between the commit of forwarded transactions and its reply. The follower's client gets its results.

use anyhow::{Context, Result, ensure};
use ovn_ic_db_tests::client::Client;
use ovn_ic_db_tests::cluster::{Kind, Options, Wiring, run};
use ovn_ic_db_tests::world::interconnect::Side;
use serde_json::{Value, json};

const SIDE: Side = Side::Southbound;
const ZONES: &str = "Availability_Zone";

#[test]
fn follower_answers_committed_transactions_of_a_crashed_leader() -> Result<()> {
    let options = Options::three(Kind::OvnIcDb, Wiring::Loopback);
    run(&options, |cluster| {
        let database = SIDE.database();
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let mut client = Client::unix(&cluster.node((leader + 1) % 3).socket(SIDE))?;
        let crash = ["crash-before-sending-execute-command-reply"];
        let node = cluster.node(leader);
        node.control(SIDE, "cluster/failure-test", &crash)?;

        let insert = |name: &str| json!({"op": "insert", "table": ZONES, "row": {"name": name}});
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
        let request = |(id, params)| json!({"id": id, "method": "transact", "params": params});
        let requests = (100..).zip(transactions).map(request);
        let text: String = requests.map(|it: Value| it.to_string()).collect();
        client.send_bytes(text.as_bytes())?;
        let mut results = Vec::new();
        for id in 100..103 {
            results.push(client.reply(&json!(id))?["result"].take());
        }

        let rows = client.transact(database, &[select])?;
        let rows = rows[0]["rows"].as_array().context("rows")?;
        ensure!(rows.len() == 2, "{rows:?}");
        let expected = [
            json!([{"uuid": rows[0]["_uuid"]}, {"count": 1}, {"rows": [rows[0]]}]),
            json!([{"count": 0}]),
            json!([{"uuid": rows[1]["_uuid"]}]),
        ];
        ensure!(results == expected, "{results:?}, expected {expected:?}");
        let has_crashed = cluster.node_mut(leader).check_alive().is_err();
        ensure!(has_crashed, "the leader still runs");
        cluster.node_mut(leader).kill9()?;
        cluster.start(leader)?;
        cluster.wait_until_whole()
    })
}
