//! The transit switches, routers and ports that a restore deletes, because they are newer than the backup.
//!
//! Each `ovn-ic` then deletes its copy. With a switch go the zone's own ports on it, and with a port of `tsp-add` or
//! `trp-add` the zone's settings, such as port security. No backup of the interconnection has those.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ic_guard::judge::protection;
use ovsdb::Uuid;
use ovsdb_engine::Version;

use super::tunnel_keys::KeyChange;
use crate::commands::named_rows::rows_with_ports;
use crate::commands::preview::listed;

#[derive(Debug, Clone)]
struct LostSwitch {
    /// Its kind and name, such as `transit switch ts`.
    title: String,
    name: String,
    uuid: String,
}

#[derive(Debug, Clone, Default)]
pub struct LostSwitches {
    switches: Vec<LostSwitch>,
    /// The lost ports of the switches and routers that stay, by the name and kind of those.
    ports: BTreeMap<(String, &'static str), BTreeSet<String>>,
}

impl LostSwitches {
    /// Compares two northbound databases by names, as the zones do.
    pub fn between(present: &Version, backup: &Version) -> LostSwitches {
        let mut lost = LostSwitches::default();
        for (table, kind) in protection::TABLES {
            let kept = with_ports(backup, table);
            for (name, (uuid, mut ports)) in with_ports(present, table) {
                if let Some((_, kept)) = kept.get(&name) {
                    ports.retain(|it| !kept.contains(it));
                    if !ports.is_empty() {
                        lost.ports.insert((name, kind), ports);
                    }
                } else {
                    let (title, uuid) = (format!("{kind} {name}"), uuid.to_string());
                    lost.switches.push(LostSwitch { title, name, uuid });
                }
            }
        }
        lost.switches.sort_by(|a, b| a.title.cmp(&b.title));
        lost
    }

    /// Returns one warning for each switch or router, so that many ports do not crowd out the other warnings.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let switches = self.switches.iter().map(|LostSwitch { title, .. }| {
            format!("the restore deletes {title}, which the backup lacks: the zones lose their ports on it for good")
        });
        let ports = self.ports.iter().map(|((name, kind), ports)| {
            let (noun, them) = if ports.len() == 1 { ("port", "it") } else { ("ports", "them") };
            let ports = listed(&Vec::from_iter(ports.iter().cloned())).join(", ");
            format!(
                "the restore deletes {noun} {ports} of {kind} {name}, which the backup lacks: the zones lose their \
                 settings for {them} for good, such as port security or gateway chassis"
            )
        });
        switches.chain(ports)
    }

    /// Returns whether a change concerns a datapath or a port that is lost, which `ovn-ic` does not create again.
    pub fn explains(&self, change: &KeyChange) -> bool {
        let is_lost_port = |port: &str| {
            protection::TABLES.iter().any(|(_, kind)| {
                let ports = self.ports.get(&(change.scope.clone(), *kind));
                ports.is_some_and(|it| it.contains(port))
            })
        };
        change.name.strip_prefix("port ").is_some_and(is_lost_port)
            || self.switches.iter().any(|it| {
                change.name == it.title
                    || change.scope == it.name
                    || change.alias.as_ref() == Some(&it.uuid)
            })
    }
}

/// Returns the UUID and the port names of each switch or router in a table, by its name.
fn with_ports(version: &Version, table: &str) -> HashMap<String, (Uuid, BTreeSet<String>)> {
    let all = rows_with_ports(version, table)
        .into_iter()
        .map(|(row, ports)| {
            let ports = ports.iter().map(|it| it.text("name")).collect();
            (row.text("name"), (row.uuid(), ports))
        });
    all.collect()
}
