//! Keeps the southbound rows of the switches, routers and requested ports that zones use, if the backup lacks them.
//!
//! The zones would write them again, but with other tunnel keys. Meanwhile they would delete each port of `tsp-add` or
//! `trp-add` with its settings. The bindings are also what tells the northbound restore that a switch is used.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt::Write as _;

use ic_files::hold_mark;
use ic_guard::judge::protection::TABLES;
use ic_node::hold::switch_names;
use ovsdb::Uuid;
use ovsdb_engine::Version;
use ovsdb_util::text;

use super::edits::Edits;
use super::live_values::{DATAPATHS, PORTS, ROUTES, ZONES};
use crate::commands::named_rows::{NamedRow, rows, rows_with_ports};
use crate::commands::preview::listed;

const GATEWAYS: &str = "Gateway";
const ENCAPS: &str = "Encap";
/// The tables whose rows belong to a zone.
const ZONE_TABLES: [&str; 4] = [GATEWAYS, PORTS, ROUTES, "Address_Set"];
const ZONE: &str = "availability_zone";
/// The column with the name of a switch or router. The datapath of a router has only [`NORTHBOUND_UUID`].
pub const PARENT: &str = "transit_switch";
const NORTHBOUND_UUID: &str = "nb_ic_uuid";
pub const PORT_NAME: &str = "logical_port";

/// The names of the ports that have a binding, by the name of their switch or router.
pub type BoundPorts = HashMap<String, HashSet<String>>;

pub fn bound_ports(southbound: &Version) -> BoundPorts {
    let mut bound = BoundPorts::new();
    for port in rows(southbound, PORTS) {
        let ports = bound.entry(port.text(PARENT)).or_default();
        ports.insert(port.text(PORT_NAME));
    }
    bound
}

/// Returns the datapaths, each with the name of its switch or router. That is empty for a router without ports.
fn datapaths(version: &Version) -> impl Iterator<Item = (String, NamedRow<'_>)> {
    let routers = rows(version, PORTS).map(|it| (it.text(NORTHBOUND_UUID), it.text(PARENT)));
    let routers: HashMap<String, String> = routers.collect();
    rows(version, DATAPATHS).map(move |row| match &*row.text("type") {
        "transit-router" => {
            let name = routers.get(&row.text(NORTHBOUND_UUID));
            (name.cloned().unwrap_or_default(), row)
        }
        _ => (row.text(PARENT), row),
    })
}

/// The live rows that stay.
#[derive(Default)]
pub struct KeptBindings<'a> {
    /// The switches and routers whose rows all stay.
    parents: BTreeSet<String>,
    /// The ports that stay on other switches and routers, by the names of both.
    ports: BTreeSet<(String, String)>,
    /// The names of the zones that these rows need and the backup lacks, by their UUIDs. All their rows stay.
    zones: HashMap<Uuid, String>,
    /// The UUID that each other zone has in the backup, by its live one.
    saved_zones: HashMap<Uuid, Uuid>,
    rows: HashMap<Uuid, NamedRow<'a>>,
}

impl<'a> KeptBindings<'a> {
    /// Selects the rows. Without the live `northbound` rows, any binding may be that of a requested port.
    pub fn select(live: &'a Version, backup: &Version, northbound: Option<&Version>) -> Self {
        let mut kept = KeptBindings::default();
        kept.select_names(live, backup, northbound);
        let used = rows(live, PORTS).chain(rows(live, ROUTES)).filter(|row| {
            let parent = row.text(PARENT);
            kept.parents.contains(&parent) || kept.ports.contains(&(parent, row.text(PORT_NAME)))
        });
        let used = Vec::from_iter(used);
        let own_datapaths = datapaths(live).filter(|(name, _)| kept.parents.contains(name));
        let mut all = Vec::from_iter(own_datapaths.map(|(_, row)| row));

        let needed: HashSet<Uuid> = used.iter().flat_map(|it| it.references(ZONE)).collect();
        let saved = rows(backup, ZONES).map(|it| (it.text("name"), it.uuid()));
        let saved: HashMap<String, Uuid> = saved.collect();
        for zone in rows(live, ZONES).filter(|it| needed.contains(&it.uuid())) {
            let name = zone.text("name");
            if let Some(uuid) = saved.get(&name) {
                kept.saved_zones.insert(zone.uuid(), *uuid);
            } else {
                kept.zones.insert(zone.uuid(), name);
                all.push(zone);
            }
        }
        all.extend(kept.rows_of_zones(live));

        let mut gateways: HashSet<String> = used.iter().map(|it| it.text("gateway")).collect();
        for saved in rows(backup, GATEWAYS) {
            gateways.remove(&saved.text("name"));
        }
        all.extend(rows(live, GATEWAYS).filter(|it| {
            gateways.contains(&it.text("name"))
                && it.references(ZONE).all(|it| needed.contains(&it))
        }));
        let encaps: HashSet<Uuid> = all.iter().flat_map(|it| it.references("encaps")).collect();
        all.extend(rows(live, ENCAPS).filter(|it| encaps.contains(&it.uuid())));
        kept.rows = all
            .into_iter()
            .chain(used)
            .map(|it| (it.uuid(), it))
            .collect();
        kept
    }

