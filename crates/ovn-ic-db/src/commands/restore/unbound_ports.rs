//! The ports of `tsp-add` and `trp-add` that a restore leaves without a southbound binding.
//!
//! A zone deletes its copy of such a port until the port's own zone has written the binding again. The new copy lacks
//! the zone's settings, such as port security, and no backup of the interconnection has those.

use std::collections::{BTreeSet, HashMap};

use ic_guard::judge::protection;
use ovsdb_engine::Version;

use super::live_values::PORTS;
use crate::commands::named_rows::{NamedRow, rows, rows_with_ports};
use crate::commands::preview::listed;

const SETTINGS: &str = "such as port security or gateway chassis";

/// The port bindings of a southbound database.
#[derive(Default)]
struct Bindings {
    /// The zone of each binding, by the names of its switch or router and of its port.
    zones: HashMap<(String, String), String>,
    /// The zone of each gateway, by its name.
    gateways: HashMap<String, String>,
}

impl Bindings {
    fn of(southbound: &Version) -> Bindings {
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
}

/// Returns the warning for the databases that a restore leaves, if they need one. `southbound` is `None` if it cannot
/// be read. All ports share one warning, so that they do not crowd out the others.
pub fn warning(northbound: &Version, southbound: Option<&Version>) -> Option<String> {
    let bindings = southbound.map(Bindings::of).unwrap_or_default();
    let mut unbound = BTreeSet::new();
    for (table, kind) in protection::TABLES {
        for (parent, ports) in rows_with_ports(northbound, table) {
            let name = parent.text("name");
            let ports = ports.iter().filter(|it| !bindings.has(&name, it));
            unbound.extend(ports.map(|it| format!("{} of {kind} {name}", it.text("name"))));
        }
    }
    let (noun, them) = match unbound.len() {
        0 => return None,
        _ if southbound.is_none() => {
            return Some(format!(
                "the restore may leave ports from tsp-add or trp-add without a binding, as the southbound database \
                 cannot be read: the zones would create them anew, without their settings, {SETTINGS}"
            ));
        }
        1 => ("port", "it"),
        _ => ("ports", "them"),
    };
    let unbound = listed(&Vec::from_iter(unbound)).join(", ");
    Some(format!(
        "the restore leaves {noun} {unbound} without a southbound binding: the zones create {them} anew, without \
         their settings, {SETTINGS}"
    ))
}
