//! The rules for which cause hides which symptom. Detectors only add issues; this is the only place that removes any.

use std::collections::HashSet;

use ic_paths::findings::{duplicate_routes, requested_ports};
use ic_view::finding::Issue;
use ic_view::text::text;
use ic_view::view::FindingKind;
use ic_view::view::FindingKind::*;
use ic_view::view::{Severity, Subject};

use crate::members::slow_disk::SLOW_DISK_KEY;

/// The kinds of issue that are causes, a filter for those issues, and the kinds of their symptoms.
type Rule = (
    &'static [FindingKind],
    fn(&Issue) -> bool,
    &'static [FindingKind],
);

/// A symptom is hidden if each of its subjects is also the subject of a cause. The order of the rules does not matter:
/// a cause hides its symptoms even if it is itself hidden or still within its grace period.
#[rustfmt::skip]
const SUPPRESSION_RULES: &[Rule] = &[
    // Clusters under one name remove each other's rows, and insert the same ones at the same time.
    (&[ZoneTwice], |_| true,
        &[NoGateway, NoPath, NoPort, NoSubnet, UnknownNextHop, WriteLoop, WritesRejected, OvnIcTooOld]),
    // The missing rows are in the rejected transaction. With a mere warning about an old ovn-ic, or with duplicates
    // that were stored, nothing is rejected.
    (&[WritesRejected, OvnIcTooOld],
        |it| it.severity == Severity::Critical && !it.key.starts_with(duplicate_routes::KEY),
        &[NoGateway, NoPort, NoSubnet, SwitchMismatch, LockOwnerStalls, ZoneSilent]),
    (&[LockOwnerStalls], |_| true, &[SwitchMismatch]),
    // The symptoms' remedies would give the router a second port.
    (&[SwitchDeleted], |_| true, &[NoPort, NoPath, UnknownNextHop, SwitchMismatch]),
    // The zone is meant to get its port from the northbound database.
    (&[NoGateway, SwitchMismatch], |it| it.key.starts_with(requested_ports::KEY), &[NoPort]),
    (&[NoSwitch], |_| true, &[NoGateway, NoPort]),
    (&[RegistrationLoop], |_| true, &[NoGateway, NoPort, NoSubnet, ZoneGone]),
    // The symptom's remedy would enable advertising, which is already on.
    (&[SubnetWithdrawn], |_| true, &[NoSubnet]),
    // The server itself closes the zones' sessions, and the symptoms' remedies can restart an ovn-ic.
    (&[EmptyDatabase], |_| true,
        &[NorthboundUnreached, SessionsMissing, ZoneSilent, NoGateway, NoPort, NoPath, NoSubnet, UnknownNextHop]),
    // These causes already describe the connection failure.
    (&[ZoneGone, NorthboundUnreached], |_| true, &[HostFailing]),
    // The member runs, and removing it would not help.
    (&[PortClosed], |_| true, &[MemberGone]),
    (&[MemberStandalone], |_| true, &[MemberGone, MemberMissing]),
    (&[DiskFull], |it| it.key.starts_with(SLOW_DISK_KEY), &[MemberBehind]),
    (&[RoutesWithheld], |_| true, &[NoSubnet]),
    (&[PortWithheld], |_| true, &[NoPort, NoSubnet, NoPath]),
    // These clients do reach the port.
    (&[StaleData, FollowerOnly], |_| true, &[NorthboundUnreached]),
];

/// Symptoms that are hidden regardless of their subjects. Held zones work with a different list of switches, and must
/// not be restarted.
#[rustfmt::skip]
const HIDDEN_BY_EMPTY_DATABASE: &[FindingKind] =
    &[SwitchMismatch, NoSwitch, LockOwnerStalls, WriteLoop, WaitHeldUp, StaleData, ZoneCertificateEnds];

/// These symptoms stay visible, because their cause does not explain lost packets, but their remedy is deferred. A
/// disconnected zone's router may well have a port that nothing registers, and adding a second one would make its
/// `ovn-ic` rewrite the routes endlessly.
#[rustfmt::skip]
const DEFERS: &[Rule] = &[(&[ZoneGone, NorthboundUnreached], |it| it.subjects.len() == 1, &[NoPort])];

/// Removes the issues that are only symptoms of others.
pub fn without_symptoms(mut issues: Vec<Issue>) -> Vec<Issue> {
    let (hidden, deferred) = (
        explained(SUPPRESSION_RULES, &issues),
        explained(DEFERS, &issues),
    );
    if issues.iter().any(|it| it.kind == EmptyDatabase) {
        issues.retain(|it| !HIDDEN_BY_EMPTY_DATABASE.contains(&it.kind));
    }
    issues.retain_mut(|issue| {
        if let Some(first) = issue.subjects.first()
            && let Some(zone) = first.zone()
            && deferred.contains(&(issue.kind, owner(first)))
        {
            issue.remedy = text!(
                "First connect the ovn-ic of {:name}, so that it can register the zone's router ports.",
                zone
            );
            issue.commands.clear();
        }
        let is_explained = |subject| hidden.contains(&(issue.kind, owner(subject)));
        issue.subjects.is_empty() || !issue.subjects.iter().all(is_explained)
    });
    issues
}

/// Returns the kinds of symptoms that the issues explain, each with its subject.
fn explained(rules: &[Rule], issues: &[Issue]) -> HashSet<(FindingKind, Subject)> {
    let mut explained = HashSet::new();
    for (kinds, counts, symptoms) in rules {
        let causes = issues.iter();
        let causes = causes.filter(|it| kinds.contains(&it.kind) && counts(it));
        for subject in causes.flat_map(|cause| &cause.subjects) {
            explained.extend(symptoms.iter().map(|kind| (*kind, owner(subject))));
        }
    }
    explained
}

/// Maps a port or subnet to its zone, and returns any other subject unchanged.
fn owner(subject: &Subject) -> Subject {
    let zone = subject.zone().map(|zone| Subject::Zone(zone.to_owned()));
    zone.unwrap_or_else(|| subject.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn issue(kind: FindingKind, severity: Severity, zones: &str) -> Issue {
        let key = format!("{}:{zones}", kind.name());
        let mut issue = Issue::new(kind, severity, key, "what".into(), "remedy".into());
        let zones = zones.split_terminator(',');
        issue.subjects = zones.map(|it| Subject::Zone(it.to_owned())).collect();
        issue
    }

    #[test]
    fn symptom_is_hidden_in_any_order_if_all_its_zones_have_a_cause() {
        let critical = |kind, zones| issue(kind, Severity::Critical, zones);
        let mut issues = vec![
            critical(ZoneTwice, "a"),
            critical(WritesRejected, "a"),
            critical(WritesRejected, "b"),
            issue(OvnIcTooOld, Severity::Warning, "c"),
            critical(NoSubnet, "a,b"),
            critical(NoSubnet, "c"),
            critical(NoGateway, "b,c"),
            critical(WriteLoop, ""),
        ];
        for _ in 0..issues.len() {
            issues.rotate_left(1);
            let left = without_symptoms(issues.clone());
            let mut keys: Vec<String> = left.into_iter().map(|it| it.key).collect();
            keys.sort();
            let expected = "no_gateway:b,c no_subnet:c ovn_ic_too_old:c write_loop: writes_rejected:b zone_twice:a";
            assert_eq!(keys.join(" "), expected);
        }
    }
}
