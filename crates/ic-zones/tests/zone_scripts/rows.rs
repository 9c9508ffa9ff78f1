//! The rows of the zones `az1` and `az2`, and of the interconnection `ic`.

use std::collections::BTreeMap;

use ic_rows::row::{RouteMarks, Row, RowChange};
use ic_zones::Evidence;
use ic_zones::interconnection::Interconnection;
use ic_zones::tables::{Database, NORTHBOUND, SOUTHBOUND};
use ic_zones::zone::Zone;
use ovsdb_testkit::Line;
use serde_json::{Value, json};

/// Values by `COLUMN` or `COLUMN:KEY`.
type Columns = BTreeMap<String, String>;

/// Rows by owner, table and name. The name is also the row's UUID.
#[derive(Default)]
pub struct Rows(BTreeMap<[String; 3], Columns>);

impl Rows {
    /// Applies one of these lines:
    ///
    /// - `set OWNER TABLE NAME; COLUMN=A,B; COLUMN+=C; COLUMN:KEY=VALUE`
    /// - `delete OWNER TABLE NAME`
    /// - `northd`, which gives each port a binding and each route a flow
    pub fn change(&mut self, line: Line) {
        let key = || [1, 2, 3].map(|it| line.word(it).trim_end_matches(';').to_owned());
        match line.word(0) {
            "set" => {
                let row = self.0.entry(key()).or_default();
                row.extend(
                    ["_uuid", "name", "logical_port"].map(|it| (it.into(), key()[2].clone())),
                );
                row.insert("_version".into(), line.0.into());
                for (column, value) in line.0.split("; ").filter_map(|it| it.split_once('=')) {
                    match column.strip_suffix('+') {
                        Some(set) => row.entry(set.into()).or_default().extend([",", value]),
                        None => drop(row.insert(column.into(), value.into())),
                    }
                }
            }
            "delete" => drop(self.0.remove(&key()).expect(line.0)),
            "northd" => {
                for ([zone, table, name], row) in self.0.clone() {
                    let row = match table.as_str() {
                        "Logical_Switch_Port" => format!("Port_Binding {name}"),
                        "Logical_Router_Static_Route" => {
                            format!("Logical_Flow {name}; match=ip.dst == {}", row["ip_prefix"])
                        }
                        _ => continue,
                    };
                    self.change(Line(&format!("set {zone} {row}")));
                }
            }
            _ => panic!("{}", line.0),
        }
    }

    pub fn evidence(&self) -> Evidence {
        let zones = ["az1", "az2"].map(|name| {
            let mut zone = Zone::from_northbound(&self.reply(name, &NORTHBOUND)).expect(name);
            zone.add_southbound(&self.reply(name, &SOUTHBOUND))
                .expect(name);
            zone
        });
        Evidence {
            interconnection: Interconnection::new(&self.interconnection()),
            zones: zones.into(),
            failures: Vec::new(),
        }
    }

    /// Returns the requested columns of all rows. The conditions of a request only make the reply shorter.
    fn reply(&self, zone: &str, database: &Database) -> Vec<u8> {
        let request: Vec<Value> = serde_json::from_str(&database.request()).expect("a request");
        let results = request[1..].iter().map(|select| {
            let columns = select["columns"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            let rows = self
                .0
                .iter()
                .filter(|([owner, table, _], _)| owner == zone && select["table"] == *table);
            let rows = rows
                .map(|(_, row)| Value::from_iter(columns.clone().map(|it| (it, value(row, it)))));
            json!({"rows": Value::from_iter(rows)})
        });
        Value::from_iter(results).to_string().into_bytes()
    }

    pub fn interconnection(&self) -> Vec<RowChange> {
        let id = |table: &str, name: &str| {
            self.0
                .keys()
                .zip(1..)
                .find(|(it, _)| **it == ["ic", table, name])
                .map(|it| it.1)
        };
        let rows = self
            .0
            .iter()
            .zip(1..)
            .filter(|((key, _), _)| key[0] == "ic");
        let rows = rows.map(|(([_, table, name], row), own)| {
            let get = |column: &str| row.get(column).cloned().unwrap_or_default();
            let (name, zone, key) = (
                name.clone(),
                id("Zone", &get("zone")),
                get("key").parse().unwrap_or(0),
            );
            let row = match table.as_str() {
                "Zone" => Row::Zone { name },
                "Datapath" => Row::Datapath {
                    switch: name,
                    key,
                    is_router: get("type") == "router",
                    owner: None,
                },
                "Encap" => Row::Tunnel {
                    kind: "geneve".into(),
                    address: get("ip"),
                    udp_port: None,
                },
                "Gateway" => Row::Gateway {
                    zone,
                    tunnels: Vec::from_iter(id("Encap", &name)),
                    host: name.clone(),
                    chassis: name,
                },
                "Port" => Row::Port {
                    zone,
                    name,
                    switch: get("switch"),
                    kind: None,
                    gateway: row.get("gateway").cloned(),
                    address: get("address"),
                    key,
                    router: row.get("router").map_or("router", |it| it).into(),
                },
                "Route" => Row::Route {
                    zone,
                    switch: row.get("switch").map_or("ts", |it| it).into(),
                    table: String::new(),
                    prefix: row.get("prefix").cloned().unwrap_or(name),
                    marks: RouteMarks {
                        tag: get("tag"),
                        ..RouteMarks::default()
                    },
                    next_hop: get("via"),
                    origin: row.get("origin").map_or("connected", |it| it).into(),
                    names_router: Some(true),
                },
                _ => panic!("{table}"),
            };
            (own, Some(row))
        });
        rows.collect()
    }
}

/// Returns a column in the notation of RFC 7047.
fn value(row: &Columns, column: &str) -> Value {
    let pairs = row
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(column)?.strip_prefix(':')?, value)));
    match (row.get(column), Vec::from_iter(pairs)) {
        (Some(text), _) => serde_json::from_str(text)
            .unwrap_or_else(|_| json!(["set", Vec::from_iter(text.split(','))])),
        (None, pairs) if pairs.is_empty() => json!(["set", []]),
        (None, pairs) => json!(["map", pairs]),
    }
}
