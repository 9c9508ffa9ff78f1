//! The history that survives a restart: the events and the open findings.

use std::collections::{BTreeMap, VecDeque};

use ic_view::text::{Span, Text};
use ic_view::view::{Event, LocalAuthor};
use serde::{Deserialize, Serialize};

use crate::wording;

/// Maximum number of open findings. A further finding gets no "began" event until others have ended.
pub const MAX_OPEN_FINDINGS: usize = 1_000;

/// Maximum event number, which is a time in milliseconds. An event with a larger number is dropped as damaged, because
/// it could leave no room for later numbers.
const MAX_NUMBER: u64 = 1 << 48;

/// A finding that has a "began" event but no "ended" event yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OpenFinding {
    /// See [`Event::subject`].
    pub subject: String,
    /// See [`ic_view::view::Finding::what`].
    pub what: Text,
}

/// One atomic addition to a history. This is a storage format, which every later version must be able to read.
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
    pub(crate) events: VecDeque<Event>,
    pub(crate) findings: BTreeMap<String, OpenFinding>,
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
                shorten_author(&mut event.author);
                self.events.push_back(event);
            }
            if self.events.len() > MAX_EVENTS {
                self.events.pop_front();
            }
        }
        // Remove ended findings first, to make room for new ones.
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

    /// Returns changes that rebuild this history from an empty one. Each is small, so that a damaged line loses little.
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

/// Number of events that are kept. Older ones remain only in the log.
pub const MAX_EVENTS: usize = 500;

/// Maximum length of a subject or a part of a text, in characters.
const MAX_TEXT: usize = 300;

/// Maximum length of a whole text, in characters. The parts beyond it are left out.
pub const MAX_WHOLE_TEXT: usize = 600;

/// Truncates the name of an author's node, which may come from another member or from a file.
pub fn shorten_author(author: &mut LocalAuthor) {
    if let Some(node) = &mut author.node {
        wording::shorten(node, MAX_TEXT);
    }
}

/// Truncates an event's texts, which contain user-chosen names.
pub fn shorten_event(subject: &mut String, what: &mut Text) {
    wording::shorten(subject, MAX_TEXT);
    // A text that was read from a file has one part.
    let max_part = match what.0.len() {
        1 => MAX_WHOLE_TEXT,
        _ => MAX_TEXT,
    };
    let mut left = MAX_WHOLE_TEXT;
    what.0.retain_mut(|span| {
        let (Span::Plain(text) | Span::Code(text) | Span::Name(text) | Span::Address(text)) = span;
        let has_room = left > 0;
        wording::shorten(text, left.min(max_part));
        left = left.saturating_sub(text.chars().count());
        has_room
    });
}
