//! Turns what has changed since the last tick into events.

use std::collections::BTreeMap;

use ic_view::text::{Text, text};
use ic_view::view::{Connection, Timestamp};

use super::Observer;
use crate::events::finding_events::summarize;
use crate::sessions::presence::{PresenceChange, PresenceChangeKind};

/// If the same thing happens to more zones than this at once, they share one event. The cause is then a member, the
/// network or a tool.
const MAX_SINGLE_EVENTS: usize = 10;

impl Observer {
    pub(super) fn add_presence_events(&mut self, now: Timestamp, changes: Vec<PresenceChange>) {
        let is_connected =
            |change: &&PresenceChange| matches!(change.kind, PresenceChangeKind::Connected(_));
        let connected = changes.iter().filter(is_connected).count();
        let disconnected = changes
            .iter()
            .filter(|change| change.kind == PresenceChangeKind::Disconnected)
            .count();
        for (count, what) in [(connected, "connected"), (disconnected, "disconnected")] {
            if count > MAX_SINGLE_EVENTS {
                let what = text!("{} zones {}", count, what);
                self.events.add(now, now, &self.host, what);
            }
        }
        for change in changes {
            let what = match change.kind {
                PresenceChangeKind::Connected(_) if connected > MAX_SINGLE_EVENTS => continue,
                PresenceChangeKind::Disconnected if disconnected > MAX_SINGLE_EVENTS => continue,
                PresenceChangeKind::Connected(host) => text!("connected from {:address}", host),
                PresenceChangeKind::Moved(from, to) => text!(
                    "connected from {:address}, previously from {:address}",
                    to,
                    from
                ),
                PresenceChangeKind::Disconnected => Text::from("disconnected"),
                PresenceChangeKind::Interrupted(count) => {
                    text!("disconnected briefly {} times in 10 min", count)
                }
            };
            self.events.add(now, change.time, &change.zone, what);
        }
    }

    pub(super) fn add_zone_events(&mut self, now: Timestamp) {
        let is_contested = |zone: &str| self.contests.contains(zone);
        let events = self
            .changes
            .finish(now, &self.contents, &self.guard, is_contested);
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for event in &events {
            *counts.entry(event.what.to_string()).or_default() += 1;
        }
        counts.retain(|_, count| *count > MAX_SINGLE_EVENTS);
        for (what, count) in &counts {
            let what = text!("{} zones {}", count, what);
            self.events.add(now, now, &self.host, what);
        }
        for event in events {
            if counts.contains_key(&event.what.to_string()) {
                continue;
            }
            let presence = self.presence.get(&event.zone);
            let is_connected =
                presence.is_some_and(|p| matches!(p.connection, Connection::Connected { .. }));
            // For a new zone, the "connected" event already implies its registration.
            if !(event.is_registration && is_connected) {
                self.events
                    .add_limited(now, event.time, &event.zone, event.what);
            }
        }
    }

    /// Adds the events for findings and acceptances. `is_start` is whether the observer has only just started.
    pub(super) fn add_finding_events(&mut self, now: Timestamp, is_start: bool) {
        let is_served = self.is_served(now);
        let (own, findings) = (self.host.as_str(), &mut self.finding_events);
        let mut events = findings.began(now, own, &self.tracker);
        // Without data or a quorum, findings disappear only because nothing is known about them, so do not end them.
        if is_served {
            let is_start = is_start || !self.tunnels.recall.is_current;
            events.extend(findings.ended(now, own, &self.tracker, is_start));
            let changes = self.acceptances.take_events(now).into_iter();
            let changes = changes.map(|(key, what)| {
                let subject = findings.subject_of(&key).unwrap_or(own);
                (now, subject.to_owned(), what)
            });
            let verb = "were accepted, or are no longer accepted";
            events.extend(summarize(now, own, verb, changes.collect()));
        }
        for (time, subject, what) in events {
            self.events.add(now, time, &subject, what);
        }
    }

    pub(super) fn add_member_events(&mut self, now: Timestamp) {
        let members = self.members.members(now);
        let databases = self.members.databases(now);
        let is_gone = |member: &_| self.members.is_gone(now, member);
        let events = self
            .member_events
            .update(&self.host, &members, &databases, is_gone);
        let restored = self.members.take_restorations().into_iter();
        let what = "its database files were deleted, and have been rewritten";
        for (host, what) in events
            .into_iter()
            .chain(restored.map(|host| (host, Text::from(what))))
        {
            self.events.add(now, now, &host, what);
        }
    }
}
