//! The ports of `tsp-add` and `trp-add` that a restore leaves without a southbound binding.
//!
//! A zone deletes its copy of such a port until the port's own zone has written the binding again. The new copy lacks
//! the zone's settings, such as port security, and no backup of the interconnection has those.

use std::collections::{BTreeSet, HashMap};

use ic_guard::judge::protection;
use ovsdb::Uuid;
use ovsdb_engine::Version;

use super::live_values::PORTS;
use crate::commands::named_rows::{NamedRow, rows};
use crate::commands::preview::listed;

const SETTINGS: &str = "such as port security or gateway chassis";

/// The port bindings of a southbound database.
#[derive(Default)]
pub struct Bindings {
    /// The zone of each binding, by the names of its switch or router and of its port.
    zones: HashMap<(String, String), String>,
    /// The zone of each gateway, by its name.
    gateways: HashMap<String, String>,
}

impl Bindings {
    pub fn of(southbound: &Version) -> Bindings {
        let zone = |row: &NamedRow<'_>| row.text("availability_zone");
        let names = |row: &NamedRow<'_>| (row.text("transit_switch"), row.text("logical_port"));
        let gateways = rows(southbound, "Gateway").map(|it| (it.text("name"), zone(&it)));
        Bindings {
            zones: rows(southbound, PORTS)
                .map(|it| (names(&it), zone(&it)))
                .collect(),
            gateways: gateways.collect(),
        }
    }

    /// Returns whether a port has a binding. The zones ignore one that is not in the zone of the port's chassis.
    fn has(&self, parent: &str, port: &NamedRow<'_>) -> bool {
        let bound = self.zones.get(&(parent.to_owned(), port.text("name")));
        let expected = self.gateways.get(&port.text("chassis"));
        bound.is_some_and(|bound| expected.is_none_or(|it| it == bound))
    }

    /// Returns a warning for each switch or router that has ports without a binding.
    pub fn warnings(&self, northbound: &Version) -> Vec<String> {
        let mut warnings = Vec::new();
        for (table, kind) in protection::TABLES {
            let ports = rows(northbound, &format!("{table}_Port"));
            let ports: HashMap<Uuid, _> = ports.map(|it| (it.uuid(), it)).collect();
            for parent in rows(northbound, table) {
                let name = parent.text("name");
                let own = parent.references("ports").filter_map(|it| ports.get(&it));
                let unbound = own.filter(|it| !self.has(&name, it));
                let unbound = BTreeSet::from_iter(unbound.map(|it| it.text("name")));
                let (noun, them) = match unbound.len() {
                    0 => continue,
                    1 => ("port", "it"),
                    _ => ("ports", "them"),
                };
                let unbound = listed(&Vec::from_iter(unbound)).join(", ");
                warnings.push(format!(
                    "the restore leaves {noun} {unbound} of {kind} {name} without a southbound binding: the zones \
                     create {them} anew, without their settings, {SETTINGS}"
                ));
            }
        }
        warnings.sort();
        warnings
    }
}

/// Returns the warning for a restored northbound database whose bindings cannot be read. `None` if it needs none.
pub fn without_southbound(northbound: &Version) -> Option<String> {
    let needs_bindings = !Bindings::default().warnings(northbound).is_empty();
    needs_bindings.then(|| unknown("southbound"))
}

/// Returns the warning for a restored southbound database whose ports cannot be read. `None` if it loses no binding.
pub fn without_northbound(present: &Version, restored: &Version) -> Option<String> {
    let [present, restored] = [present, restored].map(Bindings::of);
    let is_lost = |names| !restored.zones.contains_key(names);
    present
        .zones
        .keys()
        .any(is_lost)
        .then(|| unknown("northbound"))
}

fn unknown(database: &str) -> String {
    format!(
        "the restore may leave ports from tsp-add or trp-add without a binding, as the {database} database cannot be \
         read: the zones would create them anew, without their settings, {SETTINGS}"
    )
}
