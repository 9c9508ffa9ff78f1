//! The order of findings: by severity, then by the number of zones that they affect, then by age.
//!
//! Findings of one kind and severity count together, as an *outage*. Otherwise 29 zones that lose their connection, with
//! a finding each, would not outweigh an older finding about one zone.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use ic_view::view::{Finding, FindingKind, Severity, Subject};

/// Kinds that stop a database, and so affect all zones although they name none.
const OF_ALL_ZONES: [FindingKind; 4] = [
    FindingKind::EmptyDatabase,
    FindingKind::NoQuorum,
    FindingKind::MemberRemoved,
    FindingKind::MemberJoining,
];

/// Sorts findings, the most urgent first. `unaffected` returns [`ic_view::finding::Issue::unaffected`] of a finding.
///
/// Returns the number of zones in the first outage that names any, or 0 if there is none.
pub fn rank(findings: &mut [Finding], unaffected: impl Fn(&Finding) -> usize) -> usize {
    let mut outages: HashMap<(Severity, FindingKind), (HashSet<&str>, usize)> = HashMap::new();
    for finding in findings.iter() {
        let (named, spared) = outages.entry((finding.severity, finding.kind)).or_default();
        named.extend(zones(finding));
        *spared += unaffected(finding);
    }
    let sizes: HashMap<_, _> = outages
        .into_iter()
        .map(|(outage, (named, spared))| (outage, named.len().saturating_sub(spared)))
        .collect();
    let size = |it: &Finding| sizes.get(&(it.severity, it.kind)).copied().unwrap_or(0);
    findings.sort_by_cached_key(|finding| {
        let own = zones(finding).collect::<HashSet<_>>().len();
        let counts = if OF_ALL_ZONES.contains(&finding.kind) {
            [usize::MAX; 2]
        } else {
            // A finding about a member or a switch weighs as much as one about a single zone.
            [size(finding), own.saturating_sub(unaffected(finding))].map(|it| it.max(1))
        };
        let key = finding.key.clone();
        (finding.severity, Reverse(counts), finding.since, key)
    });
    first_about_zones(findings).map_or(0, size)
}

/// Returns the first finding that names a zone.
pub fn first_about_zones(findings: &[Finding]) -> Option<&Finding> {
    findings.iter().find(|it| zones(it).next().is_some())
}

fn zones(finding: &Finding) -> impl Iterator<Item = &str> {
    finding.subjects.iter().filter_map(Subject::zone)
}

#[cfg(test)]
mod tests {
    use ic_view::finding::Issue;
    use ic_view::view::FindingKind::*;
    use ic_view::view::Severity::*;

    use super::*;

    #[test]
    fn severity_counts_before_zones_and_zones_before_age() {
        // The oldest comes first here.
        let findings = [
            ("wide-warning", OvnIcTooOld, Warning, "a b c d e"),
            ("member", DiskFull, Critical, ""),
            ("same-zone-1", NoPath, Critical, "a"),
            ("same-zone-2", NoPath, Critical, "a a"),
            ("one-of-five", SessionsMissing, Critical, "a b c d e"),
            ("two", AddressTwice, Critical, "a b"),
            ("three-1", NoGateway, Critical, "a"),
            ("three-2", NoGateway, Critical, "b c"),
            ("quorum", NoQuorum, Critical, ""),
        ];
        let findings = findings.into_iter().zip(0..).map(|(finding, since)| {
            let (key, kind, severity, zones) = finding;
            let mut issue = Issue::new(kind, severity, key.to_owned(), "".into(), "".into());
            let zones = zones.split_whitespace();
            issue.subjects = zones.map(|it| Subject::Zone(it.to_owned())).collect();
            issue.into_finding(since)
        });
        let mut findings: Vec<Finding> = findings.collect();
        let unaffected = |it: &Finding| if it.kind == SessionsMissing { 4 } else { 0 };
        assert_eq!(rank(&mut findings, unaffected), 3);
        let keys: Vec<&str> = findings.iter().map(|it| it.key.as_str()).collect();
        assert_eq!(
            keys.join(" "),
            "quorum three-2 three-1 two member same-zone-1 same-zone-2 one-of-five wide-warning"
        );
    }
}
