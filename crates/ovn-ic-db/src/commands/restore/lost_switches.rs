//! The transit switches and routers that a restore deletes, because they are newer than the backup.
//!
//! Each `ovn-ic` then deletes its copy, with the zone's own ports on it. No backup of the interconnection has those.

use std::collections::HashSet;

use ic_guard::judge::protection;
use ovsdb_engine::Version;

use super::live_values::rows;
use super::tunnel_keys::KeyChange;

#[derive(Debug, Clone)]
struct LostSwitch {
    /// Its kind and name, such as `transit switch ts`.
    title: String,
    name: String,
    uuid: String,
}

#[derive(Debug, Clone, Default)]
pub struct LostSwitches(Vec<LostSwitch>);

impl LostSwitches {
    /// Compares two northbound databases by names, as the zones do.
    pub fn between(present: &Version, backup: &Version) -> LostSwitches {
        let mut lost = Vec::new();
        for (table, kind) in protection::TABLES {
            let kept: HashSet<String> = rows(backup, table).map(|it| it.text("name")).collect();
            for row in rows(present, table) {
                let name = row.text("name");
                if !kept.contains(&name) {
                    let (title, uuid) = (format!("{kind} {name}"), row.uuid().to_string());
                    lost.push(LostSwitch { title, name, uuid });
                }
            }
        }
        lost.sort_by(|a, b| a.title.cmp(&b.title));
        LostSwitches(lost)
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|LostSwitch { title, .. }| {
            format!("the restore deletes {title}, which the backup lacks: the zones lose their ports on it for good")
        })
    }

    /// Returns whether a change concerns the datapath or a port of one of them, which `ovn-ic` does not create again.
    pub fn explains(&self, change: &KeyChange) -> bool {
        self.0.iter().any(|it| {
            change.name == it.title
                || change.scope == it.name
                || change.alias.as_ref() == Some(&it.uuid)
        })
    }
}
