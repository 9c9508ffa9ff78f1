//! Members with slow disks. They count toward the quorum, but all their writes take longer.

use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::format;
use ic_view::text::{Text, text};
use ic_view::view::{Command, Database, FindingKind, Impairment, Member, Severity, Timestamp};

use super::Members;
use super::phrases::{issue, what_is_left};
use crate::reports::member::MemberReport;

/// The first part of the finding's key.
pub const SLOW_DISK_KEY: &str = "slow-disk";
/// Upper limit for the sync time that is compensated for. A cluster need not work with a slower disk.
const MAX_SLOW_SYNC: Duration = Duration::from_secs(5);
/// Number of syncs that a write waits for on one disk: the one in progress, and its own.
const SYNCS_PER_WRITE: u32 = 2;

impl Members {
    /// Returns the time that a member's disk adds to a write, or zero if the disk is fast.
    pub(super) fn disk_delay(&self, now: Timestamp, host: &str) -> Duration {
        let syncs = self.fresh(now, host).and_then(|report| report.slow_syncs);
        let sync = Duration::from_millis(syncs.map_or(0, |it| it.duration));
        sync.min(MAX_SLOW_SYNC) * SYNCS_PER_WRITE
    }

    /// Returns the longest [`Members::disk_delay`] of all members.
    pub fn longest_disk_delay(&self, now: Timestamp) -> Duration {
        let delays = self.servers.keys().map(|host| self.disk_delay(now, host));
        delays.max().unwrap_or_default()
    }
}

/// Returns whether a server's syncs keep being slow, but succeed.
pub(super) fn has_slow_disk(report: &MemberReport) -> bool {
    report.disk_failure.is_none() && report.slow_syncs.is_some_and(|it| it.is_lasting)
}

/// Returns an issue if a member's disk is slow.
pub(super) fn issue_of(
    members: &Members,
    now: Timestamp,
    member: &Member,
    databases: &[Database],
) -> Option<Issue> {
    let host = &member.host;
    let report = members.fresh(now, host).filter(|it| has_slow_disk(it))?;
    let (disk, effect) = if databases.iter().any(|database| database.clustered) {
        let effect = "Writes are slow if this member is the leader, serves the client, or is needed for the quorum.";
        (text!("The disk of member {:address}", host), effect)
    } else {
        (Text::from("The disk"), "Writes that wait for it are slow.")
    };
    let sync = format::duration(report.slow_syncs?.duration);
    let what = text!("{} is slow: a sync takes {}", disk, sync);
    let remedy =
        Text::from("Reduce the other load on the disk, or move the databases to a faster one.");
    let kind = FindingKind::DiskFull;
    let mut issue = issue(kind, Severity::Warning, SLOW_DISK_KEY, host, what, remedy);
    issue.effect = Text::from(effect);
    // This issue suppresses the one about the lag, so it must mention the lag, and invalidate an earlier acceptance.
    if member.impairment == Some(Impairment::Behind) {
        issue.effect = text!(
            "{} The member falls behind. {}",
            effect,
            what_is_left(databases)
        );
        issue.details = vec!["falls behind".to_owned()];
    }
    issue.commands = vec![Command::new(host, "vmstat 5 2")];
    Some(issue)
}
