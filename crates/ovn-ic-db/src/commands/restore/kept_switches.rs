//! Keeps the transit switches, routers and ports that the backup lacks, if zones use them.
//!
//! Each `ovn-ic` deletes its copy of what the northbound database lacks. With a switch go the zone's own ports on it,
//! and with a port of `tsp-add` or `trp-add` the zone's settings, such as port security. No backup of the
//! interconnection has those. Rows are compared by their names, as the zones do.

use std::collections::{BTreeMap, HashMap, HashSet};

use ic_guard::judge::protection::TABLES;
use ic_node::hold::keeping::MissingEvidence;
use ic_node::transit_switches::plan::generated_uuid;
use ic_view::finding::tool_argument;
use ic_view::view::IC_NBCTL;
use ovsdb::Uuid;
use ovsdb_engine::Version;
use ovsdb_util::text;

use super::edits::Edits;
use super::kept_bindings::{BoundPorts, bound_ports};
use super::tunnel_keys::KeyChange;
use crate::commands::named_rows::{NamedRow, rows_with_ports};

/// For each of the [`TABLES`], how the commands of `ovn-ic-nbctl` begin.
const COMMAND_PREFIXES: [&str; 2] = ["ts", "tr"];
/// The column in which a router's port names its router.
const ROUTER: &str = "tr_uuid";

/// What is known about the zones' ports.
pub struct Usage {
    /// `None` if the southbound database does not answer.
    bound: Option<BoundPorts>,
    missing: Option<MissingEvidence>,
}

impl Usage {
    pub fn new(southbound: Option<&Version>, missing: Option<MissingEvidence>) -> Usage {
        let bound = southbound.map(bound_ports);
        Usage { bound, missing }
    }

    /// Returns why a switch or router, or one of its ports, must stay. `None` if no zone uses it.
    fn reason(&self, parent: NamedRow<'_>, port: Option<NamedRow<'_>>) -> Option<&'static str> {
        let Some(bound) = &self.bound else {
            return Some("the southbound database does not answer, and zones may use it");
        };
        let name = parent.text("name");
        if is_bound(bound, &name, port.map(|it| it.text("name")).as_deref()) {
            return Some("a zone uses it");
        }
        // The server creates such a switch again if its settings ask for it.
        let is_generated = port.is_none() && parent.uuid() == generated_uuid(&name);
        self.missing.filter(|_| !is_generated).map(|it| match it {
            MissingEvidence::LostDatabase => {
                "the southbound database was lost, and zones may use it"
            }
            MissingEvidence::Hold => {
                "the server has started empty or from old data, and absent zones or zones that are held back may use it"
            }
        })
    }
}

/// Returns whether a port has a binding, or without one, whether any port of the switch or router has.
fn is_bound(bound: &BoundPorts, parent: &str, port: Option<&str>) -> bool {
    bound
        .get(parent)
        .is_some_and(|ports| port.is_none_or(|it| ports.contains(it)))
}

/// What a restore does with the northbound rows that the backup lacks.
#[derive(Debug, Clone, Default)]
pub struct NewerSwitches {
    /// A paragraph for each kept row, by its title.
    kept: BTreeMap<String, String>,
    /// The titles and the UUIDs of the deleted rows.
    deleted: HashSet<String>,
    /// The same rows, by the name of the switch or router, and for a port also by its own.
    unused: Vec<(String, Option<String>)>,
}

/// A switch or router with its ports.
type Parent<'a> = (NamedRow<'a>, Vec<NamedRow<'a>>);

/// Returns `backup`, which must have the schema of `live`, with the rows that must stay.
pub fn keep(
    live: &Version,
    backup: Version,
    usage: &Usage,
) -> anyhow::Result<(Version, NewerSwitches)> {
    let (mut newer, mut edits) = (NewerSwitches::default(), Edits::default());
    for ((table, kind), prefix) in TABLES.into_iter().zip(COMMAND_PREFIXES) {
        let saved = rows_with_ports(&backup, table);
        let saved_ports: HashMap<String, HashSet<String>> = saved
            .iter()
            .map(|(row, ports)| (row.text("name"), names(ports)))
            .collect();
        let mut kept: Vec<Parent<'_>> = Vec::new();
        for (parent, mut ports) in rows_with_ports(live, table) {
            let name = parent.text("name");
            let title = format!("{kind} {name}");
            if let Some(saved_ports) = saved_ports.get(&name) {
                ports.retain(|port| {
                    let own = port.text("name");
                    if saved_ports.contains(&own) {
                        return false;
                    }
                    let reason = usage.reason(parent, Some(*port));
                    let title = format!("port {own} of {title}");
                    newer
                        .unused
                        .extend(reason.is_none().then(|| (name.clone(), Some(own))));
                    newer.decide(title, *port, &format!("{prefix}p-del"), reason)
                });
                kept.extend((!ports.is_empty()).then_some((parent, ports)));
            } else {
                let reason = usage.reason(parent, None);
                if newer.decide(title, parent, &format!("{prefix}-del"), reason) {
                    let unused =
                        ports.extract_if(.., |port| usage.reason(parent, Some(*port)).is_none());
                    newer
                        .unused
                        .extend(unused.map(|port| (name.clone(), Some(port.text("name")))));
                    kept.push((parent, ports));
                } else {
                    newer.unused.push((name, None));
                }
            }
        }
        if !kept.is_empty() {
            merge(saved, kept, &mut edits)?;
        }
    }
    Ok((edits.apply(backup)?, newer))
}

