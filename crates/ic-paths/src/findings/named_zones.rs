//! A zone together with the details that the texts of issues need, such as its name.

use std::fmt::Display;

use ic_rows::row::RowId;
use ic_view::finding::{Issue, key, key_name};
use ic_view::hashes::fnv;
use ic_view::name_order::compare_names;
use ic_view::text::{Span, Text};
use ic_view::view::{Command, FindingKind, Platform, Severity, Subject};

use super::list;
use crate::analysis::Analysis;

/// A zone that an issue is about.
#[derive(Debug, Clone)]
pub struct NamedZone {
    /// The UUID of its row.
    pub id: RowId,
    /// Its name, or the beginning of the UUID if it is not registered.
    pub name: String,
    pub platform: Platform,
}

impl NamedZone {
    /// Finds a zone.
    pub fn new(analysis: &Analysis, id: RowId) -> NamedZone {
        NamedZone {
            id,
            name: analysis.zone_name(id),
            platform: analysis.platform_of(id),
        }
    }

    /// Finds several zones, and sorts them by name.
    pub fn sorted(analysis: &Analysis, ids: impl IntoIterator<Item = RowId>) -> Vec<NamedZone> {
        let zones = ids.into_iter().map(|id| NamedZone::new(analysis, id));
        let mut zones: Vec<NamedZone> = zones.collect();
        zones.sort_by(|a, b| compare_names(&a.name, &b.name).then(a.id.cmp(&b.id)));
        zones
    }

    /// Returns a command that is typed in the zone.
    pub fn command(&self, line: impl Into<String>) -> Command {
        Command::new(&self.name, line)
    }

    /// See [`Platform::nbctl`].
    pub fn nbctl(&self, line: impl Fn(&str) -> String) -> Vec<Command> {
        self.platform.nbctl(&self.name, line)
    }

    /// Returns the commands that show the tunnel address of one of the zone's hosts.
    pub fn show_tunnel_address(&self, host: &str) -> Vec<Command> {
        let words = "get Open_vSwitch . external_ids:ovn-encap-ip";
        self.platform.vsctl(&self.name, host, words)
    }

    /// Returns a critical issue about the zone, whose key begins with `about`.
    pub fn critical(&self, kind: FindingKind, about: &str, what: Text, remedy: Text) -> Issue {
        let key = zones_key(about, std::slice::from_ref(self), "");
        let mut issue = Issue::critical(kind, key, what, remedy);
        issue.subjects = vec![self.subject()];
        issue
    }

    /// Like [`NamedZone::critical`], but returns a warning.
    pub fn warning(&self, kind: FindingKind, about: &str, what: Text, remedy: Text) -> Issue {
        Issue {
            severity: Severity::Warning,
            ..self.critical(kind, about, what, remedy)
        }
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
    // "fd00::/64" and "ts 10.0.0.1" become "fd00...64" and "ts.10.0.0.1".
    key_name(
        &text.replace([':', '/', ' '], "."),
        RowId::from(fnv(text.bytes())) << 96,
    )
}
