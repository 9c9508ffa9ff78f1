//! Updates the hold from the sessions of all members, and decides when it ends.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::text::text;
use ic_view::view::{Connection, Database, FindingKind, Platform, Subject, Timestamp};

use super::Observer;
use crate::hold::admission::LossEvidence;
use crate::hold::decision::{HoldEvidence, HostEvidence, RECONNECT_TIME};
use crate::hold::issue::HeldHosts;
use crate::hold::losses::LossInput;
use crate::hold::{FILL_TIME, HoldEnd, HoldReport, MAX_PAUSE, WatchedHost, add_switches, issue};
use crate::reports::clients::{ClientReport, HeldHost, Side};
use crate::reports::member::Sighting;
use crate::sessions::presence::Northbound;
use crate::time::Time;

/// How long nothing must be missing before the hold ends. A zone that has just connected needs this time to write its
/// rows.
const SETTLE_TIME: Duration = Duration::from_secs(3);

impl Observer {
    /// Sets the state of the northbound database: `None` if it is not loaded, or if the hold is turned off.
    pub fn set_hold_report(&mut self, hold_report: Option<HoldReport>) {
        self.hold.set_report(hold_report);
    }

    /// Returns the mark and what is known of a loss under it, as of the last tick. The mark is empty if there is none.
    pub fn loss_evidence(&self) -> Option<(&str, &LossEvidence)> {
        let report = self.hold.own.as_ref()?;
        Some((&report.mark, &self.hold.losses.evidence))
    }

    /// Returns whether a row of either database names a switch or router.
    pub fn has_rows_of(&self, switch: &str) -> bool {
        self.contents.switches.has_rows(switch)
    }

    /// Returns why the hold is to end, as of the last tick. `None` if it continues, or if there is none.
    pub fn hold_end(&self) -> Option<HoldEnd> {
        let has_lasted = |start: Option<Timestamp>, time| {
            start.is_some_and(|start| self.hold.last_tick().since(start) >= time)
        };
        let report = self.hold.marked()?;
        // Another member's held hosts can be known before its unknown IDs are.
        let holds_opaque = self.hold.hosts.values().any(|it| it.held.is_opaque);
        if self.lacks_switch() || holds_opaque || !report.opaque_hosts.is_empty() {
            return None;
        }
        if has_lasted(self.hold.quiet_since, FILL_TIME)
            && has_lasted(report.last_addition, FILL_TIME)
        {
            return Some(HoldEnd::NothingAdded);
        }
        has_lasted(self.hold.complete_since, SETTLE_TIME).then_some(HoldEnd::NothingMissing)
    }

    /// Returns the switches and routers that the zones wait for, as far as their names are known.
    pub(super) fn awaited_switches(&self) -> Vec<String> {
        match self.hold.marked() {
            Some(_) => self.missing_switches(),
            None => self.hold.lost_switches(&self.contents),
        }
    }

    /// Returns those that keep a hold from ending.
    pub(super) fn missing_switches(&self) -> Vec<String> {
        let Some(report) = &self.hold.own else {
            return Vec::new();
        };
        let mut names: BTreeSet<String> = self.hold.missing.clone();
        let present = self.contents.missing_switches().map(|it| it.0);
        names.extend(
            present
                .filter(|it| !report.has_deleted(it))
                .map(str::to_owned),
        );
        Vec::from_iter(names)
    }

    /// Returns whether zones may know data that a new northbound database lacks. The findings about that need time to be
    /// certain, and end while a zone pauses, so this takes any sign.
    pub(super) fn awaits_zones(&self) -> bool {
        self.hold.marked().is_some_and(|hold| {
            let own = self.visits.report();
            let others = self.peers.clients().flat_map(|it| &it.visits);
            let mut visits = own.iter().chain(others);
            // The zones of a lost cluster leave the leader before it can hold them. Any command leaves a follower.
            hold.is_of_backup
                || !self.hold.hosts.is_empty()
                || !self.hold.waiting.is_empty()
                || visits.any(|it| it.is_at_leader && it.departures > 0)
        })
    }

