//! Clients of zones. Zone N is `azN`, has the prefix 10.N.0.0/16, and connects from 127.0.0.(10 + N).

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use socket2::{Domain, Socket, Type};
use test_harness::client::Client;
use test_harness::cluster::Cluster;
use test_harness::cluster::status::error_in;
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;
use uuid::Uuid;

pub const SIDE: Side = Side::Southbound;
pub const DATABASE: &str = "OVN_IC_Southbound";

pub fn host(zone: u8) -> IpAddr {
    Ipv4Addr::new(127, 0, 0, 10 + zone).into()
}

pub fn connect_from(source: IpAddr, server: SocketAddr) -> Result<Client> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::new(source, 0).into())?;
    socket.connect(&server.into())?;
    Ok(Client::accepted(socket.into())?)
}

/// Connects to the southbound port of a member.
pub fn connect(cluster: &Cluster, source: IpAddr, member: usize) -> Result<Client> {
    let network = cluster.network();
    connect_from(
        source,
        SocketAddr::new(network.address(member), network.ports().southbound),
    )
}

/// Returns the UUID of the row with a name of the test's choice.
pub fn id(name: &str) -> Value {
    json!(["uuid", Uuid::new_v5(&Uuid::nil(), name.as_bytes())])
}

pub fn insert(table: &str, name: &str, row: Value) -> Value {
    json!({"op": "insert", "table": table, "uuid": id(name)[1], "row": row})
}

pub fn delete(table: &str, name: &str) -> Value {
    json!({"op": "delete", "table": table, "where": [["_uuid", "==", id(name)]]})
}

/// Returns the insertion of a route, whose name is its prefix.
pub fn route(zone: u8, prefix: &str) -> Value {
    let zone = id(&format!("az{zone}"));
    insert(
        "Route",
        prefix,
        json!({"availability_zone": zone, "ip_prefix": prefix, "origin": "static"}),
    )
}

pub fn commit(client: &mut Client, operations: &[Value]) -> Result<Vec<Value>> {
    let results = client.transact(DATABASE, operations)?;
    ensure!(error_in(&results).is_none(), "{results:?}");
    Ok(results)
}

/// Sets a key of the rules in one database, and waits until all members have it.
pub fn set_rule(cluster: &Cluster, side: Side, key: &str, value: &str) -> Result<()> {
    let key = format!("guard.{key}");
    let table = side.global_table();
    let mutations = json!([
        ["external_ids", "delete", key],
        ["external_ids", "insert", ["map", [[key, value]]]]
    ]);
    let mutate = json!({"op": "mutate", "table": table, "where": [], "mutations": mutations});
    let mut operator = cluster.client(cluster.working()[0], side)?;
    // The leader may create the row at any moment, to copy the other database's rules. The table holds at most one row,
    // so the row exists after this insertion even if that is refused.
    let inserted = operator.transact(side.database(), &[insert(table, table, json!({}))])?;
    let results = operator.transact(side.database(), &[mutate])?;
    ensure!(results == [json!({"count": 1})], "{inserted:?} {results:?}");
    wait_for_row(
        cluster,
        side,
        table,
        json!([["external_ids", "includes", ["map", [[key, value]]]]]),
    )
}

/// Waits until every member has applied a row that satisfies a condition.
pub fn wait_for_row(cluster: &Cluster, side: Side, table: &str, condition: Value) -> Result<()> {
    let select = [json!({"op": "select", "table": table, "where": condition})];
    for member in cluster.working() {
        let mut client = cluster.client(member, side)?;
        wait_for(&format!("{condition} at member {member}"), || {
            let results = client.transact(side.database(), &select)?;
            Ok(results[0]["rows"][0].is_object().then_some(()))
        })?;
    }
    Ok(())
}

/// Registers the zones 1 and 2, each with a rule. The guard is still off.
pub fn register(cluster: &Cluster) -> Result<()> {
    for zone in [1, 2] {
        let name = format!("az{zone}");
        let row = insert("Availability_Zone", &name, json!({"name": name}));
        commit(&mut cluster.client(0, SIDE)?, &[row])?;
        let rule = format!(
            "from={} prefixes=10.{zone}.0.0/16 max-prefixes=4",
            host(zone)
        );
        set_rule(cluster, SIDE, &format!("zone.{name}"), &rule)?;
    }
    Ok(())
}

/// The routes that a client has from its monitors.
#[derive(Debug, Clone)]
pub struct Routes {
    prefixes: BTreeMap<String, String>,
    last_id: Value,
    /// Every prefix that the client has ever been sent.
    pub ever: Vec<String>,
}

impl Routes {
    pub fn new() -> Routes {
        Routes {
            prefixes: BTreeMap::new(),
            last_id: json!(Uuid::nil()),
            ever: Vec::new(),
        }
    }

    /// Starts a monitor from the last transaction that the client knows. Returns whether the server has found that.
    pub fn resume(&mut self, client: &mut Client) -> Result<bool> {
        let tables = json!({"Route": [{"columns": ["ip_prefix", "external_ids"]}]});
        let reply = client.call(
            "monitor_cond_since",
            json!([DATABASE, "routes", tables, self.last_id]),
        )?;
        if reply[0] == false {
            self.prefixes.clear();
        }
        self.apply(&reply)?;
        Ok(reply[0] == true)
    }

    /// Applies the reply to a monitor request or the parameters of an update, which have the same order.
    fn apply(&mut self, update: &Value) -> Result<()> {
        self.last_id = update[1].clone();
        for (row, change) in update[2]["Route"].as_object().into_iter().flatten() {
            let (kind, values) = change
                .as_object()
                .and_then(|it| it.iter().next())
                .context("a change")?;
            let is_new = kind == "initial" || kind == "insert";
            ensure!(self.prefixes.contains_key(row) != is_new, "{row}: {change}");
            let prefix = values["ip_prefix"].as_str().or(is_new.then_some(""));
            if let Some(prefix) = prefix {
                self.prefixes.insert(row.clone(), prefix.to_owned());
                self.ever.push(prefix.to_owned());
            } else if kind == "delete" {
                self.prefixes.remove(row);
            }
        }
        Ok(())
    }

    /// Applies the updates of all that the client's member has committed, and returns the sorted prefixes.
    pub fn current(&mut self, client: &mut Client) -> Result<Vec<String>> {
        client.call("echo", json!([]))?;
        for notification in client.notifications() {
            self.apply(&notification["params"])?;
        }
        let mut prefixes: Vec<String> = self.prefixes.values().cloned().collect();
        prefixes.sort();
        Ok(prefixes)
    }
}