    fn select_names(&mut self, live: &Version, backup: &Version, northbound: Option<&Version>) {
        let saved = bound_ports(backup);
        let [with_datapath, with_saved_datapath] =
            [live, backup].map(|it| datapaths(it).map(|it| it.0).collect::<HashSet<String>>());
        let existing = northbound.map(switch_names);
        let is_holding = northbound.and_then(hold_mark::value).is_some();
        let requested = northbound.map(requested_ports);
        for (name, ports) in bound_ports(live) {
            let has_datapath = with_datapath.contains(&name);
            // Held zones have switches that the northbound database lacks, and these rows keep the hold from ending. A
            // port that an absent zone has left on a deleted switch has no datapath.
            let exists = existing.as_ref().is_none_or(|it| it.contains(&name));
            if !(exists || is_holding && has_datapath) {
                continue;
            }
            let lacks_datapath = has_datapath && !with_saved_datapath.contains(&name);
            let Some(saved) = saved.get(&name).filter(|_| !lacks_datapath) else {
                self.parents.insert(name);
                continue;
            };
            let newer = ports.difference(saved).map(|it| (name.clone(), it.clone()));
            let is_requested = |port: &_| requested.as_ref().is_none_or(|it| it.contains(port));
            self.ports.extend(newer.filter(is_requested));
        }
    }

    fn rows_of_zones<'v>(&self, version: &'v Version) -> Vec<NamedRow<'v>> {
        let all = ZONE_TABLES.into_iter().flat_map(|it| rows(version, it));
        all.filter(|row| row.references(ZONE).any(|it| self.zones.contains_key(&it)))
            .collect()
    }

    pub fn contains(&self, row: Uuid) -> bool {
        self.rows.contains_key(&row)
    }

    /// Returns the values that the kept rows of a table have in a column.
    fn values(&self, table: &str, column: &str) -> HashSet<String> {
        let rows = self.rows.values().filter(|it| it.table_name() == table);
        let values = rows.map(|it| it.text(column));
        values.filter(|it| !it.is_empty()).collect()
    }

    /// Returns the backup without the rows whose place the kept ones take. It may have another schema than they.
    pub fn make_room(&self, backup: Version) -> anyhow::Result<Version> {
        // A zone that was renamed since the backup has rows in both.
        let mut replaced = self.rows_of_zones(&backup);
        let routers = self.values(DATAPATHS, NORTHBOUND_UUID);
        replaced.extend(datapaths(&backup).filter_map(|(name, row)| {
            let is_same =
                self.parents.contains(&name) || routers.contains(&row.text(NORTHBOUND_UUID));
            (is_same || self.contains(row.uuid())).then_some(row)
        }));
        let ports = self.values(PORTS, PORT_NAME);
        replaced.extend(
            rows(&backup, PORTS)
                .chain(rows(&backup, ROUTES))
                .filter(|row| {
                    self.parents.contains(&row.text(PARENT))
                        || ports.contains(&row.text(PORT_NAME))
                        || self.contains(row.uuid())
                }),
        );
        // Two gateways cannot have the same tunnel endpoint.
        let endpoint = |row: &NamedRow<'_>| (row.text("type"), row.text("ip"));
        let endpoints = self.rows.values().filter(|it| it.table_name() == ENCAPS);
        let endpoints: HashSet<_> = endpoints.map(endpoint).collect();
        let encaps = rows(&backup, ENCAPS).filter(|it| endpoints.contains(&endpoint(it)));
        let encaps: HashSet<Uuid> = encaps.map(|it| it.uuid()).collect();
        let gateways = self.values(GATEWAYS, "name");
        replaced.extend(rows(&backup, GATEWAYS).filter(|row| {
            gateways.contains(&row.text("name"))
                || row.references("encaps").any(|it| encaps.contains(&it))
        }));
        let mut edits = Edits::default();
        replaced.into_iter().for_each(|row| edits.delete(row));
        edits.apply(backup)
    }

    /// Adds the rows to the result of [`Self::make_room`], which must have the live schema by now.
    pub fn added_to(&self, backup: Version) -> anyhow::Result<Version> {
        let mut edits = Edits::default();
        for (uuid, row) in &self.rows {
            edits.put(*uuid, *row)?;
            if let Some(zone) = row
                .references(ZONE)
                .find_map(|it| self.saved_zones.get(&it))
            {
                edits.set_references(row.table_name(), *uuid, ZONE, [*zone]);
            }
        }
        edits.apply(backup)
    }

    /// Returns a text that says what is kept. Empty if nothing is.
    pub fn describe(&self) -> String {
        let ports = self.ports.iter();
        let ports = ports.map(|(parent, port)| format!("port {port} of {parent}"));
        let names = Vec::from_iter(self.parents.iter().cloned().chain(ports));
        if names.is_empty() {
            return String::new();
        }
        let mut text = format!(
            "  The restore keeps the rows and tunnel keys of {}, which zones use and the backup lacks.\n",
            text::line(&listed(&names).join(", "))
        );
        for zone in BTreeSet::from_iter(self.zones.values()) {
            let separator = if zone.starts_with('-') { "-- " } else { "" };
            let _ = writeln!(
                text,
                "  It keeps zone {}, which has some of these rows. To remove it:\n    ovn-ic-db zone remove {separator}{}",
                text::line(zone),
                text::shell_word(zone)
            );
        }
        text
    }
}

/// Returns the ports of `tsp-add` and `trp-add`, by the names of their switches or routers and their own.
fn requested_ports(northbound: &Version) -> HashSet<(String, String)> {
    let parents = TABLES
        .iter()
        .flat_map(|it| rows_with_ports(northbound, it.0));
    let ports = parents.flat_map(|(parent, ports)| {
        let names = ports.into_iter().map(|it| it.text("name"));
        names.map(move |port| (parent.text("name"), port))
    });
    ports.collect()
}
