//! Tracks the interconnection over time: which zones are connected, what is wrong since when, and what has happened.
//!
//! An [`Observer`] receives commits, sessions and member reports, each with its time. [`Observer::tick`], called about
//! once a second, evaluates them; views and lists are as of the last tick.
//!
//! These times come from a monotonic clock. Views, events, stored values and the reports that members exchange use
//! wall-clock times ([`ClockStep`]).

mod acceptances;
mod announcements;
mod backups;
mod client_changes;
mod client_issues;
mod connections;
mod guard;
mod held_zones;
mod restart;
mod trace_notes;
mod tunnel_memory;
mod tunnels;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use ic_paths::analysis::Analysis;
use ic_rows::row::{Row, RowChange, RowId};
use ic_view::finding::Issue;
use ic_view::view::{Connection, Event, Role, Timestamp, Verdict, View, is_starting};

use crate::clock_step::ClockStep;
use crate::events::finding_events::FindingEvents;
use crate::events::log::EventLog;
use crate::events::member_events::MemberEvents;
use crate::events::zone_changes::ZoneChanges;
use crate::findings::rejections::Rejections;
use crate::findings::{
    counters, deleted_switches, duplicate_zones, elections, failures, former_subnets,
    registrations, visits, withdrawals, write_loops, zone_certificates,
};
use crate::guard::GuardObserver;
use crate::hold;
use crate::load::LoadHistory;
use crate::members::{self, Members};
use crate::peers::{self, Peers};
use crate::reports::clients::{ClientChange, HostFailure, Session};
use crate::reports::member::{Commit, FindingStart, MemberReport, Sighting};
use crate::sessions::contests::Contests;
use crate::sessions::presence::Presence;
use crate::sessions::writers::Writers;
use crate::sessions::zone_list::{self, ZoneList};
use crate::sessions::{shortages, written};
use crate::time::Time;
use crate::verdict::acceptances::Acceptances;
use crate::verdict::tracker::Tracker;
use crate::verdict::{causes, protection, reservations, sentence};

pub use tunnel_memory::TunnelMemory;

/// How long after startup a finding still counts as a continuation of the same finding from the previous run.
const START_TIME: Duration = Duration::from_secs(60);

/// Tracks the interconnection over time.
#[derive(Debug, Default)]
pub struct Observer {
    host: String,
    contents: Analysis,
    writers: Writers,
    peers: Peers,
    members: Members,
    presence: Presence,
    shortages: Vec<shortages::Shortage>,
    visits: visits::Visits,
    hold: hold::HoldWatch,
    /// The failures at this server's ports, and the recent changes by its clients other than `ovn-ic`.
    own_failures: Vec<HostFailure>,
    own_changes: Vec<ClientChange>,
    deleted_switches: deleted_switches::DeletedSwitches,
    backups: backups::Backups,
    withdrawals: withdrawals::Withdrawals,
    former_subnets: former_subnets::FormerSubnets,
    registrations: registrations::Registrations,
    counters: counters::CounterWatch,
    write_loops: write_loops::WriteLoops,
    contests: Contests,
    rejections: Rejections,
    changes: ZoneChanges,
    /// The last change of each zone's rows, as far as known.
    last_changes: HashMap<String, Timestamp>,
    /// Former names of the zones that have changed since the last tick. They are forgotten unless a zone still has them.
    former_names: BTreeSet<String>,
    zones: ZoneList,
    guard: GuardObserver,
    tunnels: tunnels::TunnelResults,
    tracker: Tracker,
    acceptances: Acceptances,
    finding_events: FindingEvents,
    /// Findings from the previous run.
    former_findings: Vec<FindingStart>,
    events: EventLog,
    member_events: MemberEvents,
    elections: elections::Elections,
    load: LoadHistory,
    step: ClockStep,
    /// The time of the first tick. Rows that existed before it raise no events.
    started: Option<Timestamp>,
    /// The sightings of all members, from [`Observer::tick_hold`] until the detectors take them.
    all_sightings: Vec<Sighting>,
    /// Whether the detectors have run.
    has_diagnosed: bool,
}

impl Observer {
    /// Creates an observer for the server with this address or host name.
    pub fn new(host: String) -> Observer {
        Observer {
            members: Members::new(host.clone()),
            host,
            ..Observer::default()
        }
    }

    /// Sets the offset between wall-clock time and the times that the observer receives.
    pub fn set_clock_step(&mut self, step: ClockStep) {
        self.step = step;
        self.members.step = step;
        self.acceptances.step = step;
        self.events.set_clock_step(step);
    }

    /// See [`Analysis::set_northbound_unknown`].
    pub fn set_northbound_unknown(&mut self) {
        self.contents.set_northbound_unknown();
    }