    fn lacks_switch(&self) -> bool {
        !self.missing_switches().is_empty() || self.contents.switches.lacks_router()
    }

    /// Returns the other members' reports about the hold. Without a mark, they can only be outdated.
    fn holds_of_members(&self) -> impl Iterator<Item = &ClientReport> {
        let count = self.hold.marked().map_or(0, |_| usize::MAX);
        self.peers.clients().take(count)
    }

    /// Brings the hold up to date.
    pub(super) fn update_hold(
        &mut self,
        now: Timestamp,
        databases: &[Database],
        sightings: &[Sighting],
    ) {
        let Some(report) = &self.hold.own else {
            return;
        };
        let hosts = self.held_hosts(now, sightings);
        let is_marked = report.is_marked();
        let former = std::mem::replace(&mut self.hold.hosts, hosts);
        self.update_missing(now, databases, is_marked);
        self.update_losses(now, databases, sightings);
        self.update_waiting(now);
        if is_marked {
            self.update_end(now, &former, sightings);
        }
    }

    /// Updates the timers that end the hold. `former` are the held hosts of the last tick.
    fn update_end(
        &mut self,
        now: Timestamp,
        former: &BTreeMap<String, WatchedHost>,
        sightings: &[Sighting],
    ) {
        let Some(report) = &self.hold.own else {
            return;
        };
        let (is_of_backup, is_founding) = (report.is_of_backup, report.phase.is_founding());
        let is_visible = Side::BOTH.iter().all(|it| self.sees_clients(now, *it));
        let is_watched = is_visible && !self.hold.hosts.is_empty();
        keep_start(&mut self.hold.watched_since, now, is_watched);
        let evidence = self.hold_evidence(now, sightings);
        let is_complete = is_watched && !self.lacks_switch() && evidence.is_complete();
        keep_start(&mut self.hold.complete_since, now, is_complete);

        let trying = self.trying_hosts();
        let copies = evidence.shown_transactions();
        let can_show = |host: &String| {
            self.hold.hosts.get(host).is_some_and(|it| {
                it.is_connected || it.held.transaction.is_some_and(|id| copies.contains(&id))
            })
        };
        let (shown, unseen): (Vec<_>, Vec<_>) = trying.iter().cloned().partition(can_show);
        self.hold.losses.evidence.shown_hosts = shown.into_iter().collect();
        self.hold.unseen = unseen;
        // A zone that has just been held needs time to show its switches.
        let has_newly_held_host = trying
            .iter()
            .any(|host| former.get(host).is_none_or(|it| !it.is_trying));
        let has_last_left = trying.is_empty() && former.values().any(|it| it.is_trying);
        if has_newly_held_host || is_of_backup && has_last_left {
            self.hold.quiet_since = None;
        }
        // A backup has switches from the start, so time alone proves nothing: the zones that know newer ones may not
        // have reached this database yet.
        let has_met_zones =
            !is_of_backup || !trying.is_empty() || is_visible && self.are_all_zones_connected();
        // A zone that is firewalled from the southbound database, or rejects it as stale, shows nothing in any time.
        let is_quiet = self.hold.losses.evidence.is_southbound_served
            && has_met_zones
            && !is_founding
            && self.hold.unseen.is_empty();
        keep_start(&mut self.hold.quiet_since, now, is_quiet);
    }

    /// Returns the hosts that are held for their ID and keep trying, sorted.
    fn trying_hosts(&self) -> Vec<String> {
        let trying = self.hold.hosts.values().filter(|it| it.is_trying);
        trying.map(|it| it.held.host.clone()).collect()
    }

