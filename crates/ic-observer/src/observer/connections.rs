//! Determines from all members' sessions which zones are connected, and how many are missing.

use std::collections::HashMap;
use std::sync::Arc;

use ic_view::text::{Text, text};
use ic_view::view::{Evidence, Timestamp, Zone};

use super::Observer;
use crate::findings::disconnected_zones::{GONE, listed, zone_key};
use crate::reports::clients::{ClientReport, Side};
use crate::reports::member::Sighting;
use crate::sessions::counting::{KnownZone, Location};
use crate::sessions::location::locate;
use crate::sessions::northbound::{Unreached, unreached};
use crate::sessions::presence::{Observation, Presence, PresenceChange, ZonePresence};
use crate::sessions::shortages::{identified_as_missing, shortages, worsened};

/// A zone's history, according to its sightings.
#[derive(Default)]
struct Past<'a> {
    last_writer: Option<&'a Sighting>,
    /// Since when a member knows it to be connected.
    since: Option<Timestamp>,
}

impl Observer {
    /// Returns this server's report about its clients, apart from the sightings.
    pub fn client_report(&self) -> ClientReport {
        ClientReport {
            northbound: self.writers.northbound_hosts().map(str::to_owned).collect(),
            rejections: self.writers.rejections(),
            visits: self.visits.report(),
            failures: self.own_failures.clone(),
            changes: self.own_changes.clone(),
            withdrawals: Some(self.withdrawals.all.clone()),
            held: self
                .hold
                .own
                .iter()
                .flat_map(|it| it.held.clone())
                .collect(),
            waiting: self
                .hold
                .own
                .iter()
                .flat_map(|it| it.waiting.clone())
                .collect(),
            controllers: Vec::from_iter(self.hold.own.iter().flat_map(|it| it.controllers.clone())),
            missing_switches: self.hold.missing.iter().cloned().collect(),
            missing_datapaths: self.hold.losses.datapaths.iter().cloned().collect(),
            lock_owner: self.writers.lock_owner().map(str::to_owned),
        }
    }

    /// Returns the number of sessions that each host has at the northbound database of any member.
    pub(super) fn northbound_sessions(&self) -> HashMap<&str, usize> {
        let others = self.peers.clients().flat_map(|report| &report.northbound);
        let own = self.writers.northbound_hosts();
        let mut sessions = HashMap::new();
        for host in own.chain(others.map(String::as_str)) {
            *sessions.entry(host).or_default() += 1;
        }
        sessions
    }

    /// Returns the `doctor` note about zones that are only presumed connected from the session count, if there are any.
    pub(super) fn count_note(&self) -> Option<Text> {
        let zones = self.zones.iter();
        let counted = zones.filter(|zone| zone.evidence == Some(Evidence::Count));
        let names: Vec<String> = counted.map(|zone| zone.name.clone()).collect();
        let verb = match names.len() {
            0 => return None,
            1 => " is",
            _ => " are",
        };
        let text = text!(
            "{}{} assumed to be connected based on the session count. The count includes standby \
             instances, so a stopped ovn-ic can go unnoticed. To identify the sessions, run ",
            listed(&names, |name| text!("{:name}", name), "and"),
            verb
        );
        Some(text!("{}`ovn-ic-db doctor --roll-call`", text))
    }

    /// Returns whether a database is served, by a server that reports all of its clients.
    pub(super) fn sees_clients(&self, now: Timestamp, side: Side) -> bool {
        let databases = self.members.databases(now);
        let database = databases.iter().find(|it| side.is_named(&it.name));
        database.is_some_and(|database| {
            let leader = database.leader.as_deref();
            let reports = |leader| leader == self.host || self.peers.reports_clients(leader);
            database.served && leader.is_none_or(reports)
        })
    }

    /// Adopts the other members' findings about disconnected zones. This server has not seen those zones leave, and
    /// would count a standby's session for them. After catching up it uses only the sessions, so that no finding
    /// outlives its cause.
    fn adopt_reported_zones(&mut self, zones: &[Arc<Zone>]) {
        let starts = self.peers.finding_starts();
        let starts: HashMap<&str, Timestamp> = starts.map(|it| (&*it.key, it.since)).collect();
        for zone in zones {
            if let Some(&since) = starts.get(zone_key(GONE, zone).as_str()) {
                self.presence.set_reported(&zone.name, since);
            }
        }
    }