fn names(rows: &[NamedRow<'_>]) -> HashSet<String> {
    rows.iter().map(|it| it.text("name")).collect()
}

/// Adds the live rows in `kept` to those of the backup. A parent that both have keeps the backup's columns, and gets the
/// ports of both. A port that has moved stays where it is.
fn merge(saved: Vec<Parent<'_>>, kept: Vec<Parent<'_>>, edits: &mut Edits) -> anyhow::Result<()> {
    let uuids = |(parent, ports): &Parent<'_>| {
        Vec::from_iter(ports.iter().chain([parent]).map(NamedRow::uuid))
    };
    let kept_ports: HashSet<String> = kept.iter().flat_map(|it| names(&it.1)).collect();
    let saved_names: HashSet<String> = saved.iter().map(|it| it.0.text("name")).collect();
    let (extended, added): (Vec<_>, Vec<_>) = kept
        .into_iter()
        .partition(|it| saved_names.contains(&it.0.text("name")));
    let added_ports = extended.iter().flat_map(|it| &it.1).map(NamedRow::uuid);
    let taken: HashSet<Uuid> = added.iter().flat_map(uuids).chain(added_ports).collect();
    // A kept row that was renamed has the UUID of a row of the backup. Each restore must give that one the same new UUID.
    let mut used: HashSet<Uuid> = saved.iter().flat_map(uuids).collect();
    used.extend(&taken);
    let mut free = |mut uuid: Uuid| {
        if taken.contains(&uuid) {
            while !used.insert(uuid) {
                uuid = Uuid::from_u128(uuid.as_u128().wrapping_add(1));
            }
        }
        uuid
    };
    let extended: HashMap<String, Parent<'_>> = extended
        .into_iter()
        .map(|it| (it.0.text("name"), it))
        .collect();
    for (parent, ports) in saved {
        let uuid = free(parent.uuid());
        let mut all = Vec::new();
        for port in ports {
            if !kept_ports.contains(&port.text("name")) {
                all.push(put_port(edits, (free(port.uuid()), port), (uuid, parent))?);
            }
        }
        if let Some((live, ports)) = extended.get(&parent.text("name")) {
            for port in ports {
                all.push(put_port(edits, (port.uuid(), *port), (uuid, *live))?);
            }
        }
        put_parent(edits, (uuid, parent), all)?;
    }
    for (parent, ports) in added {
        for port in &ports {
            edits.put(port.uuid(), *port)?;
        }
        let ports = ports.iter().map(NamedRow::uuid).collect();
        put_parent(edits, (parent.uuid(), parent), ports)?;
    }
    Ok(())
}

/// A row, and the UUID that it has after the restore.
type Placed<'a> = (Uuid, NamedRow<'a>);

fn put_port(
    edits: &mut Edits,
    (uuid, port): Placed<'_>,
    (parent_uuid, parent): Placed<'_>,
) -> anyhow::Result<Uuid> {
    edits.put(uuid, port)?;
    // `trp-del` finds the router by this column.
    if port.references(ROUTER).any(|it| it == parent.uuid()) {
        edits.set_references(port.table_name(), uuid, ROUTER, [parent_uuid]);
    }
    Ok(uuid)
}

fn put_parent(edits: &mut Edits, (uuid, row): Placed<'_>, ports: Vec<Uuid>) -> anyhow::Result<()> {
    edits.put(uuid, row)?;
    // Older schemas lack the column.
    if !ports.is_empty() || row.references("ports").next().is_some() {
        edits.set_references(row.table_name(), uuid, "ports", ports);
    }
    Ok(())
}

impl NewerSwitches {
    /// Records a row that the backup lacks, and returns whether it stays. `command` deletes it.
    fn decide(
        &mut self,
        title: String,
        row: NamedRow<'_>,
        command: &str,
        reason: Option<&str>,
    ) -> bool {
        let Some(reason) = reason else {
            self.deleted.extend([title, row.uuid().to_string()]);
            return false;
        };
        // The commands also take a UUID, in place of a name that cannot be passed or printed.
        let name = Some(tool_argument(&row.text("name"))).filter(|it| text::line(it) == **it);
        let name = name.unwrap_or_else(|| row.uuid().to_string());
        let paragraph = format!(
            "  The restore keeps {}, which the backup lacks, as {reason}. To delete it:\n    {IC_NBCTL} {command} {name}\n",
            text::line(&title)
        );
        self.kept.insert(title, paragraph);
        true
    }

    /// Returns a text with the kept rows, and the commands that delete them. Empty if there are none.
    pub fn describe(&self) -> String {
        self.kept.values().map(String::as_str).collect()
    }

    pub fn has_deleted(&self) -> bool {
        !self.unused.is_empty()
    }

    /// Returns whether a zone has begun to use a row that the restore deletes.
    pub fn is_outdated_by(&self, bound: &BoundPorts) -> bool {
        self.unused
            .iter()
            .any(|(parent, port)| is_bound(bound, parent, port.as_deref()))
    }

    /// Returns whether a change concerns the datapath of a deleted row, which `ovn-ic` does not create again.
    pub fn explains(&self, change: &KeyChange) -> bool {
        let mut names = change.alias.iter().chain([&change.name]);
        names.any(|it| self.deleted.contains(it))
    }
}