    /// Updates the memory of the missing switches.
    fn update_missing(&mut self, now: Timestamp, databases: &[Database], is_marked: bool) {
        let hold = &mut self.hold;
        let northbound = served(databases, Side::Northbound);
        let leader = northbound.and_then(|it| it.leader.as_deref());
        let is_follower = leader.is_some_and(|it| it != self.host);
        hold.is_certain = is_marked || northbound.is_some() && !is_follower;
        if now.since(hold.freed.0) > RECONNECT_TIME {
            hold.freed.1.clear();
        }
        if !is_marked && hold.hosts.is_empty() {
            // No release could end a memory that outlasts its rows, and a follower's rows may be those of a lag.
            hold.missing.clear();
            let datapaths = &mut hold.losses.datapaths;
            datapaths.retain(|it| !is_follower && self.contents.switches.has_rows(it));
            return;
        }
        let Some(report) = &hold.own else {
            return;
        };
        // A member that was down has not seen the rows that revealed these switches.
        if is_marked {
            for other in self.peers.clients() {
                add_switches(&mut hold.missing, other.missing_switches.iter().cloned());
                add_switches(
                    &mut hold.losses.datapaths,
                    other.missing_datapaths.iter().cloned(),
                );
            }
        }
        // After the first tick, and without held zones, such rows may belong to a switch whose deletion this member has
        // yet to learn of.
        if hold.last_tick() == 0 || !hold.hosts.is_empty() {
            let present = self.contents.missing_switches().map(|it| it.0.to_owned());
            add_switches(&mut hold.missing, present);
        }
        hold.missing.retain(|it| report.misses(&self.contents, it));
    }

    fn update_losses(&mut self, now: Timestamp, databases: &[Database], sightings: &[Sighting]) {
        self.hold.losses.evidence.missing_switches = self.missing_switches();
        let hold = &mut self.hold;
        let Some(report) = &hold.own else {
            return;
        };
        let input = LossInput {
            report,
            contents: &self.contents,
            has_resuming_host: hold.has_resuming_host(),
            is_northbound_served: served(databases, Side::Northbound).is_some(),
            is_southbound_served: served(databases, Side::Southbound).is_some(),
            has_majority: self.members.are_majority_of_nodes(),
            has_earlier_zones: report.phase.is_founding()
                && self
                    .zones
                    .iter()
                    .any(|it| !self.writers.has_written(&it.name)),
            zones: &Vec::from_iter(self.zones.iter()),
            presence: &self.presence,
            sightings,
        };
        hold.losses.update(now, &input);
    }

    fn update_waiting(&mut self, now: Timestamp) {
        let own = self.hold.own.iter().flat_map(|it| &it.waiting);
        let others = self.holds_of_members().flat_map(|it| &it.waiting);
        self.hold.waiting = recent_hosts(now, own.chain(others));
    }

    fn common_platform(&self) -> Platform {
        Platform::common(self.zones.iter().map(|zone| zone.platform))
    }

    /// Returns the issue about a known loss and about the hosts that are held, as of the last [`Observer::tick_hold`].
    pub fn hold_issue(&self) -> Option<Issue> {
        let report = self.hold.own.as_ref()?;
        let resuming = self.trying_hosts();
        let others = self.holds_of_members().flat_map(|it| &it.controllers);
        let controllers = report.controllers.iter().chain(others);
        let controllers = Vec::from_iter(recent_hosts(self.hold.last_tick(), controllers));
        if report.phase.is_founding() {
            let hosts = Vec::from_iter(&self.hold.waiting | &BTreeSet::from_iter(resuming));
            return Some(self.with_zones_at(&hosts, issue::founding(&hosts, controllers)));
        }
        let (opaque_hosts, losses) = (&report.opaque_hosts, &self.hold.losses.evidence);
        let has_opaque_zone = !opaque_hosts.is_empty();
        let is_held =
            |host: &String| losses.may_affect(host, has_opaque_zone, &report.served_hosts);
        let (waiting, freed): (Vec<_>, Vec<_>) =
            self.hold.waiting.iter().cloned().partition(is_held);
        // A loss stops the next `ovn-ic` that restarts, even if none is held now.
        let is_switch_lost = losses.is_switch_lost && self.hold.is_certain;
        if resuming.is_empty() && !has_opaque_zone && !is_switch_lost {
            return self.released(freed.iter().chain(&self.hold.freed.1));
        }
        let is_other = |host: &String| !opaque_hosts.contains(host);
        let hosts = HeldHosts {
            other_data: resuming.into_iter().filter(is_other).collect(),
            opaque: self.hold.opaque_hosts(),
            waiting: waiting.into_iter().filter(is_other).collect(),
            unseen: self
                .hold
                .unseen
                .iter()
                .filter(|it| is_other(it))
                .cloned()
                .collect(),
            controllers,
            may_be_stray: !report.served_hosts.is_empty(),
        };
        let missing = self.missing_switches();
        let mut issue = issue::held(&hosts, &missing, &self.contents, self.common_platform());
        // A loss that lasts gets the mark, without which `zone release` does nothing.
        if !report.is_marked() {
            issue.grace = issue::GRACE;
        }
        Some(self.with_zones_at(&hosts.all(), issue))
    }

