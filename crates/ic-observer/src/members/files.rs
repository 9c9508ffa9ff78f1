//! Database files that another program has deleted or replaced, that a migration has left behind, whose directory
//! cannot be synced, or whose backup fails.

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Member, Severity, Timestamp};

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

/// Returns an issue if a member cannot make a backup that is due.
pub(super) fn backup_failed(members: &Members, now: Timestamp, member: &Member) -> Option<Issue> {
    let host = &member.host;
    let report = members.fresh(now, host)?;
    let failure = report.backup_failure.as_deref()?;
    let what = text!("The automatic backup on {:address} has failed", host);
    let remedy = text!(
        "Free up disk space, or let the server's user write to `ovn_ic_backups`. The server tries again each minute."
    );
    let (kind, severity) = (FindingKind::BackupFailed, Severity::Warning);
    let mut issue = issue(kind, severity, "backup", host, what, remedy);
    issue.effect = Text::from("That node's backups may lack the latest changes.");
    issue.evidence = text!("{}.", failure);
    let commands =
        ["df -h", "ls -la"].map(|line| with_path(host, line, &report.directory, "/etc/ovn"));
    issue.commands = commands.into();
    Some(issue)
}

/// Returns an issue if a rebuild of a member's host would bring back the databases from the day of its migration.
pub(super) fn outdated_volume(members: &Members, now: Timestamp, member: &Member) -> Option<Issue> {
    let host = &member.host;
    let report = members.fresh(now, host).filter(|it| it.has_left_volume)?;
    let what = text!(
        "/var/lib/ovn on {:address} is another file system, and has outdated databases",
        host
    );
    let remedy = Text::from(
        "Move the current databases back from /etc/ovn, on one node at a time. If they are to stay there, move the \
         outdated files away.",
    );
    let (kind, severity) = (FindingKind::OutdatedVolume, Severity::Warning);
    let mut issue = issue(kind, severity, "volume", host, what, remedy);
    issue.effect = Text::from(
        "A host that is rebuilt around that file system serves those, and the zones delete all newer transit switches.",
    );
    if report.uses_node_script {
        issue.commands = MOVE_BACK.map(|it| Command::new(host, it.to_owned())).into();
    }
    Some(issue)
}

/// After a failed copy, the last command starts the server with its present files.
const MOVE_BACK: [&str; 3] = [
    "ovn-ic-db-node stop",
    "cp --backup=numbered -pRH /etc/ovn/ovn_ic_* /var/lib/ovn/ && sync && ovn-ic-db-node set OVN_DBDIR=/var/lib/ovn && \
     mv /etc/ovn/ovn_ic_* $(mktemp -d /etc/ovn/moved-XXXX)",
    "ovn-ic-db-node start",
];
