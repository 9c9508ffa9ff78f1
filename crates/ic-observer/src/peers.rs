//! What other members have seen of the zones, and since when they know of findings.

use std::collections::BTreeMap;
use std::time::Duration;

use ic_view::view::{Role, Timestamp};

use crate::clock_step::HasTimes;
use crate::findings::{failures, visits};
use crate::members::MAX_REPORT_AGE;
use crate::reports::clients::{ClientChange, ClientReport, Side};
use crate::reports::member::{FindingStart, MemberReport, Sighting};
use crate::time::Time;

/// Maximum number of members whose reports are kept.
const MAX_PEERS: usize = 100;

/// Maximum number of sightings of a member, and of its other sessions.
const MAX_SIGHTINGS: usize = 20_000;

/// Maximum number of findings of a member.
const MAX_FINDINGS: usize = 1_000;

/// Clocks that differ by less than this are treated as equal, because a report's transit time is unknown.
const MIN_CLOCK_DIFFERENCE: Duration = Duration::from_secs(5);

/// The reports of the other members.
#[derive(Debug, Default)]
pub struct Peers {
    peers: BTreeMap<String, Peer>,
}

#[derive(Debug, Default)]
struct Peer {
    /// The time of its last report. `None` if it is lost.
    reported: Option<Timestamp>,
    sightings: Vec<Sighting>,
    /// `None` if it is lost.
    clients: Option<ClientReport>,
    findings: Vec<FindingStart>,
    /// The number of the last change that it has reported.
    last_change: u64,
}

impl Peers {
    /// Stores another member's report. Returns the changes by its clients that it has not reported before.
    pub fn report(&mut self, now: Timestamp, report: &mut MemberReport) -> Vec<ClientChange> {
        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&report.host) {
            return Vec::new();
        }
        let peer = self.peers.entry(report.host.clone()).or_default();
        peer.reported = Some(now);
        peer.sightings = std::mem::take(&mut report.sightings);
        peer.findings = std::mem::take(&mut report.findings);
        peer.sightings.truncate(MAX_SIGHTINGS);
        peer.findings.truncate(MAX_FINDINGS);
        peer.clients = report.clients.take();
        if let Some(clients) = &mut peer.clients {
            clients.northbound.truncate(MAX_SIGHTINGS);
            clients.rejections.truncate(MAX_SIGHTINGS);
            clients.visits.truncate(visits::MAX_HOSTS);
            clients.failures.truncate(failures::MAX_HOSTS);
            clients.held.truncate(crate::hold::MAX_HELD_HOSTS);
            clients.waiting.truncate(crate::hold::MAX_HELD_HOSTS);
            clients.controllers.truncate(crate::hold::MAX_HELD_HOSTS);
            clients.changes.truncate(MAX_CHANGES);
        }
        let difference = report.time.abs_diff(now);
        let is_ahead = report.time > now;
        if Duration::from_millis(difference) >= MIN_CLOCK_DIFFERENCE {
            // Whole seconds, as each report takes a different time to arrive.
            let difference = difference / 1000 * 1000;
            let convert = |time: &mut Timestamp| {
                *time = if is_ahead {
                    time.saturating_sub(difference)
                } else {
                    time.saturating_add(difference)
                }
            };
            for sighting in &mut peer.sightings {
                convert(&mut sighting.last_write);
                sighting.connected_since.iter_mut().for_each(convert);
                sighting.disconnected.iter_mut().for_each(convert);
                sighting.zone_since.iter_mut().for_each(convert);
            }
            for finding in &mut peer.findings {
                convert(&mut finding.since);
            }
            if let Some(clients) = &mut peer.clients {
                clients.for_each_time(&mut { convert });
            }
        }
        let changes = peer.clients.iter().flat_map(|clients| &clients.changes);
        let new: Vec<_> = changes
            .filter(|it| it.number > peer.last_change)
            .cloned()
            .collect();
        peer.last_change = new.last().map_or(peer.last_change, |it| it.number);
        new
    }

    /// Ends the sessions of members that are no longer polled because they were removed.
    pub fn expire(&mut self, now: Timestamp) {
        let is_old = |time| now.since(time) > MAX_REPORT_AGE;
        let silent = self
            .peers
            .iter()
            .filter(|(_, peer)| peer.reported.is_some_and(is_old));
        let hosts: Vec<String> = silent.map(|(host, _)| host.clone()).collect();
        for host in hosts {
            self.set_lost(now, &host);
        }
    }

    /// Ends the sessions of a member that does not answer any more.
    pub fn set_lost(&mut self, now: Timestamp, host: &str) {
        if let Some(peer) = self.peers.get_mut(host) {
            peer.reported = None;
            peer.findings.clear();
            peer.clients = None;
            peer.sightings.retain_mut(|sighting| {
                if sighting.connected_since.take().is_some() {
                    sighting.disconnected = Some(now);
                }
                sighting.zone_since = None;
                !sighting.zone.is_empty()
            });
        }
    }

    /// Returns the sightings of all other members.
    pub fn sightings(&self) -> impl Iterator<Item = &Sighting> {
        self.peers.values().flat_map(|peer| &peer.sightings)
    }

    /// Returns the other members' client reports.
    pub fn clients(&self) -> impl Iterator<Item = &ClientReport> + Clone {
        self.peers.values().flat_map(|peer| &peer.clients)
    }

    /// Returns whether a member answers, and is of a version that reports all of its clients.
    pub fn reports_clients(&self, host: &str) -> bool {
        let peer = self.peers.get(host);
        peer.is_some_and(|peer| peer.clients.is_some())
    }

    /// Returns the start times of the other members' findings.
    pub fn finding_starts(&self) -> impl Iterator<Item = &FindingStart> {
        self.peers.values().flat_map(|peer| &peer.findings)
    }
}

/// Returns a member's role in the southbound database. `None` if that is not clustered.
pub fn southbound_role(report: &MemberReport) -> Option<Role> {
    let databases = report.databases.iter();
    let southbound = databases.filter(|it| Side::Southbound.is_named(&it.name));
    let mut rafts = southbound.flat_map(|database| &database.raft);
    rafts.next().map(|raft| raft.role)
}

/// Maximum number of changes in a report. The oldest one is dropped.
pub const MAX_CHANGES: usize = 100;
