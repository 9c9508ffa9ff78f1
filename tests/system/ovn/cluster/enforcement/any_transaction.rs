//! No transaction that zone 2 sends through any member may change zone 1's rows or the rules, and neither zone may see
//! the other's withheld routes. `GUARD_SEED` selects other random transactions.

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::status::error_in;
use test_harness::cluster::{Cluster, Options, run};

use super::zones::{
    DATABASE, Routes, SIDE, commit, connect, delete, host, id, insert, register, route, set_rule,
    wait_for_row,
};

const ROUNDS: u8 = 30;
const TRANSACTIONS_PER_ROUND: usize = 60;
/// The beginning of the prefixes of zone 1's withheld routes.
const HIDDEN: &str = "172.31.";

/// The tables, each with the columns that are written.
const TABLES: [(&str, &[&str]); 8] = [
    ("Availability_Zone", &["name", "nb_ic_cfg"]),
    ("Encap", &["ip", "type"]),
    ("Gateway", &["availability_zone", "encaps", "name"]),
    (
        "Port_Binding",
        &["availability_zone", "encap", "logical_port", "tunnel_key"],
    ),
    (
        "Route",
        &["availability_zone", "ip_prefix", "external_ids", "origin"],
    ),
    (
        "Route",
        &["availability_zone", "ip_prefix", "nexthop", "origin"],
    ),
    ("Address_Set", &["availability_zone", "name"]),
    ("IC_SB_Global", &["external_ids", "nb_ic_cfg"]),
];

fn pick<T: Copy>(random: &mut Rng, all: &[T]) -> T {
    all[random.usize(..all.len())]
}

/// Returns the name of a row of a table. Number 0 is zone 1's.
fn row_name(random: &mut Rng, table: &str) -> String {
    match table {
        "Availability_Zone" => pick(random, &["az1", "az2", "az2", "az2", "az2", "az3"]).to_owned(),
        "IC_SB_Global" => table.to_owned(),
        "Route" if random.u8(..4) == 0 => {
            pick(random, &["10.1.0.0/24", "172.31.0.0/24"]).to_owned()
        }
        _ => format!("{table}{}", random.u8(..6)),
    }
}

fn value(random: &mut Rng, column: &str) -> Value {
    match column {
        "availability_zone" => id(&row_name(random, "Availability_Zone")),
        "encap" | "encaps" => id(&row_name(random, "Encap")),
        "type" => json!("geneve"),
        "origin" => json!(pick(random, &["connected", "static"])),
        "tunnel_key" | "nb_ic_cfg" => json!(random.u8(1..20)),
        "ip_prefix" => json!(format!("10.{}.{}.1/24", random.u8(1..4), random.u8(..8))),
        "external_ids" => {
            let key = pick(
                random,
                &["guard.withheld", "guard.mode", "guard.zone.az1", "other"],
            );
            json!(["map", [[key, pick(random, &["az1", "az2", "off"])]]])
        }
        _ => json!(format!("az{}", random.u8(1..9))),
    }
}

/// Returns an operation, and before it the insertion of a row that it may refer to.
fn operations(random: &mut Rng) -> Vec<Value> {
    let (table, columns) = pick(random, &TABLES);
    let (name, column) = (row_name(random, table), pick(random, columns));
    let condition = match random.u8(..6) {
        0 => json!([]),
        1 => json!([[column, pick(random, &["==", "!="]), value(random, column)]]),
        _ => json!([["_uuid", "==", id(&name)]]),
    };
    let operation = match (random.u8(..8), column) {
        (0..3, _) => {
            let row = columns.iter().map(|it| (it.to_string(), value(random, it)));
            insert(table, &name, Value::Object(row.collect()))
        }
        (3, _) => json!({"op": "delete", "table": table, "where": condition}),
        (4, _) => json!({"op": "select", "table": table, "where": condition}),
        (5 | 6, "external_ids" | "encaps" | "tunnel_key" | "nb_ic_cfg") => {
            let by = value(random, column);
            let mutation = match by.is_number() {
                true => json!([column, "+=", by]),
                false if column == "external_ids" && random.bool() => {
                    json!([column, "delete", by[1][0][0]])
                }
                false => json!([column, pick(random, &["insert", "delete"]), by]),
            };
            json!({"op": "mutate", "table": table, "where": condition, "mutations": [mutation]})
        }
        _ => {
            json!({"op": "update", "table": table, "where": condition, "row": {column: value(random, column)}})
        }
    };
    let encap = (table == "Gateway" && random.bool()).then(|| {
        let name = format!("Encap{}", random.u8(1..6));
        insert("Encap", &name, json!({"type": "geneve", "ip": name}))
    });
    encap.into_iter().chain([operation]).collect()
}

