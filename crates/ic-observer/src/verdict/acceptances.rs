//! The findings that operators have accepted, and when those acceptances end.

use std::collections::{BTreeMap, HashSet};

use ic_rows::row::{Row, RowChange, RowId};
use ic_view::acceptance::{LAPSE_TIME, MAX_ACCEPTANCES, MAX_REASON, StoredAcceptance, is_outage};
use ic_view::extent;
use ic_view::format::{age, utc};
use ic_view::text::{Text, text};
use ic_view::view::{Acceptance, Ending, Finding, Timestamp};
use serde_json::{Value, json};

use super::lapses::{Lapses, Sight};
use crate::clock_step::ClockStep;
use crate::wording;

/// Time by which the members may disagree on the end of an acceptance, in milliseconds.
const TOLERANCE: u64 = 30_000;

/// The acceptances of the southbound database, by the keys of their findings.
#[derive(Debug, Default)]
pub struct Acceptances {
    /// The row that has them. `None` if there is none.
    row: Option<RowId>,
    stored: BTreeMap<String, Entry>,
    /// The acceptances as last reported in events. `None` until the databases are served, so that existing ones raise
    /// no event.
    announced: Option<BTreeMap<String, Entry>>,
    pub lapses: Lapses,
    pub step: ClockStep,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    /// The value in the database.
    value: String,
    acceptance: StoredAcceptance,
    ending: Ending,
}

/// A stored acceptance that is to be replaced or removed, unless it has changed meanwhile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcceptanceChange {
    /// The key of the finding.
    pub key: String,
    pub old: String,
    /// `None` removes it.
    pub new: Option<String>,
}

