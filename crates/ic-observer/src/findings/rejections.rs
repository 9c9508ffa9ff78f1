//! Detects repeated southbound constraint violations that cannot be attributed to an `ovn-ic` session.
//!
//! This happens if the client is another program, or if its member reports only a count. The zone can then be
//! identified only by its missing rows. [`super::rejected_zones`] handles the usual case.

use std::collections::HashMap;
use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Connection, FindingKind, Platform, Timestamp, Zone};

use crate::reports::member::MemberReport;
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// Rejections have ended after a pause of this length.
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// Rejections count when they have gone on for this time.
const MIN_DURATION: Duration = Duration::from_secs(20);

/// The constraint violations at all members.
#[derive(Debug, Default)]
pub struct Rejections {
    /// The time and the count in the last report of each member that still reports.
    counts: HashMap<String, (Timestamp, u64)>,
    /// The first and the last rejection of the latest series. `None` if there was none.
    series: Option<(Timestamp, Timestamp)>,
}

impl Rejections {
    /// Records the violation count in a member's report.
    pub fn report(&mut self, now: Timestamp, report: &MemberReport) {
        self.counts
            .retain(|_, (time, _)| now.since(*time) <= MAX_PAUSE);
        let former = self
            .counts
            .insert(report.host.clone(), (now, report.violations));
        if former.is_some_and(|(_, count)| report.violations > count) {
            let first = self.current(now).map_or(now, |(first, _)| first);
            self.series = Some((first, now));
        }
    }

    /// Forgets the rejections so far, because another finding explains them.
    pub fn forget_series(&mut self) {
        self.series = None;
    }

    fn current(&self, now: Timestamp) -> Option<(Timestamp, Timestamp)> {
        self.series
            .filter(|(_, last)| now.since(*last) <= MAX_PAUSE)
    }

    /// Returns an issue if transactions keep being rejected.
    pub fn issue(&self, now: Timestamp, zones: &ZoneList) -> Option<Issue> {
        let series = self.current(now);
        let (since, _) = series.filter(|(first, last)| last.since(*first) >= MIN_DURATION)?;
        let is_attached = |zone: &Zone| !zone.gateways.is_empty() && !zone.ports.is_empty();
        let mut incomplete = zones.iter().filter(|zone| {
            !matches!(zone.connection, Connection::Gone { .. })
                && (!is_attached(zone) || zone.subnet_count == 0)
        });
        let mut issue = match (incomplete.next(), incomplete.next()) {
            (Some(zone), None) if is_attached(zone) => too_old(zone),
            _ => of_unknown_zone(Platform::common(zones.iter().map(|zone| zone.platform))),
        };
        issue.since = Some(since);
        Some(issue)
    }
}

/// Returns the finding that the `ovn-ic` of a zone writes routes that the schema rejects.
pub fn too_old(zone: &Zone) -> Issue {
    let what = text!(
        "The ovn-ic of {:name} seems too old for the schema",
        zone.name
    );
    let remedy = Text::from(
        "Check its log for rejected rows. If it names a route that has two next hops in the zone, remove one next hop, \
         or upgrade the zone to OVN 22.12 or later.",
    );
    let mut issue =
        super::disconnected_zones::issue(FindingKind::OvnIcTooOld, "too-old", zone, what, remedy);
    issue.effect = Text::from("Other zones learn no routes to this zone.");
    issue.evidence = Text::from(
        "The southbound database keeps rejecting transactions, and only this zone has no routes.",
    );
    issue.commands = zone.platform.beside_ovn_ic(&zone.name, "ovn-ic --version");
    issue.commands.extend(zone.platform.ovn_ic_log(&zone.name));
    issue
}

fn of_unknown_zone(platform: Platform) -> Issue {
    let what = Text::from("The southbound database keeps rejecting writes");
    let remedy = Text::from(
        "Find the ovn-ic or other client that logs the error. If the error reports a duplicate \
         route, remove one next hop of that route in its zone. If it reports a \
         duplicate name or tunnel address, change that value.",
    );
    let mut issue = Issue::critical(
        FindingKind::WritesRejected,
        "rejected".to_owned(),
        what,
        remedy,
    );
    issue.effect =
        Text::from("If the client is an ovn-ic, its changes do not reach the other zones.");
    issue.evidence = Text::from("Transactions keep violating a schema constraint.");
    issue.commands = platform.ovn_ic_log("each zone");
    issue
}
