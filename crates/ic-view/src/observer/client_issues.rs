//! Gathers the findings that sessions and writes show.

use std::collections::{BTreeSet, HashSet};

use super::{Observer, rejected_zones, visits, zone_issues};
use crate::clients::{Counters, RejectedSession, Side, Visit};
use crate::finding::Issue;
use crate::input::Sighting;
use crate::view::{Database, FindingKind, Subject, Timestamp};

/// Maximum number of sessions whose rejections are explained.
const MAX_REJECTED_SESSIONS: usize = 100;

impl Observer {
    /// Takes the sessions that have ended since the last call.
    pub fn visits(&mut self, visits: Vec<Visit>) {
        self.visits.add(visits);
    }

    /// Takes the present counters of `--wait=sb`.
    pub fn counters(&mut self, now: Timestamp, counters: Counters) {
        self.counters.update(now, counters);
    }

    /// Adds the findings about clients to those of the rows, and removes those that only follow from them.
    pub(super) fn add_client_issues(
        &mut self,
        now: Timestamp,
        sightings: &[Sighting],
        issues: &mut Vec<Issue>,
    ) {
        let databases = self.members.databases(now);
        self.visits.tick(now, &self.host, &databases);
        self.write_loops.tick(now);
        self.add_rejection_issues(now, issues);

        let departures = self.departure_issues(now, databases);
        // Clients that reach a member and leave it have a finding with the true cause.
        let subjects = departures.iter().flat_map(|issue| &issue.subjects);
        let departing: HashSet<&str> = subjects.filter_map(Subject::zone).collect();
        let northbound_only = self.northbound_only(sightings);
        for zone in self.zones.iter() {
            let is_departing = departing.contains(zone.name.as_str());
            if let Some(presence) = self.presence.get(&zone.name)
                && !(is_departing && presence.northbound_lost.is_some())
            {
                let is_northbound_only = !is_departing
                    && presence
                        .host()
                        .is_some_and(|it| northbound_only.contains(it));
                let issue = zone_issues::not_connected(now, zone, presence, is_northbound_only);
                issues.extend(issue);
            }
            if !self.contests.contains(&zone.name) {
                issues.extend(self.write_loops.issue(zone));
            }
        }
        issues.extend(self.write_loops.datapath_issue());
        issues.extend(departures);
        let shortages = self.shortages.iter();
        issues.extend(shortages.map(|shortage| zone_issues::shortage(shortage, &self.zones)));
        issues.extend(self.counters.issue(&self.zones));
    }

    /// Returns the hosts with a session of an `ovn-ic` at the northbound database, and none at the southbound one.
    fn northbound_only(&self, sightings: &[Sighting]) -> HashSet<&str> {
        let mut hosts: HashSet<&str> = self.northbound_sessions().into_keys().collect();
        for sighting in sightings.iter().filter(|it| it.connected_since.is_some()) {
            hosts.remove(sighting.host.as_str());
        }
        // A session that cannot register its zone has no sighting.
        for session in self.rejected_sessions() {
            hosts.remove(session.host.as_str());
        }
        hosts
    }

    fn rejected_sessions(&self) -> Vec<RejectedSession> {
        let others = self.peers.clients().flat_map(|report| &report.rejections);
        let own = self.writers.rejections().into_iter();
        own.chain(others.cloned()).collect()
    }

    fn departure_issues(&self, now: Timestamp, databases: Vec<Database>) -> Vec<Issue> {
        let own = self.visits.report();
        let others = self.peers.clients().flat_map(|report| &report.visits);
        let mut all = own.iter().chain(others).peekable();
        if all.peek().is_none() {
            return Vec::new();
        }
        let visible = databases.into_iter().filter_map(|database| {
            let side = Side::BOTH
                .into_iter()
                .find(|it| it.is_named(&database.name));
            Some((side.filter(|side| self.sees_clients(now, *side))?, database))
        });
        let visible: Vec<_> = visible.collect();
        let members = self.members.members(now).into_iter();
        let members: Vec<String> = members.map(|member| member.host).collect();
        visits::issues(now, all, &visible, &members, &self.zones)
    }

    fn add_rejection_issues(&mut self, now: Timestamp, issues: &mut Vec<Issue>) {
        let mut sessions = self.rejected_sessions();
        sessions.retain(|session| rejected_zones::is_current(now, &session.rejection));
        sessions.truncate(MAX_REJECTED_SESSIONS);
        // Clusters under one name insert the same rows at the same time, which violates constraints too.
        let has_twins = issues.iter().any(|it| it.kind == FindingKind::ZoneTwice);
        if sessions.is_empty() && !has_twins {
            return self.rejections.explain(now, &self.zones, issues);
        }
        self.rejections.forget_series();
        sessions.retain(|session| !self.contests.contains(&session.zone));
        let mut keys = BTreeSet::new();
        for session in &sessions {
            let Some(issue) = rejected_zones::issue(session, &self.zones, &self.contents) else {
                continue;
            };
            // The rows that the zone lacks are in the rejected transaction.
            issues.retain(|other| {
                use FindingKind::{NoGateway, NoPort, NoSubnet};
                let zone = other.subjects.first().and_then(Subject::zone);
                !(matches!(other.kind, NoGateway | NoPort | NoSubnet)
                    && zone == Some(&session.zone))
            });
            if keys.insert(issue.key.clone()) {
                issues.push(issue);
            }
        }
    }
}
