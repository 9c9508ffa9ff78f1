//! Since when each zone is connected or not, and what is told about it.

use std::collections::BTreeMap;

use super::location::Location;
use super::remembered::RememberedZone;
use crate::view::{Connection, Timestamp};

/// An interruption that is shorter does not end a connection, in milliseconds. `ovn-ic` needs up to 15 s to find a new
/// leader.
pub const MAX_INTERRUPTION: u64 = 30_000;

/// Time over which interruptions are counted, in milliseconds.
const COUNT_TIME: u64 = 600_000;

/// So many interruptions in that time are an event.
const MIN_COUNT: u32 = 3;

/// The connections of all zones.
#[derive(Debug, Default)]
pub struct Presence {
    zones: BTreeMap<String, ZonePresence>,
    /// Since when the sessions of the zones can be seen. `None` while they cannot.
    visible_since: Option<Timestamp>,
}

/// The connection of a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZonePresence {
    pub connection: Connection,
    /// The host of its `ovn-ic`.
    pub host: String,
    /// When its present or last connection began, without regard to short interruptions.
    pub since: Option<Timestamp>,
    /// When that connection ended.
    pub lost: Option<Timestamp>,
    /// When it was last seen to be connected.
    seen: Timestamp,
    /// What the last event said. `None` if there was none.
    announced: Option<bool>,
    interruptions: u32,
    counted_since: Timestamp,
}

/// Something that has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresenceChange {
    pub zone: String,
    pub time: Timestamp,
    pub kind: PresenceChangeKind,
}

/// What has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PresenceChangeKind {
    /// Its `ovn-ic` has connected from a host.
    Connected(String),
    /// Its `ovn-ic` runs on a second host now, and not on the first one any more.
    Moved(String, String),
    /// Its `ovn-ic` has not been connected for [`MAX_INTERRUPTION`].
    Disconnected,
    /// It was interrupted so often in the last ten minutes.
    Interrupted(u32),
}

impl Presence {
    /// Returns the connection of a zone.
    pub fn get(&self, zone: &str) -> Option<&ZonePresence> {
        self.zones.get(zone)
    }

    /// Returns all zones with their connections.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &ZonePresence)> {
        self.zones.iter()
    }

    /// Adds what was known of a zone before the start.
    pub fn restore(&mut self, zone: RememberedZone) {
        let presence = ZonePresence {
            host: zone.host,
            since: zone.connected_since,
            lost: zone.gone_since,
            announced: Some(zone.gone_since.is_none()),
            ..ZonePresence::default()
        };
        self.zones.insert(zone.name, presence);
    }

    /// Forgets a zone that is not registered any more.
    pub fn forget(&mut self, zone: &str) {
        self.zones.remove(zone);
    }

    /// Takes the locations of the zones' `ovn-ic`. `is_visible` tells whether the server that they connect to can be
    /// asked for its sessions; without a quorum they cannot connect to any.
    pub fn update<'a>(
        &mut self,
        now: Timestamp,
        is_visible: bool,
        zones: impl Iterator<Item = &'a str>,
        locations: &BTreeMap<&str, Location>,
    ) -> Vec<PresenceChange> {
        let mut changes = Vec::new();
        if !is_visible {
            self.visible_since = None;
            for presence in self.zones.values_mut() {
                // It was connected until now as far as is known, so the interruption begins at its end.
                if presence.connection != Connection::Unknown && presence.announced == Some(true) {
                    presence.lost = None;
                }
                presence.connection = Connection::Unknown;
            }
            return changes;
        }
        let visible_since = *self.visible_since.get_or_insert(now);
        for zone in zones {
            let presence = match self.zones.get_mut(zone) {
                Some(presence) => presence,
                None => self.zones.entry(zone.to_owned()).or_default(),
            };
            let mut report = |time, kind| {
                let zone = zone.to_owned();
                changes.push(PresenceChange { zone, time, kind });
            };
            match locations.get(zone) {
                Some(Location::Open { host, since }) => {
                    presence.connect(now, host, *since, visible_since, &mut report);
                    presence.seen = now;
                }
                Some(Location::Ended { host, at }) => {
                    presence.disconnect(now, host, *at, visible_since, &mut report);
                }
                Some(Location::Ambiguous) | None => presence.connection = Connection::Unknown,
            }
            if now.saturating_sub(presence.counted_since) >= COUNT_TIME {
                if presence.interruptions >= MIN_COUNT {
                    report(now, PresenceChangeKind::Interrupted(presence.interruptions));
                }
                presence.interruptions = 0;
                presence.counted_since = now;
            }
        }
        changes
    }
}

impl ZonePresence {
    /// Returns since when the zone has been gone, if it was for longer than an interruption.
    pub fn gone_since(&self) -> Option<Timestamp> {
        self.lost.filter(|_| self.announced == Some(false))
    }

    fn connect(
        &mut self,
        now: Timestamp,
        host: &str,
        session: Timestamp,
        visible_since: Timestamp,
        report: &mut impl FnMut(Timestamp, PresenceChangeKind),
    ) {
        // A session that began long before belonged to another zone, or to a standby ovn-ic.
        let time = match now.saturating_sub(session) {
            0..=MAX_INTERRUPTION => session,
            _ => now,
        };
        if !matches!(self.connection, Connection::Connected { .. }) {
            let was_connected = self.announced == Some(true);
            let interruption_began = self.lost.unwrap_or(0).max(visible_since);
            let is_same =
                was_connected && session <= interruption_began.saturating_add(MAX_INTERRUPTION);
            if is_same && matches!(self.connection, Connection::Gone { .. }) {
                self.interruptions += 1;
            }
            if !is_same {
                self.since = None;
                self.host.clear();
                // What began long before this server saw it is no news.
                if session.saturating_add(MAX_INTERRUPTION) >= visible_since {
                    report(time, PresenceChangeKind::Connected(host.to_owned()));
                }
            }
        }
        if !self.host.is_empty() && self.host != host {
            let from = self.host.clone();
            report(time, PresenceChangeKind::Moved(from, host.to_owned()));
        }
        let since = self.since.map_or(session, |since| since.min(session));
        self.since = Some(since);
        self.lost = None;
        self.announced = Some(true);
        self.connection = Connection::Connected { since };
        if self.host != host {
            host.clone_into(&mut self.host);
        }
    }

    fn disconnect(
        &mut self,
        now: Timestamp,
        host: &str,
        ended: Option<Timestamp>,
        visible_since: Timestamp,
        report: &mut impl FnMut(Timestamp, PresenceChangeKind),
    ) {
        if self.host.is_empty() {
            host.clone_into(&mut self.host);
        }
        // The session that ended last may have written nothing.
        let ended = ended.unwrap_or(visible_since).max(self.seen);
        let lost = *self.lost.get_or_insert(ended);
        let may_return = now < lost.max(visible_since).saturating_add(MAX_INTERRUPTION);
        let was_seen = matches!(
            self.connection,
            Connection::Connected { .. } | Connection::Gone { .. }
        );
        if self.announced != Some(false) && may_return && !was_seen {
            // After a start, zones need a moment to connect again.
            return;
        }
        if !may_return && self.announced.replace(false) == Some(true) {
            report(lost, PresenceChangeKind::Disconnected);
        }
        self.connection = Connection::Gone { since: lost };
    }
}