    /// Applies a transaction's changes. If a database is replaced, the commit has both its old and its new rows, and
    /// only the differences become events.
    pub fn commit(&mut self, commit: Commit) {
        let Commit { time, origin, rows } = commit;
        self.acceptances.apply(&rows);
        self.guard.commit(&self.contents, &rows);
        self.tunnels.commit(&self.contents, &rows);
        self.hold.commit(&self.contents, &rows);
        if self.started.is_none() && origin.is_none() {
            self.contents.apply(rows);
            return;
        }
        self.deleted_switches.commit(time, &self.contents, &rows);
        self.registrations.commit(time, &self.contents, &rows);
        self.former_subnets.commit(&self.contents, &rows);
        let added = self.withdrawals.before(time, &self.contents, &rows);
        let zones = self.changed_zones(&rows);
        for &zone in &zones {
            self.changes.begin(&self.contents, time, zone);
        }
        let names = zones.iter().filter_map(|id| self.contents.zone_of(*id));
        self.former_names
            .extend(names.map(|(_, name)| name.to_owned()));
        let has_contest = zones
            .iter()
            .filter_map(|id| self.contents.zone_of(*id))
            .any(|(_, name)| self.contests.contains(name));
        let written = has_contest.then(|| written::written_rows(&rows));
        let repeatable = write_loops::written_row(&rows);
        self.contents.apply(rows);
        self.withdrawals.after(time, &self.contents, &added);

        let names = zones.iter().filter_map(|id| self.contents.zone_of(*id));
        let names: Vec<&str> = names.map(|(_, name)| name).collect();
        for &name in &names {
            match self.last_changes.get_mut(name) {
                Some(last) => *last = time.max(*last),
                None => {
                    self.last_changes.insert(name.to_owned(), time);
                }
            }
        }
        // An ovn-ic writes only its own zone's rows. A commit that touches several zones comes from a person or a tool.
        if let Some(row) = repeatable.filter(|_| names.len() <= 1) {
            self.write_loops.add(time, names.first().copied(), row);
        }
        if let [name] = names.as_slice() {
            if let Some(origin) = &origin {
                self.writers.record(time, origin, name);
            }
            if let Some(rows) = written {
                self.contests
                    .add(&self.contents, time, name, origin.as_ref(), rows);
            }
        }
    }

    /// Returns the zones that rows belong to, before or after their change.
    fn changed_zones(&self, rows: &[RowChange]) -> BTreeSet<RowId> {
        let mut zones = BTreeSet::new();
        for (id, row) in rows {
            zones.extend(self.contents.zone_of(*id).map(|(zone, _)| zone));
            zones.extend(match row {
                Some(Row::Zone { .. }) => Some(*id),
                Some(row) => row.zone(),
                None => None,
            });
        }
        zones
    }

    /// Sets this server's open `ovn-ic` sessions.
    pub fn sessions(&mut self, now: Timestamp, sessions: Vec<Session>) {
        let is_registered = |zone: &str| self.contents.zone_id(zone).is_some();
        self.writers.set_sessions(now, sessions, is_registered);
    }

    /// Records a report. Another member's report has wall-clock times; this server's own has the observer's times.
    pub fn report(&mut self, now: Timestamp, mut report: MemberReport) {
        // A stray standalone server's zones, events and findings belong to different databases.
        if self.members.is_stray(&report) {
            self.peers.set_lost(now, &report.host);
            return self.members.set_standalone(now, &report.host);
        }
        if self.members.is_of_other_cluster(&report) {
            self.peers.set_lost(now, &report.host);
            return self.members.set_other_cluster(now, &report.host);
        }
        if report.host != self.host {
            report = self.step.reversed().applied(report);
        }
        self.elections.report(now, &mut report);
        self.guard.report(now, &mut report);
        if report.host == self.host {
            self.load.add(now, &report);
        } else {
            self.take_restore(now, &mut report);
            let withdrawals = report.clients.as_mut().and_then(|it| it.withdrawals.take());
            if let Some(all) =
                withdrawals.filter(|_| peers::southbound_role(&report) == Some(Role::Leader))
            {
                self.withdrawals.replace(all);
            }
            for change in self.peers.report(now, &mut report) {
                // Skip earlier changes, which the events from the previous run may already include.
                if self.started.is_some_and(|started| change.time >= started) {
                    self.add_change_event(now, &change);
                }
            }
        }
        self.rejections.report(now, &report);
        self.members.report(now, report);
    }

    /// Records that a member did not answer.
    pub fn member_lost(&mut self, now: Timestamp, host: &str, why: &str) {
        self.peers.set_lost(now, host);
        self.members.set_failure(host, why);
    }

