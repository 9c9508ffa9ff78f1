//! Database files that another program has deleted or replaced, or whose directory cannot be synced.

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Member, Severity, Timestamp};

use super::Members;
use super::commands::with_path;
use super::phrases::issue;

impl Members {
    /// Returns the hosts that have recreated deleted files since the last call.
    pub fn take_restorations(&mut self) -> Vec<String> {
        let servers = self.servers.iter_mut();
        let restored = servers.filter_map(|(host, server)| {
            let count = server.report.as_ref()?.restorations;
            let before = server.restorations.replace(count)?;
            (count > before).then(|| host.clone())
        });
        restored.collect()
    }
}

/// Returns an issue if a member's database file has been replaced by another file.
pub(super) fn replaced(members: &Members, now: Timestamp, member: &Member) -> Option<Issue> {
    let host = &member.host;
    let report = members.fresh(now, host)?;
    let displacement = report.displacement.as_deref()?;
    let what = text!(
        "A database file on {:address} was replaced while in use",
        host
    );
    let remedy = Text::from(
        "To keep the data that the server is using now, move the new file out of the database \
         directory. To use the new file, restart ovn-ic-db on that node.",
    );
    let (kind, severity) = (FindingKind::FileReplaced, Severity::Critical);
    let mut issue = issue(kind, severity, "replaced", host, what, remedy);
    issue.effect =
        Text::from("After a restart, this server has only the data that is in the new file.");
    issue.evidence = text!("{}.", displacement);
    issue.commands = vec![with_path(host, "ls -l", &report.directory, "/etc/ovn")];
    Some(issue)
}

/// Returns an issue if a member cannot sync the directory of its databases. The server works, so `health` passes.
pub(super) fn unsynced(members: &Members, now: Timestamp, member: &Member) -> Option<Issue> {
    let host = &member.host;
    let (directory, error) = members.fresh(now, host)?.unsynced_directory.as_ref()?;
    let what = text!(
        "The database directory on {:address} cannot be synced",
        host
    );
    let remedy = Text::from(
        "Move the databases to a local file system, or let the server's user read the directory. \
         Then restart ovn-ic-db on that node.",
    );
    let (kind, severity) = (FindingKind::DirectoryUnsynced, Severity::Warning);
    let mut issue = issue(kind, severity, "unsynced", host, what, remedy);
    issue.effect = Text::from(
        "A power failure can undo the creation or compaction of a database file, and so lose the writes since then.",
    );
    issue.evidence = text!("{:code}: {}.", directory, error);
    let commands = ["df -T", "ls -ld"].map(|line| with_path(host, line, directory, "/etc/ovn"));
    issue.commands = commands.into();
    Some(issue)
}
