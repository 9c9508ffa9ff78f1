//! Measures for how long the findings of acceptances have been over.
//!
//! Only time in which this server would have seen the finding counts, so neither a restart nor a lost quorum ends an
//! acceptance.

use std::collections::BTreeMap;

use ic_view::acceptance::LAPSE_TIME;
use ic_view::view::Timestamp;
use serde::{Deserialize, Serialize};

/// What a server knows of an accepted finding at one time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sight {
    Present,
    Over,
    /// It may be there, but this server cannot tell.
    Unknown,
}

/// The time for which the finding of an acceptance has been over. It is kept across a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Absence {
    /// When the finding was accepted. A new acceptance with the same key begins anew.
    accepted: Timestamp,
    milliseconds: u64,
    /// The last time that it was seen to be over, unless it has been unknown since.
    #[serde(skip)]
    seen: Option<Timestamp>,
}

/// The absences, by the keys of the findings.
#[derive(Debug, Default)]
pub struct Lapses(pub BTreeMap<String, Absence>);

impl Lapses {
    pub fn update(&mut self, now: Timestamp, key: &str, accepted: Timestamp, sight: Sight) {
        if sight == Sight::Present || self.0.get(key).is_some_and(|it| it.accepted != accepted) {
            self.0.remove(key);
        }
        if sight == Sight::Over {
            let absence = self.0.entry(key.to_owned()).or_default();
            let time = now.saturating_sub(absence.seen.unwrap_or(now));
            absence.accepted = accepted;
            absence.milliseconds = absence.milliseconds.saturating_add(time).min(LAPSE_TIME);
            absence.seen = Some(now);
        } else if let Some(absence) = self.0.get_mut(key) {
            absence.seen = None;
        }
    }

    /// Leaves the time since the last update uncounted.
    pub fn interrupt(&mut self) {
        for absence in self.0.values_mut() {
            absence.seen = None;
        }
    }

    /// Returns when an acceptance lapses, or `None` unless its finding is over now.
    pub fn end(&self, key: &str) -> Option<Timestamp> {
        let absence = self.0.get(key)?;
        let left = LAPSE_TIME.saturating_sub(absence.milliseconds);
        Some(absence.seen?.saturating_add(left))
    }

    /// Returns the absences in a form that changes only while one of them grows.
    pub fn saved(&self) -> BTreeMap<String, Absence> {
        let mut saved = Lapses(self.0.clone());
        saved.interrupt();
        saved.0
    }
}
