//! The findings that operators have accepted.

use std::collections::BTreeMap;

use ic_rows::row::{Row, RowChange, RowId};
use ic_view::acceptance::{MAX_ACCEPTANCES, MAX_REASON, StoredAcceptance};
use ic_view::text::{Text, text};
use ic_view::view::{Acceptance, Finding};

use crate::wording;

/// The acceptances of the southbound database, by the keys of their findings.
#[derive(Debug, Default)]
pub struct Acceptances {
    /// The row that has them. `None` if there is none.
    row: Option<RowId>,
    stored: BTreeMap<String, StoredAcceptance>,
    /// The acceptances as last reported in events. `None` until the databases are served, so that existing ones raise
    /// no event.
    announced: Option<BTreeMap<String, StoredAcceptance>>,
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

    /// Returns whether a finding is accepted.
    pub fn covers(&self, finding: &Finding) -> bool {
        let stored = self.stored.get(&finding.key);
        stored.is_some_and(|stored| stored.covers(finding))
    }

    /// Returns what has changed since the last call, each with the key of its finding.
    pub fn take_events(&mut self) -> Vec<(String, Text)> {
        let Some(before) = &mut self.announced else {
            self.announced = Some(self.stored.clone());
            return Vec::new();
        };
        if *before == self.stored {
            return Vec::new();
        }
        let mut events = Vec::new();
        for key in before.keys().filter(|key| !self.stored.contains_key(*key)) {
            let what = text!("finding {:code}", key);
            events.push((key.clone(), text!("{} is no longer accepted", what)));
        }
        let stored = self.stored.iter();
        for (key, new) in stored.filter(|(key, new)| before.get(*key) != Some(new)) {
            let mut what = text!("finding {:code} accepted", key);
            if !new.user.is_empty() {
                what = text!("{} by {:name}", what, new.user);
            }
            if !new.reason.is_empty() {
                what = text!("{}: {}", what, new.reason);
            }
            events.push((key.clone(), what));
        }
        before.clone_from(&self.stored);
        events
    }

    /// Returns all acceptances, starting with those that match one of the `accepted` findings.
    pub fn list(&self, accepted: &[Finding]) -> Vec<Acceptance> {
        let list = self.stored.iter().map(|(key, stored)| Acceptance {
            key: key.clone(),
            reason: stored.reason.clone(),
            user: stored.user.clone(),
            time: Some(stored.time).filter(|time| *time > 0),
            finding: accepted.iter().find(|it| it.key == *key).cloned(),
        });
        let mut list: Vec<Acceptance> = list.collect();
        list.sort_by_key(|acceptance| acceptance.finding.is_none());
        list
    }
}

fn read(value: &str) -> StoredAcceptance {
    let mut stored = StoredAcceptance::from_value(value);
    wording::shorten(&mut stored.reason, MAX_REASON);
    wording::shorten(&mut stored.user, MAX_REASON);
    stored
}
