//! Detects differences between the members' versions and clocks.

use std::collections::BTreeSet;
use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::format;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Subject, Timestamp};

use super::{Members, RESTART_TIME};

/// Smaller clock differences are ignored, because a report takes some time to arrive.
pub const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_secs(2);

/// How long members may have different versions during an upgrade.
const UPGRADE_TIME: Duration = Duration::from_secs(600);

/// Returns an issue if members run different programs.
pub fn versions(members: &Members, now: Timestamp) -> Option<Issue> {
    let programs: BTreeSet<&str> = members
        .fresh_reports(now)
        .map(|report| report.program.as_str())
        .filter(|program| !program.is_empty())
        .collect();
    if programs.len() < 2 {
        return None;
    }
    let all = programs.iter().map(|program| Text::from(*program));
    let what = Text::from("Members run ").with_list(all, "and");
    let remedy = Text::from("Upgrade all members to the same version.");
    let key = "versions".to_owned();
    let mut issue = Issue::warning(FindingKind::MixedVersions, key, what, remedy);
    for report in members.fresh_reports(now) {
        let host = report.host.clone();
        issue.evidence = if issue.evidence.is_empty() {
            issue.evidence
        } else {
            text!("{}, ", issue.evidence)
        };
        issue.evidence = text!("{}{:address}: {}", issue.evidence, host, report.program);
        issue.subjects.push(Subject::Member(host));
    }
    issue.evidence = text!("{}.", issue.evidence);
    issue.details = programs.into_iter().map(str::to_owned).collect();
    issue.grace = UPGRADE_TIME;
    Some(issue)
}

/// Returns an issue if the clocks of members differ.
pub fn clocks(members: &Members, now: Timestamp) -> Option<Issue> {
    let difference = members.clock_difference(now)?;
    if Duration::from_millis(difference) < MAX_CLOCK_DIFFERENCE {
        return None;
    }
    let what = format!(
        "The members' clocks differ by {}",
        format::age(difference, 0)
    );
    let remedy =
        Text::from("Synchronize the clocks of all members with chrony or another NTP client.");
    let key = "clocks".to_owned();
    let what = Text::from(what);
    let mut issue = Issue::warning(FindingKind::ClocksDiffer, key, what, remedy);
    issue.effect = Text::from("Event times are wrong, and certificates may be rejected.");
    issue.subjects = members
        .fresh_reports(now)
        .map(|report| Subject::Member(report.host.clone()))
        .collect();
    issue.grace = RESTART_TIME;
    Some(issue)
}

impl Members {
    /// Returns by how much the clocks of members differ, in milliseconds. `None` if only one is known.
    pub(super) fn clock_difference(&self, now: Timestamp) -> Option<u64> {
        let differences: Vec<i64> = self
            .fresh_reports(now)
            .filter_map(|report| Some(self.servers.get(&report.host)?.clock_difference))
            .collect();
        let (min, max) = (differences.iter().min()?, differences.iter().max()?);
        (differences.len() > 1).then(|| max.abs_diff(*min))
    }
}
