//! Zones with what texts say about them.

use std::fmt::Display;

use super::list;
use crate::contents::Contents;
use crate::contents::name_order::compare_names;
use crate::finding::{key, key_name};
use crate::input::{Row, RowId};
use crate::text::{Span, Text};
use crate::view::{Command, Subject};

/// A zone that an issue is about.
#[derive(Debug, Clone)]
pub struct NamedZone {
    /// The UUID of its row.
    pub id: RowId,
    /// Its name, or the beginning of the UUID if it is not registered.
    pub name: String,
    /// Whether its ports are not named as Kube-OVN names them. Zones without ports are taken for Kube-OVN's.
    pub is_plain_ovn: bool,
}

impl NamedZone {
    /// Finds a zone.
    pub fn new(contents: &Contents, id: RowId) -> NamedZone {
        let rows = contents.zones.get(&id);
        let name = rows
            .and_then(|rows| rows.name.clone())
            .unwrap_or_else(|| format!("{:08x}", id >> 96));
        let ports = rows.into_iter().flat_map(|rows| &rows.ports);
        let mut ports = ports.filter_map(|id| match contents.rows.get(id) {
            Some(Row::Port {
                switch, name: port, ..
            }) => Some((switch, port)),
            _ => None,
        });
        let is_kube_ovn = |(switch, port): (&String, &String)| {
            port.strip_prefix(switch.as_str())
                .and_then(|rest| rest.strip_prefix('-'))
                == Some(&name)
        };
        let first = ports.next();
        let is_plain_ovn =
            first.is_some_and(|first| !is_kube_ovn(first) && !ports.any(is_kube_ovn));
        NamedZone {
            id,
            name,
            is_plain_ovn,
        }
    }

    /// Finds several zones, and sorts them by name.
    pub fn sorted(contents: &Contents, ids: impl IntoIterator<Item = RowId>) -> Vec<NamedZone> {
        let zones = ids.into_iter().map(|id| NamedZone::new(contents, id));
        let mut zones: Vec<NamedZone> = zones.collect();
        zones.sort_by(|a, b| compare_names(&a.name, &b.name).then(a.id.cmp(&b.id)));
        zones
    }

    /// Returns a command that is typed in the zone.
    pub fn command(&self, line: impl Into<String>) -> Command {
        Command {
            at: self.name.clone(),
            line: line.into(),
        }
    }

    /// Returns the command that edits the settings of Kube-OVN's interconnection, with what to look for.
    pub fn edit_config(&self, setting: impl Display) -> Command {
        let command = "kubectl -n kube-system edit cm ovn-ic-config";
        self.command(format!("{command}  # {setting}"))
    }

    /// Returns the zone as the subject of an issue.
    pub fn subject(&self) -> Subject {
        Subject::Zone(self.name.clone())
    }
}

/// Appends the names of zones.
pub fn names(text: Text, zones: &[NamedZone]) -> Text {
    let names = zones.iter().map(|zone| Span::Name(zone.name.clone()));
    list(text, names, "zones")
}

/// Returns the key of an issue about zones: `overlap-az1-az4`. More than two zones can come and go while an issue
/// lasts, so its key has what they share instead.
pub fn zones_key(about: &str, zones: &[NamedZone], shared: impl Display) -> String {
    let names: Vec<String> = if zones.len() > 2 {
        vec![text_key(&shared.to_string())]
    } else {
        let names = zones.iter().map(|zone| key_name(&zone.name, zone.id));
        names.collect()
    };
    key(about, &names)
}

/// Returns a text that belongs to no row as a part of a key.
pub fn text_key(text: &str) -> String {
    // FNV-1a, in the place of a UUID.
    let hash = text.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    // "fd00::/64" and "ts 10.0.0.1" become "fd00...64" and "ts.10.0.0.1".
    key_name(&text.replace([':', '/', ' '], "."), RowId::from(hash) << 96)
}
