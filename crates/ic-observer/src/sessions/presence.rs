//! Tracks since when each zone has been connected or disconnected, and which changes to report.

use std::collections::BTreeMap;
use std::time::Duration;

use ic_view::view::{Connection, Evidence, Timestamp};
use serde::{Deserialize, Serialize};

use crate::time::Time;

/// A shorter interruption does not count as a disconnection. `ovn-ic` needs up to 15 s to find a new leader.
pub const MAX_INTERRUPTION: Duration = Duration::from_secs(30);

/// Time in which the first reports of the other members arrive.
const CATCH_UP_TIME: Duration = Duration::from_secs(5);

/// Time over which interruptions are counted.
const COUNT_TIME: Duration = Duration::from_secs(600);

/// Number of interruptions in that time that triggers an event.
const MIN_COUNT: u32 = 3;

/// Maximum number of hosts that are kept per zone. The least recently used one is dropped.
const MAX_HOSTS: usize = 8;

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
    /// Its connection to the southbound database.
    pub connection: Connection,
    /// How that connection is known. `None` if there is none.
    pub evidence: Option<Evidence>,
    /// The hosts that its `ovn-ic` is known to have run on, the latest first.
    pub hosts: Vec<String>,
    /// The follower that hands its session over, if any.
    pub via: Option<String>,
    /// The members that it has connected to since startup, as far as known.
    pub members: Vec<String>,
    /// The hosts of the unidentified sessions that it was last counted with. Cleared when one of its sessions is
    /// identified.
    pub counted_hosts: Vec<String>,
    /// While it is not connected: the hosts of sessions that may belong to it.
    pub possible_hosts: Vec<String>,
    /// When its present or last connection began, without regard to short interruptions.
    pub since: Option<Timestamp>,
    /// When that connection ended.
    pub lost: Option<Timestamp>,
    /// When a session was last identified as this zone's. 0 if none has been since startup.
    pub identified: Timestamp,
    pub northbound: Northbound,
    /// When it was last seen to be connected, or possibly so.
    seen: Timestamp,
    announced: Announced,
    /// The number of interruptions, and since when they are counted.
    interruptions: (u32, Timestamp),
}

/// The northbound session of a zone that has a southbound one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Northbound {
    /// The northbound session exists, or the southbound one does not.
    #[default]
    NotMissed,
    /// It has been missing since then, for less than [`MAX_INTERRUPTION`].
    Interrupted(Timestamp),
    Lost(Timestamp),
}

/// The zone's last certain state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Announced {
    #[default]
    Nothing,
    Connected,
    Gone,
}

/// A zone's current state, according to the sessions.
#[derive(Debug)]
pub enum Observation<'a> {
    Connected {
        evidence: Evidence,
        /// The host of its session, or those of all sessions that it is counted with.
        hosts: Vec<&'a str>,
        /// The follower that hands its session over, if any.
        via: Option<&'a str>,
        /// The member that it has connected to: that follower, or else the leader.
        member: Option<&'a str>,
        /// When its session began, or the zone was connected for the first time before short interruptions.
        since: Timestamp,
        lacks_northbound: bool,
    },
    /// It belongs to a group of zones that has too few sessions.
    Ambiguous,
    Ended {
        /// The host that it has last written from. `None` if that is unknown.
        host: Option<&'a str>,
        /// When that session ended. `None` if no server has seen it.
        at: Option<Timestamp>,
        /// The start of a shortage, if this zone has just been identified as the missing one.
        missed_since: Option<Timestamp>,
        possible_hosts: Vec<&'a str>,
    },
}

