//! Scenarios with the guard: an operator changes the rules, and zones write and monitor routes through any member.
//!
//! Zone N is `azN`, and connects from 10.9.0.N. The rules always include that address, so the guard never has a reason
//! to close a session.

mod routes;
mod zone_client;

use std::collections::BTreeMap;
use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_file::testing::Random;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::routes::{FOREIGN, fault_in};
use self::zone_client::{Watcher, transact};
use crate::database::schema;
use crate::member::Member;
use crate::trace::Trace;

/// Number of zones. They are numbered from 1.
const ZONES: u8 = 2;
/// Number of different prefixes of a zone. Its rule allows all of them, or the first half.
const PREFIXES: u8 = 8;

/// What the operator or a zone does at a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GuardStep {
    /// The operator sets `off` (0), `report` (1) or `enforce`.
    Mode(u8),
    /// The operator replaces a zone's rule.
    Rule {
        zone: u8,
        limit: u8,
        allows_all: bool,
    },
    /// A zone deletes its routes for one prefix, and inserts one for another.
    Replace { zone: u8, old: u8, new: u8 },
    /// A zone inserts a route of another, if the rules are enforced.
    Trespass { zone: u8 },
    /// A zone resumes its monitor.
    Watch { zone: u8 },
}

impl GuardStep {
    pub fn draw(random: &mut Random) -> GuardStep {
        let mut below = |limit: u8| u8::try_from(random.below(limit.into())).unwrap_or(0);
        let zone = 1 + below(ZONES);
        match below(20) {
            0..2 => GuardStep::Mode(below(5)),
            2..5 => GuardStep::Rule {
                zone,
                limit: 1 + below(4),
                allows_all: below(2) == 0,
            },
            5..7 => GuardStep::Trespass { zone },
            7..9 => GuardStep::Watch { zone },
            _ => GuardStep::Replace {
                zone,
                old: below(PREFIXES),
                new: below(PREFIXES),
            },
        }
    }
}

fn zone_row(zone: u8) -> Uuid {
    Uuid::from_u128(zone.into())
}

fn rule(zone: u8, limit: u8, allows_all: bool) -> (String, String) {
    let length = if allows_all { 21 } else { 22 };
    let rule = format!("from=10.9.0.{zone} prefixes=10.{zone}.0.0/{length} max-prefixes={limit}");
    (format!("guard.zone.az{zone}"), rule)
}

/// Returns the first data of a cluster: besides the usual tables it has the zones, and rules that are enforced.
pub fn first_version() -> Version {
    let mut schema: Value = serde_json::from_str(&schema("1.0.0", 0)).expect("a schema");
    let (text, keys) = (
        json!({"type": "string"}),
        json!({"type": {"key": "string", "value": "string", "min": 0, "max": "unlimited"}}),
    );
    let zone = json!({"type": {"key": {"type": "uuid", "refTable": "Availability_Zone"}}});
    for (table, columns) in [
        ("IC_SB_Global", json!({"external_ids": keys})),
        ("Availability_Zone", json!({"name": text})),
        ("Port_Binding", json!({"external_ids": keys})),
        (
            "Route",
            json!({"availability_zone": zone, "ip_prefix": text, "external_ids": keys}),
        ),
    ] {
        schema["tables"][table] = json!({"isRoot": true, "columns": columns});
    }
    let schema = Schema::from_text(schema.to_string().as_bytes()).expect("a schema");
    let (mut rows, mut rules) = (
        json!({}),
        vec![("guard.mode".to_owned(), "enforce".to_owned())],
    );
    for zone in 1..=ZONES {
        rows["Availability_Zone"][zone_row(zone).to_string()] =
            json!({"name": format!("az{zone}")});
        rules.push(rule(zone, 2, false));
    }
    rows["IC_SB_Global"][Uuid::max().to_string()] = json!({"external_ids": ["map", rules]});
    let (rows, empty) = (
        Document::parse(rows.to_string()).expect("JSON"),
        Version::empty(Arc::new(schema)),
    );
    let applied = record::apply(&empty, rows.root(), Strictness::Exact, &mut Uuid::new_v4);
    applied.expect("valid rows").0
}

/// The clients of a scenario with the guard.
#[derive(Default)]
pub struct GuardedZones {
    watchers: BTreeMap<u8, Watcher>,
}

impl GuardedZones {
    pub fn run(&mut self, step: GuardStep, member: &Member, trace: &Trace) {
        let Some(process) = member
            .process
            .as_ref()
            .filter(|_| member.database().is_some())
        else {
            return trace.note("skipped");
        };
        let set = |(key, value): (String, String)| {
            let mutations = json!([
                ["external_ids", "delete", key],
                ["external_ids", "insert", ["map", [[key, value]]]]
            ]);
            vec![
                json!({"op": "mutate", "table": "IC_SB_Global", "where": [], "mutations": mutations}),
            ]
        };
        let insert = |zone, prefix: &str| json!({"op": "insert", "table": "Route", "row": {"availability_zone": ["uuid", zone_row(zone)], "ip_prefix": prefix}});
        let (zone, operations) = match step {
            GuardStep::Mode(mode) => {
                let mode = ["off", "report"]
                    .get(usize::from(mode))
                    .unwrap_or(&"enforce");
                (None, set(("guard.mode".to_owned(), (*mode).to_owned())))
            }
            GuardStep::Rule {
                zone,
                limit,
                allows_all,
            } => (None, set(rule(zone, limit, allows_all))),
            GuardStep::Replace { zone, old, new } => {
                let [old, new] = [old, new].map(|it| format!("10.{zone}.{it}.0/24"));
                let delete =
                    json!({"op": "delete", "table": "Route", "where": [["ip_prefix", "==", old]]});
                (Some(zone), vec![delete, insert(zone, &new)])
            }
            GuardStep::Trespass { zone } => {
                let enforced = json!([[
                    "external_ids",
                    "includes",
                    ["map", [["guard.mode", "enforce"]]]
                ]]);
                let wait = json!({"op": "wait", "table": "IC_SB_Global", "where": enforced, "columns": ["_uuid"], "until": "!=", "rows": [], "timeout": 0});
                (Some(zone), vec![wait, insert(zone % ZONES + 1, FOREIGN)])
            }
            GuardStep::Watch { zone } => {
                let watcher = self.watchers.entry(zone).or_default();
                return watcher.resume(zone, member.number, process, trace);
            }
        };
        transact(zone, operations, process, trace);
    }

    /// Checks that the marks on each member agree with its rules.
    pub fn check(members: &[Member], trace: &Trace) {
        for member in members {
            let fault = member
                .database()
                .and_then(|it| fault_in(&it.committed().version));
            if let Some(fault) = fault {
                trace.fault(format!("member {}: {fault}", member.number));
            }
        }
    }

    /// Returns the zone whose monitor does not have its member's routes yet, or `None` if all have them.
    pub fn missing(&self, members: &[Member]) -> Option<String> {
        let mut watchers = self.watchers.iter();
        let (zone, _) = watchers.find(|(zone, watcher)| !watcher.is_current(**zone, members))?;
        Some(format!("zone {zone} has other routes than its member"))
    }
}
