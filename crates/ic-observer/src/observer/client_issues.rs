//! Gathers the findings that are derived from sessions and writes.

use std::collections::{BTreeSet, HashSet};

use ic_view::finding::Issue;
use ic_view::view::{Database, Subject, Timestamp};

use super::Observer;
use crate::findings::failures::Failures;
use crate::findings::{disconnected_zones, lock_owner, rejected_zones, visits};
use crate::reports::clients::{Counters, HostFailure, RejectedSession, Side, Visit};
use crate::reports::member::Sighting;

/// Maximum number of sessions whose rejections are explained.
const MAX_REJECTED_SESSIONS: usize = 100;

impl Observer {
    /// Records the sessions that have ended since the last call.
    pub fn visits(&mut self, visits: Vec<Visit>) {
        self.visits.add(visits);
    }

    /// Sets the last failure of each host at this server's ports.
    pub fn failures(&mut self, failures: Vec<HostFailure>) {
        self.own_failures = failures;
    }

    /// Returns the last failure of each host at any member.
    pub(super) fn all_failures(&self, now: Timestamp) -> Failures<'_> {
        let others = self.peers.clients().flat_map(|report| &report.failures);
        Failures::new(now, self.own_failures.iter().chain(others))
    }

    /// Records the current `--wait=sb` counters.
    pub fn counters(&mut self, now: Timestamp, counters: Counters) {
        self.counters.update(now, counters);
    }

    /// Returns the issues about clients.
    pub(super) fn client_issues(&mut self, now: Timestamp, sightings: &[Sighting]) -> Vec<Issue> {
        let databases = self.members.databases(now);
        self.write_loops.tick(now);
        let mut issues = self.rejection_issues(now);
        issues.extend(self.hold_issue());

        let mut departures = self.departure_issues(now, databases);
        self.warn_against_restart(&mut departures);
        // Clients that leave a member have reached its port.
        let subjects = departures.iter().flat_map(|issue| &issue.subjects);
        let departing: HashSet<&str> = subjects.filter_map(Subject::zone).collect();
        let northbound_only = self.northbound_only(sightings);
        let failures: Failures = self.all_failures(now);
        for zone in self.zones.iter() {
            if let Some(presence) = self.presence.get(&zone.name) {
                let is_northbound_only = !departing.contains(zone.name.as_str())
                    && presence
                        .host()
                        .is_some_and(|it| northbound_only.contains(it));
                let failure: Option<&HostFailure> =
                    presence.host().and_then(|it| failures.current(now, it));
                let issue = disconnected_zones::not_connected(
                    now,
                    zone,
                    presence,
                    is_northbound_only,
                    failure,
                );
                issues.extend(issue);
            }
            issues.extend(self.write_loops.issue(zone));
        }
        issues.extend(self.write_loops.datapath_issue());
        issues.extend(self.write_loops.health_check_issue(&self.zones));
        issues.extend(departures);
        let shortages = self.shortages.iter();
        issues
            .extend(shortages.map(|shortage| disconnected_zones::shortage(shortage, &self.zones)));
        issues.extend(self.counters.issue(&self.zones, sightings));
        let mut others = self.peers.clients();
        let owner = self.writers.lock_owner();
        if let Some(host) = owner.or_else(|| others.find_map(|it| it.lock_owner.as_deref())) {
            let switches = self.contents.switches_without_datapath();
            issues.extend(lock_owner::issue(host, &switches, &self.zones));
        }
        let others = self.peers.clients().flat_map(|report| &report.changes);
        let changes = self.own_changes.iter().chain(others);
        issues.extend(self.deleted_switches.issues(
            now,
            &self.contents,
            (&self.zones, &self.presence),
            changes,
        ));
        // Clusters under one name delete each other's routes.
        self.withdrawals
            .all
            .retain(|it| !self.contests.contains(&it.zone));
        issues.extend(self.withdrawals.issues(&self.contents, &self.zones));
        issues.extend(self.registrations.issues(now, &self.zones));
        issues
    }

    /// Returns the hosts that have a northbound `ovn-ic` session but no southbound one.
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

    pub(super) fn rejected_sessions(&self) -> Vec<RejectedSession> {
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

    fn rejection_issues(&mut self, now: Timestamp) -> Vec<Issue> {
        let mut sessions = self.rejected_sessions();
        sessions.retain(|session| rejected_zones::is_current(now, &session.rejection));
        // The lock owner has the most to write, so its issue represents both of its zone's sessions.
        sessions.sort_by_key(|session| !session.owns_lock);
        sessions.truncate(MAX_REJECTED_SESSIONS);
        // The lock owner's transactions do not name its zone.
        for session in sessions.iter_mut().filter(|it| it.owns_lock) {
            let zone = self.zones.only_one_at(&session.host);
            session.zone = zone.map(|zone| zone.name.clone()).unwrap_or_default();
        }
        // Clusters under one name insert the same rows at the same time, which violates constraints too.
        let has_twins = self.zones.iter().any(|it| self.contests.contains(&it.name));
        if sessions.is_empty() && !has_twins {
            return Vec::from_iter(self.rejections.issue(now, &self.zones));
        }
        self.rejections.forget_series();
        let mut keys = BTreeSet::new();
        let issue = |session| rejected_zones::issue(session, &self.zones, &self.contents);
        let issues = sessions.iter().filter_map(issue);
        issues.filter(|it| keys.insert(it.key.clone())).collect()
    }
}
