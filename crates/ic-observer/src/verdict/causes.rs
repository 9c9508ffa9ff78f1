//! Which cause hides which symptom. Detectors only add issues, and this is the one place that takes any away.

use std::collections::HashSet;

use ic_paths::findings::requested_ports;
use ic_view::finding::Issue;
use ic_view::text::text;
use ic_view::view::FindingKind;
use ic_view::view::FindingKind::*;
use ic_view::view::{Severity, Subject};

use crate::members::slow_disk::SLOW_DISK_KEY;

/// The kinds of a cause, which of their issues count as one, and the kinds of its symptoms.
type Rule = (
    &'static [FindingKind],
    fn(&Issue) -> bool,
    &'static [FindingKind],
);

/// A symptom is hidden if each of its subjects is that of a cause. The order of the rules does not matter: a cause that
/// is hidden itself, or has not lasted its delay, still hides.
#[rustfmt::skip]
const HIDES: &[Rule] = &[
    // Clusters under one name remove each other's rows, and insert the same ones at the same time.
    (&[ZoneTwice], |_| true,
        &[NoGateway, NoPath, NoPort, NoSubnet, UnknownNextHop, WriteLoop, WritesRejected, OvnIcTooOld]),
    // The rows that are missing are in the rejected transaction. The warning about an old ovn-ic rejects nothing.
    (&[WritesRejected, OvnIcTooOld], |it| it.severity == Severity::Critical,
        &[NoGateway, NoPort, NoSubnet, SwitchMismatch, LockOwnerStalls, ZoneSilent]),
    (&[LockOwnerStalls], |_| true, &[SwitchMismatch]),
    // Their remedies would give the router a second port.
    (&[SwitchDeleted], |_| true, &[NoPort, NoPath, UnknownNextHop, SwitchMismatch]),
    // The zone is meant to get its port from the northbound database.
    (&[NoGateway, SwitchMismatch], |it| it.key.starts_with(requested_ports::KEY), &[NoPort]),
    (&[NoSwitch], |_| true, &[NoGateway, NoPort]),
    (&[RegistrationLoop], |_| true, &[NoGateway, NoPort, NoSubnet, ZoneGone]),
    // Its remedy would turn on what is on.
    (&[SubnetWithdrawn], |_| true, &[NoSubnet]),
    // The server closes their sessions itself, and these remedies can restart an ovn-ic.
    (&[EmptyDatabase], |_| true,
        &[NorthboundUnreached, SessionsMissing, ZoneSilent, NoGateway, NoPort, NoPath, NoSubnet, UnknownNextHop]),
    // These name the failure themselves.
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

/// These symptoms are hidden whatever they are about. Zones that are held back work with another list of switches, and
/// must not be restarted.
#[rustfmt::skip]
const HIDDEN_BY_EMPTY_DATABASE: &[FindingKind] =
    &[SwitchMismatch, NoSwitch, LockOwnerStalls, WriteLoop, WaitHeldUp, StaleData];

/// These symptoms stay, as their cause does not explain lost packets, but their remedy has to wait. The router of a zone
/// that is gone may well have a port, which nothing registers, and a second one would make its `ovn-ic` rewrite the routes
/// without end.
#[rustfmt::skip]
const DEFERS: &[Rule] = &[(&[ZoneGone, NorthboundUnreached], |it| it.subjects.len() == 1, &[NoPort])];

/// Returns the issues without those that only follow from others.
pub fn without_symptoms(mut issues: Vec<Issue>) -> Vec<Issue> {
    let (hidden, deferred) = (explained(HIDES, &issues), explained(DEFERS, &issues));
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

/// Returns the kinds of symptoms that the issues explain, each with what it is about.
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

/// Returns the zone of a port or subnet, and any other subject itself.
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
