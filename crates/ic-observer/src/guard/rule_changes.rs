//! The differences between two sets of rules.

use std::collections::BTreeSet;
use std::fmt;

use ic_guard::rules::{MODE_KEY, Mode, Rules, zone_key};
use ic_view::text::{Text, text};

/// The subject of events that are not about one zone.
const GUARD: &str = "guard";

/// A stored key that differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleChange<'a> {
    pub key: &'a str,
    /// `None` if the key is new.
    pub old: Option<&'a str>,
    /// `None` if the key is removed.
    pub new: Option<&'a str>,
}

/// Returns the keys that differ, in order.
pub fn rule_changes<'a>(old: &'a Rules, new: &'a Rules) -> Vec<RuleChange<'a>> {
    let (old, new) = (old.stored(), new.stored());
    let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let changes = keys.into_iter().map(|key| RuleChange {
        key,
        old: old.get(key).map(String::as_str),
        new: new.get(key).map(String::as_str),
    });
    changes.filter(|change| change.old != change.new).collect()
}

impl fmt::Display for RuleChange<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.key;
        let text = match (self.old, self.new) {
            (Some(old), Some(new)) => format!("~ {key}  {old} -> {new}"),
            (Some(old), None) => format!("- {key}  {old}"),
            (None, new) => format!("+ {key}  {}", new.unwrap_or_default()),
        };
        out.write_str(&ovsdb_util::text::line(&text))
    }
}

/// Returns the events for a rule change, each with its subject.
pub(super) fn events(old: &Rules, new: &Rules) -> Vec<(String, Text)> {
    let zone_prefix = zone_key("");
    let changes = rule_changes(old, new).into_iter();
    let changes = changes.filter(|change| change.key != MODE_KEY);
    let mut events: Vec<(String, Text)> = changes
        .map(|RuleChange { key, new, .. }| {
            let (subject, what) = match (key.strip_prefix(&zone_prefix), new) {
                (Some(zone), Some(rule)) => (zone, text!("has the rule {:code}", rule)),
                (Some(zone), None) => (zone, Text::from("no longer has a rule")),
                (None, Some(_)) => (GUARD, text!("has the rule {:code}", key)),
                (None, None) => (GUARD, text!("no longer has the rule {:code}", key)),
            };
            (subject.to_owned(), what)
        })
        .collect();
    if old.mode() != new.mode() {
        let what = match new.mode() {
            Mode::Off => "is off",
            Mode::Report => "only reports, and refuses nothing",
            Mode::Enforce => "is enforcing",
        };
        events.push((GUARD.to_owned(), what.into()));
    }
    events
}
