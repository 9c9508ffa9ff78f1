//! Generates events when findings begin and end.

use std::collections::BTreeMap;

use ic_view::text::{Text, text};
use ic_view::view::{Finding, Subject, Timestamp};

use super::history::{MAX_OPEN_FINDINGS, OpenFinding};
use crate::verdict::tracker::Tracker;

/// If more findings than this begin or end at once, they share one event, so that they do not displace all other
/// events.
const MAX_SINGLE_EVENTS: usize = 20;

/// Tracks the open findings: those with a "began" event but no "ended" event yet.
#[derive(Debug, Default)]
pub struct FindingEvents {
    /// The open findings, each with the time its issue was last seen. `None` if that was before the observer started.
    open: BTreeMap<String, (OpenFinding, Option<Timestamp>)>,
    /// What has changed since the last call of [`FindingEvents::take_changes`].
    changes: BTreeMap<String, Option<OpenFinding>>,
    /// Whether changes were dropped since then, as there were more than [`MAX_OPEN_FINDINGS`].
    has_dropped_changes: bool,
}

/// An event with its time and its subject.
pub type FindingEvent = (Timestamp, String, Text);

impl FindingEvents {
    /// Creates the state from the findings that were open before a restart.
    pub fn with_open(findings: &BTreeMap<String, OpenFinding>) -> FindingEvents {
        let findings = findings.iter();
        FindingEvents {
            open: findings
                .map(|(key, finding)| (key.clone(), (finding.clone(), None)))
                .collect(),
            ..FindingEvents::default()
        }
    }

    /// Forgets when the findings were seen, because a restarted observer needs time to detect them again.
    pub fn start_again(&mut self) {
        self.open.values_mut().for_each(|(_, seen)| *seen = None);
    }

    /// Returns events for the findings that have begun since the last call. `own` is the default subject.
    pub fn began(&mut self, now: Timestamp, own: &str, tracker: &Tracker) -> Vec<FindingEvent> {
        // Limit the backlog: nothing takes the changes while a write to the events file hangs.
        if self.changes.len() > MAX_OPEN_FINDINGS {
            self.changes.clear();
            self.has_dropped_changes = true;
        }
        for (key, (_, seen)) in &mut self.open {
            *seen = tracker.last_seen(key).or(*seen);
        }
        let mut events = Vec::new();
        for finding in tracker.all() {
            if let Some((open, _)) = self.open.get_mut(&finding.key) {
                open.what.clone_from(&finding.what);
            } else if self.open.len() < MAX_OPEN_FINDINGS {
                let open = OpenFinding {
                    subject: subject(finding).unwrap_or(own).to_owned(),
                    what: finding.what.clone(),
                };
                let verb = format!("began ({})", finding.severity.name());
                events.push(event(now, &finding.key, &verb, open.clone()));
                self.changes.insert(finding.key.clone(), Some(open.clone()));
                self.open.insert(finding.key.clone(), (open, Some(now)));
            }
        }
        summarize(now, own, "began", events)
    }

    /// Returns events for the findings that have ended since the last call. While `is_start` is true, findings from the
    /// previous run stay open, because some take time to detect again.
    pub fn ended(
        &mut self,
        now: Timestamp,
        own: &str,
        tracker: &Tracker,
        is_start: bool,
    ) -> Vec<FindingEvent> {
        let mut events = Vec::new();
        self.open.retain(|key, (open, seen)| {
            let lasts = tracker.last_seen(key).is_some() || (is_start && seen.is_none());
            if !lasts {
                let open = std::mem::take(open);
                events.push(event(seen.unwrap_or(now), key, "ended", open));
                self.changes.insert(key.clone(), None);
            }
            lasts
        });
        summarize(now, own, "ended", events)
    }

    /// Returns the subject of an open finding.
    pub fn subject_of(&self, key: &str) -> Option<&str> {
        self.open.get(key).map(|(open, _)| open.subject.as_str())
    }

    /// Returns the findings that have begun or ended since the last call, or `None` if they were too many to keep.
    pub fn take_changes(&mut self) -> Option<BTreeMap<String, Option<OpenFinding>>> {
        let changes = std::mem::take(&mut self.changes);
        (!std::mem::take(&mut self.has_dropped_changes)).then_some(changes)
    }

    /// Returns all open findings as if they had just begun.
    pub fn all_open(&self) -> BTreeMap<String, Option<OpenFinding>> {
        let open = self.open.iter();
        open.map(|(key, (open, _))| (key.clone(), Some(open.clone())))
            .collect()
    }
}

fn subject(finding: &Finding) -> Option<&str> {
    match finding.subjects.first()? {
        Subject::Member(name) | Subject::Switch(name) => Some(name),
        other => other.zone(),
    }
}

fn event(time: Timestamp, key: &str, verb: &str, open: OpenFinding) -> FindingEvent {
    let what = text!("finding {:code} {}: ", key, verb);
    (time, open.subject, text!("{}{}", what, open.what))
}

/// Returns the events, or a single event with their count if there are too many.
pub fn summarize(
    now: Timestamp,
    own: &str,
    verb: &str,
    events: Vec<FindingEvent>,
) -> Vec<FindingEvent> {
    if events.len() <= MAX_SINGLE_EVENTS {
        return events;
    }
    let what = text!("{} findings {}", events.len(), verb);
    vec![(now, own.to_owned(), what)]
}