/// Returns zone 1's rows and the rules. The `commit` makes the leader answer.
fn protected(operator: &mut Client) -> Result<Vec<Value>> {
    let select = |table, column, row| json!({"op": "select", "table": table, "where": [[column, "==", id(row)]]});
    let owned = ["Gateway", "Port_Binding", "Route", "Address_Set"];
    let mut all = owned
        .map(|table| select(table, "availability_zone", "az1"))
        .to_vec();
    all.extend([
        select("Availability_Zone", "_uuid", "az1"),
        select("Encap", "_uuid", "Encap0"),
        json!({"op": "select", "table": "IC_SB_Global", "where": [], "columns": ["_uuid", "external_ids"]}),
        json!({"op": "commit", "durable": false}),
    ]);
    let mut results = commit(operator, &all)?;
    // Each member has its own `_version`s, and the leader may change.
    for rows in results
        .iter_mut()
        .filter_map(|it| it.get_mut("rows")?.as_array_mut())
    {
        rows.iter_mut()
            .filter_map(Value::as_object_mut)
            .for_each(|row| drop(row.remove("_version")));
    }
    Ok(results)
}

/// Sends random transactions of zone 2. Returns the number of those that have succeeded, and of the refused ones.
fn attempt(cluster: &Cluster, random: &mut Rng) -> Result<(usize, usize)> {
    let mut client = connect(cluster, host(2), random.usize(..3))?;
    // No operation counts, awaits or selects a hidden route, not even beside a write.
    let hidden = json!([["ip_prefix", "==", "172.31.0.0/24"]]);
    let results = commit(
        &mut client,
        &[
            json!({"op": "wait", "table": "Route", "where": hidden, "columns": ["ip_prefix"], "until": "==", "rows": [], "timeout": 0}),
            json!({"op": "delete", "table": "Route", "where": hidden}),
            json!({"op": "select", "table": "Route", "where": hidden}),
        ],
    )?;
    assert_eq!(
        results,
        [json!({}), json!({"count": 0}), json!({"rows": []})]
    );

    let again = insert("Availability_Zone", "az2", json!({"name": "az2"}));
    client.request("transact", json!([DATABASE, again]))?;
    for _ in 0..TRANSACTIONS_PER_ROUND {
        let mut params = vec![json!(DATABASE)];
        (0..random.u8(1..3)).for_each(|_| params.extend(operations(random)));
        client.request("transact", json!(params))?;
    }
    // Refusals are not delayed for a client that has finished.
    client.finish_sending()?;
    let (mut succeeded, mut refused) = (0, 0);
    while let Some(reply) = client.receive_or_end()? {
        ensure!(!reply.to_string().contains(HIDDEN), "{reply}");
        match error_in(reply["result"].as_array().context("results")?) {
            None => succeeded += 1,
            Some("permission error") => refused += 1,
            Some(_) => {}
        }
    }
    Ok((succeeded, refused))
}