    /// Returns what this server has seen of the zones, for its report.
    pub fn sightings(&self) -> Vec<Sighting> {
        let mut sightings = self.writers.sightings();
        let known = sightings.iter().chain(self.peers.sightings());
        let known: HashSet<&str> = known.map(|sighting| &*sighting.zone).collect();
        let others = self
            .presence
            .iter()
            .filter(|(zone, presence)| !known.contains(zone.as_str()) && presence.host().is_some());
        // Add the zones that only this server knows about, from its previous run or from a member that is gone.
        let others: Vec<Sighting> = others
            .map(|(zone, presence)| Sighting {
                zone: zone.clone(),
                host: presence.host().unwrap_or_default().to_owned(),
                disconnected: presence.lost,
                last_write: self.last_changes.get(zone).copied().unwrap_or(0),
                ..Sighting::default()
            })
            .collect();
        sightings.extend(others);
        for sighting in &mut sightings {
            let contest = self.contests.get(&sighting.zone);
            if let Some(contest) = contest
                && let Some(session) = self.writers.session_of(sighting)
            {
                sighting.written = Some(Box::new(contest.written(session)));
            }
            let presence = self.presence.get(&sighting.zone);
            if let Some(Connection::Connected { since }) = presence.map(|p| p.connection) {
                sighting.zone_since = Some(since);
            }
        }
        sightings
    }

    /// Returns the report of this server for the other members, with what the observer knows.
    pub fn complete_report(&self, now: Timestamp, own: MemberReport) -> MemberReport {
        self.step.applied(MemberReport {
            time: now,
            sightings: self.sightings(),
            clients: Some(self.client_report()),
            findings: self.tracker.starts(),
            elections: self.elections.recent(now).collect(),
            backup_to_restore: self.backup_to_restore().map(str::to_owned),
            restore: self.restore_to_report(now),
            ..own
        })
    }

    /// Evaluates what has happened since the last call, and returns the new events.
    pub fn tick(&mut self, now: Timestamp) -> Vec<Event> {
        self.tick_hold(now);
        self.diagnose(now)
    }

    /// Does the first half of a tick, which is all that the hold needs.
    pub fn tick_hold(&mut self, now: Timestamp) {
        self.started.get_or_insert(now);
        let sightings = self.update_zones(now);
        let (databases, members) = (self.members.databases(now), self.members.members(now));
        self.visits.tick(now, &self.host, &databases, &members);
        self.update_hold(now, &databases, &sightings);
        self.all_sightings = sightings;
    }

    /// Does the second half, in which the detectors run. Returns the new events.
    pub fn diagnose(&mut self, now: Timestamp) -> Vec<Event> {
        let started = *self.started.get_or_insert(now);
        let sightings = std::mem::take(&mut self.all_sightings);
        self.add_member_events(now);

        let is_start = now.since(started) < START_TIME;
        if !is_start {
            self.former_findings.clear();
        }
        let starts = self.peers.finding_starts().chain(&self.former_findings);
        self.tracker.set_known_starts(starts);
        self.guard
            .tick(now, &self.contents, &sightings, || self.zones.to_vec());
        let mut issues = self.issues(now, &sightings);
        self.add_tunnel_issues(now, &mut issues);
        self.tracker.update(now, issues, &self.acceptances);
        self.has_diagnosed = true;
        self.update_acceptances(now);
        self.add_finding_events(now, is_start);
        self.events.tick(now);
        self.events.take_new()
    }

    /// Brings the members and the zones' connections up to date. Returns the sightings of all members.
    fn update_zones(&mut self, now: Timestamp) -> Vec<Sighting> {
        self.members.tick(now);
        self.peers.expire(now);
        let zones = self.contents.zones();
        for name in std::mem::take(&mut self.former_names) {
            if self.contents.zone_id(&name).is_none() {
                self.writers.forget(&name);
                self.presence.forget(&name);
                self.last_changes.remove(&name);
            }
        }

        let mut sightings = self.sightings();
        sightings.extend(self.peers.sightings().cloned());
        let changes = self.update_connections(now, &zones, &sightings);
        self.add_presence_events(now, changes);
        for sighting in &sightings {
            if let Some(last) = self.last_changes.get_mut(&sighting.zone) {
                *last = sighting.last_write.max(*last);
            } else if sighting.last_write > 0 && self.contents.zone_id(&sighting.zone).is_some() {
                self.last_changes
                    .insert(sighting.zone.clone(), sighting.last_write);
            }
        }
        for (zone, what) in self.contests.update(now, &sightings, &self.writers) {
            self.events.add(now, now, &zone, what);
        }
        self.add_zone_events(now);
        self.zones
            .update(&zones, &self.presence, &self.contests, &self.last_changes);
        sightings
    }

