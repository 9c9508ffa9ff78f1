//! Names the local backup that can repair a loss, and passes the ports of a restore between the members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ic_paths::findings::joining::may_be_after_loss;
use ic_view::finding::{Issue, shell_argument};
use ic_view::view::{Command, FindingKind, Timestamp};

use super::Observer;
use crate::hold;
use crate::reports::backups::{BackupStatus, Restore, RestoredPort};
use crate::reports::member::MemberReport;
use crate::time::Time;

/// How long a restore stays in the report. The members of a rebuilt cluster join after it.
const REPORT_TIME: Duration = Duration::from_secs(300);
/// Maximum number of members whose last restore is known. At the limit, all are forgotten.
const MAX_MEMBERS: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Backups {
    status: Arc<BackupStatus>,
    /// The last restore that this server was told of.
    restore: Option<Restore>,
    /// The ID of the last restore that each other member has reported.
    reported: BTreeMap<String, Timestamp>,
}

impl Observer {
    /// Sets the state of this node's own backups.
    pub fn set_backups(&mut self, status: Arc<BackupStatus>) {
        self.backups.status = status;
    }

    /// Records the ports that a restore has brought back.
    pub fn ports_restored(&mut self, now: Timestamp, ports: Vec<RestoredPort>) {
        if !ports.is_empty() {
            self.deleted_switches.watch_restored(now, &ports);
            self.backups.restore = Some(Restore { id: now, ports });
        }
    }

    /// Takes the restore out of another member's report.
    pub(super) fn take_restore(&mut self, now: Timestamp, report: &mut MemberReport) {
        let Some(restore) = report.restore.take() else {
            return;
        };
        let reported = &mut self.backups.reported;
        if reported.len() >= MAX_MEMBERS {
            reported.clear();
        }
        if reported.insert(report.host.clone(), restore.id) != Some(restore.id) {
            self.deleted_switches.watch_restored(now, &restore.ports);
        }
    }

    pub(super) fn restore_to_report(&self, now: Timestamp) -> Option<Restore> {
        let restore = self.backups.restore.as_ref();
        restore
            .filter(|restore| now.since(restore.id) <= REPORT_TIME)
            .cloned()
    }

    /// Returns the path of this node's newest backup that has all missing switches.
    ///
    /// If their names are unknown, only the very newest backup can show that something is missing. An older one may have
    /// switches that were deleted on purpose.
    pub(super) fn backup_to_restore(&self) -> Option<&str> {
        let (missing, usable) = (self.missing_switches(), &self.backups.status.usable);
        let backup = if missing.is_empty() {
            let is_missing = |name: &String| !self.contents.has_switch(name);
            usable
                .last()
                .filter(|newest| newest.switches.iter().any(is_missing))
        } else {
            let mut newest_first = usable.iter().rev();
            newest_first.find(|backup| missing.iter().all(|name| backup.switches.contains(name)))
        };
        backup.map(|backup| backup.path.as_str())
    }

    /// Replaces the placeholder in each command that restores a backup, if this node or another one has a suitable one.
    pub(super) fn name_backup(&self, now: Timestamp, issues: &mut [Issue]) {
        let placeholder = hold::issue::restore().line;
        // Zones that have restarted after a loss are not held, and only lack their ports.
        for issue in issues
            .iter_mut()
            .filter(|issue| issue.kind == FindingKind::NoPort)
        {
            if may_be_after_loss(&self.contents) && self.host_with_backup(now).is_some() {
                let line = format!("{placeholder}  # if the databases were lost");
                issue.commands.insert(0, Command::new("", line));
            }
        }
        for command in issues.iter_mut().flat_map(|issue| &mut issue.commands) {
            if let Some(comment) = command.line.strip_prefix(&placeholder)
                && let Some((host, path)) = self.host_with_backup(now)
            {
                let line = format!("ovn-ic-db restore {}{comment}", shell_argument(path));
                *command = Command::new(host, line);
            }
        }
    }

    /// Returns a node with a suitable backup, and its path. The host is empty for a standalone server.
    fn host_with_backup(&self, now: Timestamp) -> Option<(&str, &str)> {
        let mut others = self
            .members
            .fresh_reports(now)
            .filter(|report| report.host != self.host);
        match self.backup_to_restore() {
            Some(path) if self.members.members(now).len() <= 1 => Some(("", path)),
            Some(path) => Some((&self.host, path)),
            None => others
                .find_map(|report| Some((&*report.host, report.backup_to_restore.as_deref()?))),
        }
    }
}