/// A change in a zone's connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresenceChange {
    pub zone: String,
    pub time: Timestamp,
    pub kind: PresenceChangeKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PresenceChangeKind {
    /// Its `ovn-ic` has connected from a host.
    Connected(String),
    /// Its `ovn-ic` has moved from the first host to the second.
    Moved(String, String),
    /// Its `ovn-ic` has not been connected for [`MAX_INTERRUPTION`].
    Disconnected,
    /// It was interrupted this many times in the last ten minutes.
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

    /// Restores what was known about a zone in the previous run.
    pub fn restore(&mut self, zone: RememberedZone) {
        let hosts = std::iter::once(zone.host).chain(zone.former_hosts);
        let presence = ZonePresence {
            hosts: hosts.filter(|it| !it.is_empty()).take(MAX_HOSTS).collect(),
            counted_hosts: zone.counted_hosts.into_iter().take(MAX_HOSTS).collect(),
            since: zone.connected_since,
            lost: zone.gone_since,
            announced: zone
                .gone_since
                .map_or(Announced::Connected, |_| Announced::Gone),
            ..ZonePresence::default()
        };
        self.zones.insert(zone.name, presence);
    }

    /// Returns whether the sessions of the zones have only just become visible.
    pub fn is_catching_up(&self, now: Timestamp) -> bool {
        self.visible_since
            .is_none_or(|since| now.since(since) <= CATCH_UP_TIME)
    }

    /// Records that another member has reported a zone as disconnected, unless a session is known to belong to the
    /// zone.
    pub fn set_reported(&mut self, zone: &str, since: Timestamp) {
        let presence = self.zones.entry(zone.to_owned()).or_default();
        if !presence.is_reported() && presence.evidence.is_none_or(|it| it == Evidence::Count) {
            (presence.announced, presence.lost) = (Announced::Gone, Some(since));
        }
    }

    /// Forgets a zone that is not registered any more.
    pub fn forget(&mut self, zone: &str) {
        self.zones.remove(zone);
    }

    /// Records that the zones' sessions are not visible, because their server cannot be queried. Without a quorum,
    /// zones cannot connect to any server.
    pub fn set_invisible(&mut self) {
        self.visible_since = None;
        for presence in self.zones.values_mut() {
            // As far as is known, the zone stays connected, so any interruption starts only when sessions are visible
            // again.
            if presence.connection != Connection::Unknown
                && presence.announced == Announced::Connected
            {
                presence.lost = None;
            }
            presence.connection = Connection::Unknown;
            presence.clear_details();
        }
    }

    /// Records the current observation of each zone, and returns the changes.
    pub fn update<'a>(
        &mut self,
        now: Timestamp,
        zones: impl IntoIterator<Item = (&'a str, Observation<'a>)>,
    ) -> Vec<PresenceChange> {
        let mut changes = Vec::new();
        let visible_since = *self.visible_since.get_or_insert(now);
        for (zone, observation) in zones {
            let presence = match self.zones.get_mut(zone) {
                Some(presence) => presence,
                None => self.zones.entry(zone.to_owned()).or_default(),
            };
            let mut report = |time, kind| {
                let zone = zone.to_owned();
                changes.push(PresenceChange { zone, time, kind });
            };
            presence.observe(now, observation, visible_since, &mut report);
            let (count, counted_since) = presence.interruptions;
            if now.since(counted_since) >= COUNT_TIME {
                if count >= MIN_COUNT {
                    report(now, PresenceChangeKind::Interrupted(count));
                }
                presence.interruptions = (0, now);
            }
        }
        changes
    }
}

impl ZonePresence {
    /// Returns the host that its `ovn-ic` was last known to run on, or `None` if none is known.
    pub fn host(&self) -> Option<&str> {
        self.hosts.first().map(String::as_str)
    }

    /// Returns since when the zone has been gone, if it was for longer than an interruption.
    pub fn gone_since(&self) -> Option<Timestamp> {
        self.lost.filter(|_| self.is_reported())
    }

    /// Returns whether the zone was gone for longer than an interruption, and has not been connected since.
    pub fn is_reported(&self) -> bool {
        self.announced == Announced::Gone
    }

    /// Returns its connection to both databases.
    pub fn shown_connection(&self) -> Connection {
        match self.northbound {
            Northbound::Lost(since) => Connection::Gone { since },
            _ => self.connection,
        }
    }

    fn clear_details(&mut self) {
        (self.evidence, self.via) = (None, None);
        self.possible_hosts.clear();
        self.northbound = Northbound::NotMissed;
    }

