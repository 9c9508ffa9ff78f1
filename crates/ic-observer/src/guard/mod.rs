//! The guard as an operator sees it: what it withholds and refuses, and what a change of its rules would do.

mod advice;
mod cutoff;
mod effects;
mod fall_through;
mod issues;
mod lifted_limits;
mod lone_default;
mod privileged_hosts;
mod publishers;
mod refusals;
mod remedies;
#[cfg(test)]
mod restriction_tests;
mod routes;
mod rule_changes;
mod suggest;
#[cfg(test)]
mod tests;
mod unconfined;
mod withheld_in_trace;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use ic_guard::rules::{Mode, Role, Rules};
use ic_rows::contents::Contents;
use ic_rows::row::{RowChange, RowId};
use ic_view::finding::Issue;
use ic_view::hashes::digest;
use ic_view::text::Text;
use ic_view::view::{GuardView, RuleHosts, Timestamp, Zone};

use crate::reports::guard::{GuardClient, GuardPublisher};
use crate::reports::member::{MemberReport, Sighting};
use advice::Adviser;
use privileged_hosts::PrivilegedHosts;
use publishers::PublisherHosts;
use refusals::GuardReports;
use routes::GuardedRoutes;
use unconfined::Unconfined;

pub use cutoff::{Cutoff, Lockout, cutoff};
pub use effects::{Effects, Rows, effects, published_from_backup};
pub use fall_through::{FallThrough, bypassed_certificate, ineffective_removals};
pub use lifted_limits::lifted_limits;
pub use publishers::{shut_out_publishers, suggest_publishers};
pub use rule_changes::{RuleChange, rule_changes};
pub use suggest::{Advertised, Suggestion, suggest};
pub use unconfined::shared_hosts;

/// Tracks the guard's state across the whole cluster.
#[derive(Debug, Default)]
pub struct GuardObserver {
    /// The northbound and the southbound rules. `None` until they are known, and for a server without a guard.
    rules: Option<[Arc<Rules>; 2]>,
    rule_issues: Vec<Issue>,
    routes: GuardedRoutes,
    reports: GuardReports,
    publishers: PublisherHosts,
    /// The zones as of the last tick. Empty while the guard is off.
    zones: Vec<Arc<Zone>>,
    unconfined: Unconfined,
    privileged: PrivilegedHosts,
    view: Option<GuardView>,
}

impl GuardObserver {
    /// Sets the northbound and southbound rules. Returns an event for each change, with its subject.
    pub fn set_rules(&mut self, rules: [Arc<Rules>; 2]) -> Vec<(String, Text)> {
        let is_same = |old: &[Arc<Rules>; 2]| old.iter().zip(&rules).all(|(old, new)| old == new);
        if self.rules.as_ref().is_some_and(is_same) {
            return Vec::new();
        }
        let [northbound, southbound] = &rules;
        self.rule_issues = issues::of_rules(northbound, southbound);
        self.routes.invalidate();
        self.view = Some(GuardView {
            mode: southbound.mode().into(),
            revision: revision(southbound),
            operators: RuleHosts::of(southbound.operators().values()),
            readers: RuleHosts::of(southbound.holders(Role::Reader).values()),
            ..GuardView::default()
        });
        let old = self.rules.as_ref();
        let events = old.map(|[_, old]| rule_changes::events(old, southbound));
        self.rules = Some(rules);
        events.unwrap_or_default()
    }

    /// Records changed rows. Must be called before they are applied to `contents`.
    pub fn commit(&mut self, contents: &Contents, rows: &[RowChange]) {
        self.routes.commit(contents, rows);
    }

    /// Takes the guard's part out of a member's report.
    pub fn report(&mut self, now: Timestamp, report: &mut MemberReport) {
        let mut guard = std::mem::take(&mut report.guard);
        // A server that is starting does not name its program yet.
        if !guard.has_guard && !report.program.is_empty() {
            guard.unguarded_members = vec![report.host.clone()];
        }
        self.publishers.add(now, &guard.publishers);
        self.reports.add(now, &report.host, report.time, guard);
    }