impl Acceptances {
    /// Updates the acceptances from changed rows.
    pub fn apply(&mut self, rows: &[RowChange]) {
        for (id, row) in rows {
            match row {
                Some(Row::Acceptances(pairs)) => {
                    self.row = Some(*id);
                    let pairs = pairs.iter().take(MAX_ACCEPTANCES);
                    self.stored = pairs
                        .map(|(key, value)| (key.clone(), read(value)))
                        .collect();
                }
                None if self.row == Some(*id) => {
                    self.row = None;
                    self.stored.clear();
                }
                _ => {}
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.stored.is_empty()
    }

    /// Returns whether a finding is accepted.
    pub fn covers(&self, now: Timestamp, finding: &Finding) -> bool {
        let stored = self.stored.get(&finding.key).map(|it| &it.acceptance);
        stored.is_some_and(|it| it.covers(finding) && !it.has_expired(self.step.apply(now)))
    }

    /// Counts the time for which the findings of lapsing acceptances have been over.
    pub fn update(&mut self, now: Timestamp, sight: impl Fn(&String, &StoredAcceptance) -> Sight) {
        for (key, entry) in &self.stored {
            if entry.ending == Ending::Recovery {
                let sight = sight(key, &entry.acceptance);
                self.lapses.update(now, key, entry.acceptance.time, sight);
            }
        }
    }

    /// Returns the changes that are due. `silent` returns the [`extent::part`] of each gateway that does not publish, or
    /// `None` if that is unknown.
    pub fn changes(
        &self,
        now: Timestamp,
        accepted: &[Finding],
        silent: impl Fn() -> Option<HashSet<u32>>,
    ) -> Vec<AcceptanceChange> {
        let mut changes = Vec::new();
        for (key, entry) in &self.stored {
            let new = if self
                .end(key, entry)
                .is_some_and(|it| it <= self.step.apply(now))
            {
                None
            } else if entry.ending == Ending::Publication {
                entry.narrowed(silent())
            } else {
                Some(entry.completed(accepted.iter().find(|it| it.key == *key)))
            };
            if new.as_ref() != Some(&entry.value) {
                changes.push(AcceptanceChange {
                    key: key.clone(),
                    old: entry.value.clone(),
                    new,
                });
            }
        }
        changes
    }

    /// Returns the time of day at which an acceptance ends, if that is known.
    fn end(&self, key: &str, entry: &Entry) -> Option<Timestamp> {
        match entry.ending {
            Ending::Recovery => self.lapses.end(key).map(|it| self.step.apply(it)),
            _ => entry.acceptance.until,
        }
    }

    /// Returns what has changed since the last call, each with the key of its finding.
    pub fn take_events(&mut self, now: Timestamp) -> Vec<(String, Text)> {
        if self.announced.as_ref() == Some(&self.stored) {
            return Vec::new();
        }
        let before = self.announced.replace(self.stored.clone());
        let mut events = Vec::new();
        if let Some(before) = before {
            for (key, old) in &before {
                if !self.stored.contains_key(key) {
                    events.push((key.clone(), self.end_event(now, key, old)));
                }
            }
            for (key, new) in &self.stored {
                let event = change_event(key, before.get(key), &new.acceptance);
                events.extend(event.map(|it| (key.clone(), it)));
            }
        }
        let lapses = &mut self.lapses.0;
        lapses.retain(|key, _| {
            self.stored
                .get(key)
                .is_some_and(|it| it.ending == Ending::Recovery)
        });
        events
    }

    /// The row does not say who has removed an acceptance, so the reason is given only if its end was due.
    fn end_event(&self, now: Timestamp, key: &str, old: &Entry) -> Text {
        let what = text!("finding {:code} is no longer accepted", key);
        let latest = self.step.apply(now).saturating_add(TOLERANCE);
        match old.ending {
            _ if self.end(key, old).is_none_or(|it| it > latest) => what,
            Ending::Recovery => text!("{}: it has been over for {}", what, age(LAPSE_TIME, 0)),
            _ => text!("{}: the time of the acceptance has expired", what),
        }
    }

    /// Returns all acceptances, starting with those that match one of the `accepted` findings.
    pub fn list(&self, accepted: &[Finding]) -> Vec<Acceptance> {
        let list = self.stored.iter().map(|(key, entry)| Acceptance {
            key: key.clone(),
            reason: entry.acceptance.reason.clone(),
            user: entry.acceptance.user.clone(),
            time: Some(entry.acceptance.time).filter(|time| *time > 0),
            finding: accepted.iter().find(|it| it.key == *key).cloned(),
            ending: entry.ending,
            until: self.end(key, entry),
        });
        let mut list: Vec<Acceptance> = list.collect();
        list.sort_by_key(|acceptance| acceptance.finding.is_none());
        list
    }
}

impl Entry {
    /// Returns the value without the gateways that are no longer silent, or `None` if none is left.
    fn narrowed(&self, silent: Option<HashSet<u32>>) -> Option<String> {
        let fingerprint = &self.acceptance.fingerprint;
        let (Some(silent), Some(mut parts)) = (silent, extent::parts(fingerprint)) else {
            return Some(self.value.clone());
        };
        if parts.iter().all(|it| silent.contains(it)) {
            return Some(self.value.clone());
        }
        parts.retain(|it| silent.contains(it));
        let mut fingerprint = fingerprint.clone();
        fingerprint.retain(|it| !extent::is_extent(it));
        fingerprint.push(extent::element(parts)?);
        Some(with_member(&self.value, "fingerprint", json!(fingerprint)))
    }

    /// Returns the value with what 0.11.0 has not stored, and what the finding that it covers shows.
    fn completed(&self, finding: Option<&Finding>) -> String {
        let (stored, mut value) = (&self.acceptance, self.value.clone());
        let Some(finding) = finding else {
            return value;
        };
        let present = finding.fingerprint.iter().find(|it| extent::is_extent(it));
        if present.is_some() && !stored.fingerprint.iter().any(|it| extent::is_extent(it)) {
            let fingerprint = Vec::from_iter(stored.fingerprint.iter().chain(present));
            value = with_member(&value, "fingerprint", json!(fingerprint));
        }
        if stored.lapses.is_none() && self.ending == Ending::Revocation && is_outage(finding) {
            value = with_member(&value, "lapses", json!(true));
        }
        value
    }
}

/// Sets one member of a stored value, and keeps those that only a later version knows.
fn with_member(value: &str, name: &str, member: Value) -> String {
    let Ok(Value::Object(mut members)) = serde_json::from_str(value) else {
        return value.to_owned();
    };
    members.insert(name.to_owned(), member);
    Value::Object(members).to_string()
}

fn change_event(key: &str, old: Option<&Entry>, new: &StoredAcceptance) -> Option<Text> {
    if let Some(old) = old.map(|it| &it.acceptance)
        && (old.time, &old.user, &old.reason, old.until)
            == (new.time, &new.user, &new.reason, new.until)
    {
        let size = |it: &StoredAcceptance| extent::parts(&it.fingerprint).map_or(0, |it| it.len());
        return (size(new) < size(old)).then(|| {
            text!("finding {:code} is no longer accepted for gateways that publish again or were removed", key)
        });
    }
    let mut what = text!("finding {:code} accepted", key);
    if !new.user.is_empty() {
        what = text!("{} by {:name}", what, new.user);
    }
    if let Some(until) = new.until {
        let date = utc(until).strftime("%Y-%m-%d %H:%M UTC").to_string();
        what = text!("{} until {}", what, date);
    }
    if !new.reason.is_empty() {
        what = text!("{}: {}", what, new.reason);
    }
    Some(what)
}

fn read(value: &str) -> Entry {
    let mut acceptance = StoredAcceptance::from_value(value);
    wording::shorten(&mut acceptance.reason, MAX_REASON);
    wording::shorten(&mut acceptance.user, MAX_REASON);
    Entry {
        value: value.to_owned(),
        ending: acceptance.ending(),
        acceptance,
    }
}