    fn observe(
        &mut self,
        now: Timestamp,
        observation: Observation,
        visible_since: Timestamp,
        report: &mut impl FnMut(Timestamp, PresenceChangeKind),
    ) {
        let owned = |hosts: &[&str]| hosts.iter().map(|&host| host.to_owned()).collect();
        let northbound_missed = match self.northbound {
            Northbound::NotMissed => now,
            Northbound::Interrupted(since) | Northbound::Lost(since) => since,
        };
        self.clear_details();
        match observation {
            Observation::Connected {
                evidence,
                hosts,
                via,
                member,
                since,
                lacks_northbound,
            } => {
                let host = hosts.first().filter(|_| evidence != Evidence::Count);
                self.connect(now, host.copied(), since, visible_since, report);
                if host.is_none() {
                    self.counted_hosts = owned(&hosts);
                } else if let Some(member) =
                    member.filter(|it| !self.members.iter().any(|known| known == it))
                {
                    self.members.truncate(MAX_HOSTS - 1);
                    self.members.insert(0, member.to_owned());
                }
                self.via = via.map(str::to_owned);
                self.northbound = match now.since(northbound_missed) >= MAX_INTERRUPTION {
                    _ if !lacks_northbound => Northbound::NotMissed,
                    true => Northbound::Lost(northbound_missed),
                    false => Northbound::Interrupted(northbound_missed),
                };
                match self.northbound {
                    Northbound::Lost(_) => self.possible_hosts = owned(&hosts),
                    _ => self.evidence = Some(evidence),
                }
            }
            Observation::Ambiguous => {
                self.connection = Connection::Unknown;
                if !self.is_reported() {
                    (self.seen, self.lost) = (now, None);
                }
            }
            Observation::Ended {
                host,
                at,
                missed_since,
                possible_hosts,
            } => {
                if self.hosts.is_empty() {
                    self.hosts.extend(host.map(str::to_owned));
                }
                self.possible_hosts = owned(&possible_hosts);
                // A zone that has never had a session counts as missing from now on.
                let never = if self.announced == Announced::Nothing {
                    now
                } else {
                    0
                };
                // The session that ended last may have written nothing.
                let ended = at.unwrap_or(visible_since.max(never)).max(self.seen);
                self.disconnect(now, missed_since.unwrap_or(ended), visible_since, report);
            }
        }
    }

    /// Records a connection. `host` is `None` if the zone is only connected by count, which raises no event.
    fn connect(
        &mut self,
        now: Timestamp,
        host: Option<&str>,
        session: Timestamp,
        visible_since: Timestamp,
        report: &mut impl FnMut(Timestamp, PresenceChangeKind),
    ) {
        // A session that began long ago was a standby or unidentified, so date the event now.
        let is_recent = now.since(session) <= MAX_INTERRUPTION;
        let time = if is_recent { session } else { now };
        let mut is_same = true;
        if !matches!(self.connection, Connection::Connected { .. }) {
            let interruption_began = self.lost.unwrap_or(self.seen).max(visible_since);
            is_same = self.announced == Announced::Connected
                && session <= interruption_began.plus(MAX_INTERRUPTION);
            if is_same && matches!(self.connection, Connection::Gone { .. }) {
                self.interruptions.0 += 1;
            }
        }
        if let Some(host) = host {
            // Do not report a session that began long before this server could see it.
            if !is_same && session.plus(MAX_INTERRUPTION) >= visible_since {
                report(time, PresenceChangeKind::Connected(host.to_owned()));
            }
            if self.host() != Some(host) {
                if let Some(from) = self.host().filter(|_| is_same) {
                    let (from, to) = (from.to_owned(), host.to_owned());
                    report(time, PresenceChangeKind::Moved(from, to));
                }
                self.hosts.retain(|former| former != host);
                self.hosts.truncate(MAX_HOSTS - 1);
                self.hosts.insert(0, host.to_owned());
            }
            self.counted_hosts.clear();
            self.identified = now;
        }
        let since = self.since.filter(|_| is_same);
        let since = since.map_or(session, |since| since.min(session));
        (self.since, self.lost, self.seen) = (Some(since), None, now);
        self.announced = Announced::Connected;
        self.connection = Connection::Connected { since };
    }

    fn disconnect(
        &mut self,
        now: Timestamp,
        ended: Timestamp,
        visible_since: Timestamp,
        report: &mut impl FnMut(Timestamp, PresenceChangeKind),
    ) {
        let lost = *self.lost.get_or_insert(ended);
        let may_return = now < lost.max(visible_since).plus(MAX_INTERRUPTION);
        if !self.is_reported() && may_return && self.connection == Connection::Unknown {
            // After startup, zones need a moment to reconnect.
            return;
        }
        if !may_return
            && std::mem::replace(&mut self.announced, Announced::Gone) == Announced::Connected
        {
            report(lost, PresenceChangeKind::Disconnected);
        }
        self.connection = Connection::Gone { since: lost };
    }
}

/// The persisted state of a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RememberedZone {
    pub name: String,
    /// The host of its `ovn-ic`. Empty if none is known.
    pub host: String,
    /// The hosts that its `ovn-ic` has run on before, the latest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_hosts: Vec<String>,
    /// The hosts of the unidentified sessions that it was last counted with.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub counted_hosts: Vec<String>,
    /// The last change of its rows.
    pub last_write: Timestamp,
    /// When its present or last connection began.
    pub connected_since: Option<Timestamp>,
    /// Since when it has not been connected. `None` if it is.
    pub gone_since: Option<Timestamp>,
}