    /// Returns whether the rows are loaded, and each database has a quorum.
    fn is_served(&self, now: Timestamp) -> bool {
        let databases = self.members.databases(now);
        !is_starting(&databases) && databases.iter().all(|database| database.served)
    }

    /// Returns all current issues.
    fn issues(&mut self, now: Timestamp, sightings: &[Sighting]) -> Vec<Issue> {
        let mut issues = members::issues::issues(&self.members, now);
        issues.extend(self.elections.issue(now));
        issues.extend(zone_certificates::issues(&self.members, now, &self.zones));
        issues.extend(members::tls::issues(&self.members, now));
        for zone in self.zones.iter() {
            if let Some(contest) = self.contests.get(&zone.name) {
                issues.push(duplicate_zones::twins(zone, contest));
            }
        }
        issues.extend(self.contents.issues().iter().cloned());
        self.former_subnets.fill_in(&self.contents, &mut issues);
        self.contents.forget_deleted_routes();
        issues.extend(self.client_issues(now, sightings));
        issues.extend(self.guard.issues(now, sightings));
        let failures: failures::Failures = self.all_failures(now);
        issues.extend(failures.issues(now, &self.zones, &self.members.members(now), sightings));
        let mut issues = causes::without_symptoms(issues);
        members::shut_out::explain(&self.members, now, &self.zones, &failures, &mut issues);
        failures.add_to(now, &self.zones, &mut issues);
        self.name_backup(now, &mut issues);
        // An issue that clears by itself needs a write or an election, and both wait for the disks.
        let delay = self.members.longest_disk_delay(now);
        for issue in issues.iter_mut().filter(|it| !it.grace.is_zero()) {
            issue.grace = issue.grace.saturating_add(delay);
        }
        issues
    }

    /// Returns the events after `number`, in order.
    pub fn events_after(&self, number: u64) -> Vec<Event> {
        self.events.after(number)
    }

    /// Returns the view of the whole interconnection. Each zone lists only its first subnets.
    pub fn view(&self, now: Timestamp) -> View {
        let mut view = self.step.applied(View {
            selection: None,
            excerpt: None,
            server: self.host.clone(),
            server_addresses: None,
            time: now,
            verdict: Verdict::default(),
            notes: self.count_note().into_iter().collect(),
            checks: members::checks::checks(&self.members, now),
            accepted: self.acceptances.list(self.tracker.accepted()),
            databases: self.members.databases(now),
            members: self.members.members(now),
            not_joined: self.members.not_joined(),
            switches: self.contents.switches(),
            missing_switches: self.awaited_switches(),
            lost_switches: self.hold.lost_switches(&self.contents),
            opaque_hosts: self.hold.opaque_hosts(),
            awaits_zones: self.awaits_zones(),
            zones: self.zones.to_vec(),
            zone_certificates: zone_certificates::ends(&self.members, now),
            tunnels: self.tunnels.view.clone(),
            findings: self.tracker.findings().to_vec(),
            pending: self.tracker.pending().to_vec(),
            events: self.events.by_time(),
            load: self.load.series(),
            guard: self.guard.view(),
        });
        view.notes.extend(view.not_joined_note());
        if let Some(tunnels) = &view.tunnels {
            let list = if tunnels.is_sound() {
                &mut view.checks
            } else {
                &mut view.notes
            };
            list.push(tunnels.text.clone());
        }
        protection::add_to(&mut view, self.members.fresh_reports(now));
        view.verdict = sentence::verdict(
            view.time,
            &self.host,
            &view.databases,
            &view.members,
            self.zones.iter(),
            self.contents.reach(),
            &self.tracker,
        );
        if view.databases.iter().any(|database| !database.served)
            && let Some(text) = self.members.waiting_verdict()
        {
            view.verdict.text = text;
        }
        reservations::qualify_verdict(view)
    }

    /// Returns the view of one transit switch.
    pub fn switch(&mut self, now: Timestamp, name: &str) -> View {
        let (view, survey) = (self.view(now), self.tunnels.survey(now));
        let tunnels = |switch: &str| Some(self.step.applied(survey?.view_of_switch(switch)));
        crate::selection::select(view, &mut self.contents, name, tunnels)
    }

    /// Returns the view with all subnets of one zone, and only its paths. `None` if it is not registered.
    pub fn zone(&self, now: Timestamp, name: &str) -> Option<View> {
        let whole = self.contents.zone(name)?;
        let mut view = self.view(now);
        let zone = view.zones.iter_mut().find(|zone| zone.name == name)?;
        *zone = zone_list::with_subnets(zone, whole).into();
        let tunnels = self.tunnels.survey(now).map(|it| it.view(Some(name)));
        view.tunnels = tunnels.map(|it| self.step.applied(it).into());
        Some(view)
    }
}
