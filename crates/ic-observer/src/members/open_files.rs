//! The members' open files, and the quota that their clients have of them.

use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::format::count;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Member, Severity, Timestamp};
use ovsdb_util::descriptors::DescriptorShares;

use super::Members;
use super::phrases::issue;
use crate::reports::member::MemberReport;

/// How long the quota may be exhausted, as by a burst of short connections, before that is a finding.
const GRACE_TIME: Duration = Duration::from_secs(15);

fn has_room((taken, limit): (u64, u64)) -> bool {
    taken < limit / 10 * 9
}

/// Returns the pair whose number is nearest to its limit.
fn fullest(pairs: impl Iterator<Item = (u64, u64)>) -> Option<(u64, u64)> {
    pairs.max_by_key(|&(taken, limit)| u128::from(taken) * 1_000_000 / u128::from(limit.max(1)))
}

/// Returns the clients' files and their quota. If a server does not report them, all its files may be those of clients.
fn client_files(report: &MemberReport) -> Option<(u64, u64)> {
    report.client_files.or_else(|| {
        let (open, limit) = report.open_files?;
        let shares = DescriptorShares::of(usize::try_from(limit).ok()?);
        Some((open, shares.clients as u64))
    })
}

/// Returns the line for `doctor`, unless a server is near its limit or its clients' quota.
pub(super) fn check(reports: &[&MemberReport]) -> Option<String> {
    let (open, limit) = fullest(reports.iter().filter_map(|it| it.open_files))?;
    let mut of_clients = reports.iter().filter_map(|it| client_files(it));
    if !has_room((open, limit)) || !of_clients.all(has_room) {
        return None;
    }
    let mut line = format!("Open files: at most {} of {}", count(open), count(limit));
    if let Some((taken, quota)) = fullest(reports.iter().filter_map(|it| it.client_files)) {
        line += &format!(", and {} of the {} for clients", count(taken), count(quota));
    }
    Some(line)
}

/// Returns an issue if a member's clients have used up their quota.
pub(super) fn issue_of(members: &Members, now: Timestamp, member: &Member) -> Option<Issue> {
    let host = &member.host;
    let (taken, quota) = members.fresh(now, host)?.client_files?;
    if taken < quota {
        return None;
    }
    let what = text!(
        "The server on {:address} has reached its limit of {} clients, so new ones wait",
        host,
        count(quota)
    );
    let remedy = Text::from(
        "Stop any client that keeps opening connections without closing them. If all are needed, raise the server's \
         hard limit of open files (LimitNOFILE with systemd, --ulimit nofile with Docker), and restart it.",
    );
    let kind = FindingKind::ClientLimit;
    let mut issue = issue(kind, Severity::Warning, "client-limit", host, what, remedy);
    issue.effect =
        Text::from("Zones cannot connect to this server until other clients disconnect.");
    issue.grace = GRACE_TIME;
    Some(issue)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_passes_only_well_below_the_quota_of_clients() {
        let line = |open, client_files| {
            check(&[&MemberReport {
                open_files: Some((open, 1024)),
                client_files,
                ..MemberReport::default()
            }])
        };
        assert_eq!(
            line(640, Some((600, 688))).as_deref(),
            Some("Open files: at most 640 of 1,024, and 600 of the 688 for clients")
        );
        assert_eq!(line(700, Some((660, 688))), None);
        assert_eq!(line(1000, Some((10, 688))), None);
        assert!(line(58, None).is_some());
        assert_eq!(line(728, None), None);
    }
}
