//! The events that outlive a restart, and the findings whose beginning they have told.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::Observer;
use super::events::{EventLog, MAX_EVENTS, shorten_event};
use super::finding_events::FindingEvents;
use crate::text::Text;
use crate::view::Event;

/// Maximum number of open findings. The beginning of a further one is not told until others have ended.
pub const MAX_OPEN_FINDINGS: usize = 1_000;

/// Maximum number of an event, which is a time in milliseconds. An event with a larger one is dropped as damaged, as the
/// numbers after it could not grow.
const MAX_NUMBER: u64 = 1 << 48;

/// A finding whose beginning is an event, and whose end is not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OpenFinding {
    /// See [`Event::subject`].
    pub subject: String,
    /// See [`crate::view::Finding::what`].
    pub what: Text,
}

/// What is added to a history at once. This form is stored data, which every later version must read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HistoryChange {
    /// New events, in the order of their numbers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<Event>,
    /// By key, the findings that have begun, and `None` for those that have ended.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub findings: BTreeMap<String, Option<OpenFinding>>,
    /// Whether this is the whole history, which replaces the former one. It is not stored.
    #[serde(skip)]
    pub is_whole: bool,
}

/// The last events and the open findings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    pub(super) events: VecDeque<Event>,
    pub(super) findings: BTreeMap<String, OpenFinding>,
}

impl History {
    /// Applies a change, which may come from a damaged file. The oldest events are dropped.
    pub fn apply(&mut self, change: HistoryChange) {
        if change.is_whole {
            *self = History::default();
        }
        for mut event in change.events {
            let last = self.events.back().map_or(0, |last| last.number);
            if event.number > last && event.number <= MAX_NUMBER {
                shorten_event(&mut event.subject, &mut event.what);
                self.events.push_back(event);
            }
            if self.events.len() > MAX_EVENTS {
                self.events.pop_front();
            }
        }
        // The ends make room for the beginnings.
        let changed = &change.findings;
        self.findings.retain(|key, _| !changed.contains_key(key));
        for (key, finding) in change.findings {
            if let Some(mut finding) = finding
                && self.findings.len() < MAX_OPEN_FINDINGS
            {
                shorten_event(&mut finding.subject, &mut finding.what);
                self.findings.insert(key, finding);
            }
        }
    }

    /// Returns changes that make this history from an empty one. Each is small, so that damage costs little.
    pub fn changes(&self) -> impl Iterator<Item = HistoryChange> {
        let findings = self.findings.iter().map(|(key, finding)| HistoryChange {
            findings: [(key.clone(), Some(finding.clone()))].into(),
            ..HistoryChange::default()
        });
        findings.chain(self.events.iter().map(|event| HistoryChange {
            events: vec![event.clone()],
            ..HistoryChange::default()
        }))
    }
}

impl Observer {
    /// Takes the history of before a restart, before the first event.
    pub fn restore_history(&mut self, history: &History) {
        self.events = EventLog::with_history(history);
        self.finding_events = FindingEvents::with_open(&history.findings);
    }

    /// Takes the history from an observer that this one replaces.
    pub fn take_history_of(&mut self, former: &mut Observer) {
        self.events = std::mem::take(&mut former.events);
        self.events.start_again();
        self.set_clock_step(self.events.step);
        self.finding_events = std::mem::take(&mut former.finding_events);
        self.finding_events.start_again();
    }

    /// Returns what was added to the history since the last call.
    pub fn take_history_change(&mut self) -> HistoryChange {
        let (unsaved, changes) = (
            self.events.take_unsaved(),
            self.finding_events.take_changes(),
        );
        let has_moved = self.events.take_has_moved();
        match changes.filter(|_| !has_moved) {
            Some(findings) => HistoryChange {
                events: unsaved,
                findings,
                is_whole: false,
            },
            None => HistoryChange {
                events: self.events.after(0),
                findings: self.finding_events.all_open(),
                is_whole: true,
            },
        }
    }
}
