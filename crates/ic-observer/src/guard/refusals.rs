//! Collects the guard reports of all members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_guard::rules::{Mode, Rules};
use ic_view::view::{Refusal, RefusalKind, Timestamp};

use crate::reports::guard::{GuardClient, GuardPublisher, GuardReport, address_of};
use crate::time::Time;

/// A refusal is shown for this long after its last repetition.
pub const REFUSAL_TIME: Duration = Duration::from_secs(300);
/// Maximum number of refusals that are shown. Refused writes come before unknown hosts, then the oldest.
const MAX_SHOWN: usize = 50;
/// Maximum number of members whose reports are kept. Further ones are ignored.
const MAX_MEMBERS: usize = 100;
/// Maximum number of refusals, and of clients, that are kept per report.
const MAX_ENTRIES: usize = 8192;
/// The clients and members in a report are forgotten after this time.
const MAX_REPORT_AGE: Duration = Duration::from_secs(15);
/// Clocks that differ by less than this are treated as equal.
const MIN_CLOCK_DIFFERENCE: Duration = Duration::from_secs(5);

/// The last report of each member, with the time of its arrival.
#[derive(Debug, Default)]
pub struct GuardReports(BTreeMap<String, (Timestamp, GuardReport)>);

impl GuardReports {
    /// Records a report that was made when the member's clock showed `clock`.
    pub fn add(&mut self, now: Timestamp, host: &str, clock: Timestamp, mut report: GuardReport) {
        self.0
            .retain(|_, (time, _)| now.since(*time) <= REFUSAL_TIME);
        if self.0.len() >= MAX_MEMBERS && !self.0.contains_key(host) {
            return;
        }
        report.refusals.truncate(MAX_ENTRIES);
        report.clients.truncate(MAX_ENTRIES);
        report.publishers.truncate(MAX_ENTRIES);
        report.unguarded_members.truncate(MAX_MEMBERS);
        if clock.apart(now) >= MIN_CLOCK_DIFFERENCE {
            for refusal in &mut report.refusals {
                for time in [&mut refusal.first, &mut refusal.last] {
                    *time = now.saturating_sub(clock.saturating_sub(*time));
                }
            }
        }
        self.0.insert(host.to_owned(), (now, report));
    }

    fn recent(&self, now: Timestamp) -> impl Iterator<Item = (&String, &GuardReport)> {
        self.0
            .iter()
            .filter(move |(_, (time, _))| now.since(*time) <= MAX_REPORT_AGE)
            .map(|(host, (_, report))| (host, report))
    }

    /// Returns the clients of all members other than `except`, which may be empty.
    pub fn clients(&self, now: Timestamp, except: &str) -> BTreeSet<GuardClient> {
        let others = self.recent(now).filter(|(host, _)| *host != except);
        others.flat_map(|(_, it)| &it.clients).cloned().collect()
    }

    /// Returns the publishers of all members other than `except`.
    pub fn publishers(&self, now: Timestamp, except: &str) -> BTreeSet<GuardPublisher> {
        let others = self.recent(now).filter(|(host, _)| *host != except);
        others.flat_map(|(_, it)| &it.publishers).cloned().collect()
    }

    /// Returns the members that any member knows to lack the guard.
    pub fn unguarded_members(&self, now: Timestamp) -> BTreeSet<&String> {
        let reports = self.recent(now);
        reports.flat_map(|(_, it)| &it.unguarded_members).collect()
    }

    /// Returns the recent refusals at all members, one for each client and kind, oldest first.
    pub fn refusals(&self, now: Timestamp, rules: &Rules) -> Vec<Refusal> {
        let mut merged: BTreeMap<(RefusalKind, &str), Refusal> = BTreeMap::new();
        let all = self.0.values().flat_map(|(_, report)| &report.refusals);
        let members: BTreeSet<&String> = self.recent(now).map(|(host, _)| host).collect();
        let has_joined = |it: &Refusal| it.kind != RefusalKind::Write && members.contains(&it.host);
        for refusal in all.filter(|it| is_current(it, now, rules) && !has_joined(it)) {
            merged
                .entry((refusal.kind, &refusal.host))
                .and_modify(|sum| {
                    let count = sum.count.saturating_add(refusal.count);
                    let first = sum.first.min(refusal.first);
                    if refusal.last > sum.last {
                        sum.clone_from(refusal);
                    }
                    (sum.count, sum.first) = (count, first);
                })
                .or_insert_with(|| refusal.clone());
        }
        let mut refusals: Vec<Refusal> = merged.into_values().collect();
        refusals.sort_by_key(|refusal| (refusal.kind != RefusalKind::Write, refusal.first));
        refusals.truncate(MAX_SHOWN);
        refusals.sort_by_key(|refusal| refusal.first);
        refusals
    }
}

/// Returns the transit switch that a client has tried to create. `None` if it has tried something else.
pub fn inserted_switch(refusal: &Refusal) -> Option<&str> {
    ic_guard::row_action::inserted_name(&refusal.what, "Transit_Switch")
}

/// Returns whether a refusal is recent and the client's rights are unchanged. A rule that fixes the problem ends the
/// finding.
fn is_current(refusal: &Refusal, now: Timestamp, rules: &Rules) -> bool {
    let mode = if refusal.enforced {
        Mode::Enforce
    } else {
        Mode::Report
    };
    let grant = rules.identify(address_of(&refusal.host), refusal.certificate.as_deref());
    let is_same_client = match (refusal.kind, grant) {
        (_, Some(grant)) if grant.is_operator => false,
        (RefusalKind::Raft, _) => true,
        (RefusalKind::Connection, grant) => grant.is_none(),
        (RefusalKind::Write, Some(grant)) => {
            let may_write_switch = |name| {
                grant
                    .zones
                    .iter()
                    .filter_map(|it| rules.rule_of(it))
                    .any(|it| it.may_write_switch(name))
            };
            grant.zones.iter().eq(&refusal.zones)
                && !inserted_switch(refusal).is_some_and(may_write_switch)
        }
        (RefusalKind::Write, None) => refusal.zones.is_empty(),
    };
    rules.mode() == mode && is_same_client && now.since(refusal.last) <= REFUSAL_TIME
}