    /// Brings the connections of the zones up to date, and returns what has changed.
    pub(super) fn update_connections(
        &mut self,
        now: Timestamp,
        zones: &[Arc<Zone>],
        sightings: &[Sighting],
    ) -> Vec<PresenceChange> {
        let former = std::mem::take(&mut self.shortages);
        if !self.writers.knows_sessions || !self.members.sees_sessions(now) {
            self.presence.set_invisible();
            return Vec::new();
        }
        if self.presence.is_catching_up(now) {
            self.adopt_reported_zones(zones);
        }
        let known = known_zones(zones, &self.presence);
        let census = locate(now, &known, sightings);
        let unreached = if self.sees_clients(now, Side::Northbound) {
            unreached(&known, &census, sightings, &self.northbound_sessions())
        } else {
            Unreached::default()
        };
        self.shortages = shortages(now, &known, &census, &unreached, &former);
        let worsened = worsened(&known, &census, &former, &self.shortages);
        self.shortages.extend(worsened);
        let missed = identified_as_missing(zones, &census, &former);
        let pasts = pasts(sightings);
        let mut databases = self.members.databases(now).into_iter();
        let southbound = databases.find(|it| Side::Southbound.is_named(&it.name));
        let leader = southbound.and_then(|database| database.leader);
        let counted = census.counted.iter();
        let counted: Vec<_> = counted.map(|it| (it.hosts(), it.since())).collect();
        let observations = zones.iter().zip(census.locations).enumerate();
        let observations = observations.map(|(index, (zone, location))| {
            let name = zone.name.as_str();
            let past = pasts.get(name);
            let first = past.and_then(|past| past.since).unwrap_or(Timestamp::MAX);
            let connected =
                |evidence, hosts, via: Option<_>, since: Timestamp| Observation::Connected {
                    evidence,
                    hosts,
                    via,
                    member: via.or(leader.as_deref()),
                    since: since.min(first),
                    lacks_northbound: unreached.zones.contains(&index),
                };
            let observation = match location {
                Location::Open {
                    host,
                    via,
                    since,
                    evidence,
                } => connected(evidence, vec![host], via, since),
                Location::Counted(group) => {
                    let (hosts, since) = counted[group].clone();
                    connected(Evidence::Count, hosts, None, since)
                }
                Location::Ambiguous => Observation::Ambiguous,
                Location::Ended { possible_hosts } => {
                    let writer = past.and_then(|past| past.last_writer);
                    Observation::Ended {
                        host: writer.map(|writer| writer.host.as_str()),
                        at: writer.and_then(|writer| writer.disconnected),
                        missed_since: missed.get(name).copied(),
                        possible_hosts,
                    }
                }
            };
            (name, observation)
        });
        self.presence.update(now, observations)
    }
}

fn known_zones<'a>(zones: &'a [Arc<Zone>], presence: &'a Presence) -> Vec<KnownZone<'a>> {
    let known = |rows: &'a Arc<Zone>| {
        let presence = presence.get(&rows.name);
        KnownZone {
            rows,
            hosts: presence.map_or(&[], |it| &it.hosts),
            counted_hosts: presence.map_or(&[], |it| &it.counted_hosts),
            identified: presence.map_or(0, |it| it.identified),
            is_reported: presence.is_some_and(ZonePresence::is_reported),
            gone_since: presence.and_then(ZonePresence::gone_since),
        }
    };
    zones.iter().map(known).collect()
}

fn pasts(sightings: &[Sighting]) -> HashMap<&str, Past<'_>> {
    let mut pasts: HashMap<&str, Past> = HashMap::new();
    for sighting in sightings.iter().filter(|it| !it.zone.is_empty()) {
        let past = pasts.entry(&sighting.zone).or_default();
        past.since = past.since.into_iter().chain(sighting.zone_since).min();
        let writers = past.last_writer.into_iter().chain([sighting]);
        past.last_writer = writers.max_by_key(|it| (it.disconnected, it.last_write));
    }
    pasts
}