    /// Brings the view up to date.
    pub fn tick(
        &mut self,
        now: Timestamp,
        contents: &Contents,
        sightings: &[Sighting],
        zones: impl FnOnce() -> Vec<Arc<Zone>>,
    ) {
        if let (Some([_, rules]), Some(view)) = (&self.rules, &mut self.view) {
            if self.routes.update(now, contents, rules) {
                view.zones = self.routes.zones();
            }
            self.zones = if rules.mode() == Mode::Off {
                Vec::new()
            } else {
                zones()
            };
            (self.unconfined, self.privileged) = match rules.mode() {
                Mode::Enforce => {
                    let clients = self.reports.clients(now, "");
                    let zones = Unconfined::find(rules, &self.zones, &clients);
                    let hosts = PrivilegedHosts::find(rules, sightings, &clients, &zones.hosts());
                    (zones, hosts)
                }
                Mode::Off | Mode::Report => Default::default(),
            };
            for zone in view.zones.iter_mut().filter(|it| it.withheld_count > 0) {
                let seen_by = self.unconfined.seeing(&zone.name);
                if seen_by != zone.seen_by {
                    Arc::make_mut(zone).seen_by = seen_by;
                }
            }
            view.withheld_ports = self.routes.withheld_ports();
            view.refusals = self.reports.refusals(now, rules);
        }
    }

    /// Returns the guard's issues.
    pub fn issues(&self, now: Timestamp, sightings: &[Sighting]) -> Vec<Issue> {
        let mut all = Vec::new();
        let (Some([_, rules]), Some(view)) = (&self.rules, &self.view) else {
            return all;
        };
        let holding = view.zones.iter().filter(|zone| zone.withheld_count > 0);
        let zones: HashMap<&str, &Zone> = self.zones.iter().map(|it| (&*it.name, &**it)).collect();
        all.extend(holding.clone().map(|zone| {
            let details = zones.get(zone.name.as_str()).copied();
            issues::withheld(zone, rules, details, self.privileged.first())
        }));
        all.extend(self.routes.lone_defaults().cloned());
        all.extend(holding.filter_map(|zone| unconfined::overlap(zone)));
        all.extend(self.unconfined.issues(rules));
        all.extend(self.privileged.issues(rules));
        if !view.refusals.is_empty() {
            let adviser = Adviser {
                rules,
                zones: &self.zones,
                clients: &self.reports.clients(now, ""),
                sightings,
                publishers: &self.publishers,
            };
            let refusals = view.refusals.iter();
            let refusals = refusals.filter(|it| !adviser.is_query_of_node(it, &view.refusals));
            all.extend(refusals.map(|it| issues::refused(it, &adviser)));
        }
        all.extend(self.rule_issues.iter().cloned());
        if rules.mode() == Mode::Enforce {
            let members = self.reports.unguarded_members(now).into_iter();
            all.extend(members.map(|host| issues::unguarded(host)));
        }
        all
    }

    /// Returns the network and the switch of each withheld route of a zone.
    pub fn withheld_routes(&self, zone: RowId) -> BTreeSet<(String, String)> {
        self.routes.marked_routes(zone)
    }

    /// Returns the guard as of the last tick. `None` if the server has none.
    pub fn view(&self) -> Option<GuardView> {
        self.view.clone()
    }

    /// Returns the clients that the other members have reported.
    pub fn clients_of_others(&self, now: Timestamp, own: &str) -> BTreeSet<GuardClient> {
        self.reports.clients(now, own)
    }

    /// Returns the publishers that the other members have reported.
    pub fn publishers_of_others(&self, now: Timestamp, own: &str) -> BTreeSet<GuardPublisher> {
        self.reports.publishers(now, own)
    }
}

/// Returns a hash of the stored rules.
pub fn revision(rules: &Rules) -> String {
    let texts = rules.stored().iter().flat_map(|(key, value)| [key, value]);
    format!("{:032x}", digest(texts.map(String::as_str)))
}