    /// Returns the issue about those of `hosts` that have not reconnected, if there are any.
    fn released<'a>(&self, hosts: impl Iterator<Item = &'a String>) -> Option<Issue> {
        let served = std::cell::LazyCell::new(|| self.northbound_sessions());
        let hosts = BTreeSet::from_iter(hosts.filter(|it| !served.contains_key(it.as_str())));
        let hosts = Vec::from_iter(hosts.into_iter().cloned());
        (!hosts.is_empty()).then(|| self.with_zones_at(&hosts, issue::released(&hosts)))
    }

    /// Returns whether zones are registered, and each is connected to both databases. Only a northbound session shows
    /// that a zone has no newer data.
    fn are_all_zones_connected(&self) -> bool {
        let is_connected = |zone: &str| {
            self.presence.get(zone).is_some_and(|it| {
                matches!(it.connection, Connection::Connected { .. })
                    && it.northbound == Northbound::NotMissed
            })
        };
        self.zones.iter().next().is_some()
            && self.shortages.is_empty()
            && self.zones.iter().all(|it| is_connected(&it.name))
    }

    /// Warns in the remedy of the stale data issue. The zones of a lost cluster can disconnect from a new one before
    /// they name a transaction, so they cannot be distinguished from clients with swapped ports.
    pub(super) fn warn_against_restart(&self, issues: &mut [Issue]) {
        if self.hold.marked().is_some()
            && let Some(issue) = issues
                .iter_mut()
                .find(|it| it.kind == FindingKind::StaleData)
            && issue.commands.iter().any(|it| it.line.contains("restart"))
        {
            issue.remedy = text!(
                "The northbound database was created empty: do not restart `ovn-ic` until all transit switches \
                 exist, or its zone loses its ports. If the clients log \"stale data\", first list each zone's switches, \
                 restore a backup or create all of them, and then restart each `ovn-ic` that logs it. If they log \"does not have\", \
                 correct their northbound and southbound ports."
            );
            // Without a datapath, no zone has shown which switches it needs.
            if !self.contents.has_datapaths() || self.lacks_switch() {
                issue.commands = issue::listings_for(self.common_platform());
                issue.commands.extend([issue::restore(), issue::release()]);
            }
        }
    }

    /// Returns the hosts that any member holds back.
    fn held_hosts(&self, now: Timestamp, sightings: &[Sighting]) -> BTreeMap<String, WatchedHost> {
        let own = self.hold.own.iter().flat_map(|it| &it.held);
        let others = self.holds_of_members().flat_map(|it| &it.held);
        let mut hosts = BTreeMap::new();
        for held in own.chain(others) {
            let first = || WatchedHost {
                held: held.clone(),
                served: 0,
                is_trying: false,
                resumes: false,
                is_connected: false,
            };
            hosts
                .entry(held.host.clone())
                .or_insert_with(first)
                .held
                .merge(held);
        }
        let sessions = std::cell::LazyCell::new(|| self.northbound_sessions());
        let southbound = std::cell::LazyCell::new(|| self.southbound_sessions(sightings));
        hosts.retain(|host, watched| {
            let present = sessions.get(host.as_str()).copied().unwrap_or(0);
            let southbound = southbound.get(host.as_str()).copied().unwrap_or(0);
            let is_recent = now.since(watched.held.last) <= MAX_PAUSE;
            watched.served = present.max(self.hold.hosts.get(host).map_or(0, |it| it.served));
            watched.is_trying = is_recent || southbound > 0;
            watched.is_connected = southbound > present;
            // Between two attempts, only the southbound session shows that the `ovn-ic` still runs.
            let pauses = watched.is_connected && !self.hold.waiting.contains(host);
            watched.resumes = pauses || is_recent && present == 0;
            // A host that has a session and was not held recently has restarted its `ovn-ic`, unless another one runs
            // behind the same address. That one can take any time to return, as it first tries each lost member.
            present == 0 || is_recent || southbound > present
        });
        hosts
    }

    /// Returns [`HostEvidence::southbound`] for each host that has such sessions.
    fn southbound_sessions<'a>(&self, sightings: &'a [Sighting]) -> HashMap<&'a str, usize> {
        let open = sightings.iter().filter(|it| it.connected_since.is_some());
        let mut southbound = count(open.map(|it| it.host.as_str()));
        for session in self.rejected_sessions() {
            southbound.remove(session.host.as_str());
        }
        southbound
    }

    fn hold_evidence(&self, now: Timestamp, sightings: &[Sighting]) -> HoldEvidence {
        if self.hold.hosts.is_empty() {
            return HoldEvidence::default();
        }
        let zones = count(self.zones.iter().filter_map(|it| self.host_of(&it.name)));
        let southbound = self.southbound_sessions(sightings);
        let hosts = self
            .hold
            .hosts
            .values()
            .map(|WatchedHost { held, served, .. }| HostEvidence {
                transaction: held.transaction,
                zones: zones.get(held.host.as_str()).copied().unwrap_or(0),
                southbound: southbound.get(held.host.as_str()).copied().unwrap_or(0),
                served: *served,
            });
        HoldEvidence {
            hosts: hosts.collect(),
            duration: now.since(self.hold.watched_since.unwrap_or(now)),
            has_datapaths: self.contents.has_datapaths(),
        }
    }

    fn host_of(&self, zone: &str) -> Option<&str> {
        self.presence.get(zone)?.host()
    }

    /// Prepends the zones that may run on `hosts` to an issue's subjects. `hosts` must be sorted.
    fn with_zones_at(&self, hosts: &[String], mut issue: Issue) -> Issue {
        let is_listed = |host: &str| hosts.binary_search_by(|it| it.as_str().cmp(host)).is_ok();
        let zones = self.zones.iter();
        let zones = zones.filter(|it| self.host_of(&it.name).is_none_or(is_listed));
        let zones = zones.map(|it| Subject::Zone(it.name.clone()));
        issue.subjects = zones.chain(issue.subjects).collect();
        issue
    }
}

/// Returns a database if it is served.
fn served(databases: &[Database], side: Side) -> Option<&Database> {
    databases
        .iter()
        .find(|it| side.is_named(&it.name) && it.served)
}

/// Returns the hosts that have made an attempt within [`MAX_PAUSE`].
fn recent_hosts<'a>(now: Timestamp, hosts: impl Iterator<Item = &'a HeldHost>) -> BTreeSet<String> {
    let recent = hosts.filter(|it| now.since(it.last) <= MAX_PAUSE);
    recent.map(|it| it.host.clone()).collect()
}

/// Keeps `start` at the time since which a condition has been true without a gap.
fn keep_start(start: &mut Option<Timestamp>, now: Timestamp, is_true: bool) {
    *start = is_true.then(|| start.unwrap_or(now));
}

fn count<'a>(hosts: impl Iterator<Item = &'a str>) -> HashMap<&'a str, usize> {
    let mut counts = HashMap::new();
    for host in hosts {
        *counts.entry(host).or_default() += 1;
    }
    counts
}