/// Returns the sorted prefixes of a zone's own routes and of those without a mark.
fn visible_to(zone: u8, operator: &mut Client) -> Result<Vec<String>> {
    let results = commit(
        operator,
        &[json!({"op": "select", "table": "Route", "where": []})],
    )?;
    let rows = results[0]["rows"]
        .as_array()
        .context("rows")?
        .iter()
        .filter(|row| {
            row["availability_zone"] == id(&format!("az{zone}"))
                || !row["external_ids"].to_string().contains("guard.withheld")
        });
    let mut prefixes: Vec<String> = rows
        .filter_map(|row| Some(row["ip_prefix"].as_str()?.to_owned()))
        .collect();
    prefixes.sort();
    Ok(prefixes)
}

#[test]
fn zone_changes_and_sees_nothing_of_another() -> Result<()> {
    let seed = std::env::var("GUARD_SEED").map_or(Ok(1), |seed| seed.parse())?;
    let random = &mut Rng::with_seed(seed);
    run(&Options::steady(), |cluster| {
        register(cluster)?;
        set_rule(cluster, SIDE, "mode", "enforce")?;
        let (mut operator, mut one) = (cluster.client(0, SIDE)?, connect(cluster, host(1), 1)?);
        let (zone, encap) = (id("az1"), id("Encap0"));
        commit(
            &mut one,
            &[
                insert(
                    "Encap",
                    "Encap0",
                    json!({"type": "geneve", "ip": "192.0.2.1"}),
                ),
                insert(
                    "Gateway",
                    "Gateway0",
                    json!({"name": "gw1", "availability_zone": zone, "encaps": encap}),
                ),
                insert(
                    "Port_Binding",
                    "Port_Binding0",
                    json!({"tunnel_key": 1, "availability_zone": zone, "encap": encap}),
                ),
                insert(
                    "Address_Set",
                    "Address_Set0",
                    json!({"availability_zone": zone}),
                ),
                route(1, "10.1.0.0/24"),
                route(1, "172.31.0.0/24"),
                route(1, "172.31.1.0/24"),
            ],
        )?;
        let mut watchers = Vec::new();
        for (zone, member) in [(1, 0), (1, 2), (2, 0), (2, 1), (2, 2)] {
            let (mut client, mut routes) = (connect(cluster, host(zone), member)?, Routes::new());
            routes.resume(&mut client)?;
            watchers.push((zone, client, routes));
        }
        let (mut succeeded, mut refused) = (0, 0);
        for round in 1..=ROUNDS {
            let [old, new] = [round, round + 1].map(|it| format!("{HIDDEN}{it}.0/24"));
            commit(&mut one, &[delete("Route", &old), route(1, &new)])?;
            let before = protected(&mut operator)?;
            let counts = attempt(cluster, random)?;
            (succeeded, refused) = (succeeded + counts.0, refused + counts.1);
            assert_eq!(protected(&mut operator)?, before, "round {round}");
            // A member that has this change has all before it.
            let count = json!({"op": "update", "table": "Availability_Zone", "where": [["name", "==", "az1"]], "row": {"nb_ic_cfg": round}});
            commit(&mut one, &[count])?;
            wait_for_row(
                cluster,
                SIDE,
                "Availability_Zone",
                json!([["name", "==", "az1"], ["nb_ic_cfg", "==", round]]),
            )?;
            for (zone, client, routes) in &mut watchers {
                if random.u8(..3) == 0 {
                    *client = connect(cluster, host(*zone), random.usize(..3))?;
                    routes.resume(client)?;
                }
                assert_eq!(
                    routes.current(client)?,
                    visible_to(*zone, &mut operator)?,
                    "round {round}"
                );
                // Zone 2 ends its prefixes in `.1/24`, and may advertise only those of 10.2.0.0/16.
                let is_forbidden = |prefix: &&String| match zone {
                    1 => prefix.ends_with(".1/24") && !prefix.starts_with("10.2."),
                    _ => prefix.starts_with(HIDDEN),
                };
                assert_eq!(routes.ever.iter().find(is_forbidden), None, "round {round}");
            }
        }
        ensure!(
            succeeded > 100 && refused > 100,
            "{succeeded} succeeded, {refused} refused"
        );
        Ok(())
    })
}
