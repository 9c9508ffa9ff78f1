//! Backs up the node's databases into a folder beside them.
//!
//! A backup reads committed versions, which are immutable, so no commit waits for it. A large one also runs at the lowest
//! priority. No failure ends the server: it becomes a finding, and the backup is tried again.

pub mod contents;
mod files;
mod folder;
pub mod restored_ports;
mod retention;
mod schedule;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Result, anyhow};
use ic_files::hold_mark;
use ic_observer::reports::backups::{BackupStatus, RestoredPort};
use ic_schemas::IcDatabase;
use ic_view::view::{FindingKind, Timestamp, View};
use ovsdb_engine::Version;
use ovsdb_util::blocking::{are_many_rows, spawn_blocking_work};
use ovsdb_util::{panics, text, ticks};

use self::contents::{Digest, Outline, has_data, has_important_change};
use self::folder::Folder;
use self::schedule::{MINUTE, Schedule, Scope};
use crate::clock::{time_of_day, timestamp};
use crate::observed_server::ObservedServer;
use crate::view::InterconnectionHandle;

/// Time between two looks at the data.
const TICK: Duration = Duration::from_secs(1);
/// Time after which a backup that has not ended counts as failed.
const HANG_TIME: Duration = Duration::from_secs(300);
/// The nice value of the thread that makes a backup.
const LOWEST_PRIORITY: i32 = 19;

/// The state of the task that makes the backups.
pub(crate) struct Backups {
    /// If false, the existing backups are only listed.
    is_enabled: bool,
    servers: Vec<(IcDatabase, Arc<ObservedServer>)>,
    interconnection: InterconnectionHandle,
    folder: Folder,
    /// `None` until both databases have been served.
    schedule: Option<Schedule>,
    /// The data at the last look, or `None` if it was not served.
    seen: Option<[Version; 2]>,
    /// The time of the last look. A change is dated to it, as it happened after that.
    last_look: Timestamp,
    next_scan: Timestamp,
    /// Why the last backup that was due has failed. `None` if it has not.
    failure: Option<String>,
    /// Whether the log says that the backups are suspended.
    is_suspended: bool,
    /// The ports of the backup that the server has started from, until the view has them.
    restored_ports: Vec<RestoredPort>,
}

impl Backups {
    pub(crate) fn new(
        is_enabled: bool,
        directory: &Path,
        servers: Vec<(IcDatabase, Arc<ObservedServer>)>,
        interconnection: InterconnectionHandle,
        restored_ports: Vec<RestoredPort>,
    ) -> Backups {
        Backups {
            is_enabled,
            servers,
            interconnection,
            folder: Folder::new(directory),
            schedule: None,
            seen: None,
            last_look: timestamp(),
            next_scan: 0,
            failure: None,
            is_suspended: false,
            restored_ports,
        }
    }

    /// Runs until the task is aborted.
    pub(crate) async fn run(mut self) {
        let interconnection = self.interconnection.clone();
        loop {
            let (now, served) = (timestamp(), self.served());
            if self.has_work(now, served.as_ref()) {
                let mut job = spawn_blocking_work(move || {
                    panics::catch(|| self.look(now, served));
                    self
                });
                let done = tokio::time::timeout(HANG_TIME, &mut job).await;
                let done = match done {
                    Ok(done) => done,
                    Err(_) => {
                        report_hang(&interconnection);
                        job.await
                    }
                };
                // The job fails only if the runtime is shutting down.
                let Ok(backups) = done else { return };
                self = backups;
            }
            self.last_look = now;
            ticks::pause(TICK).await;
        }
    }

    /// Returns the data of both databases, or `None` while one of them may be incomplete.
    fn served(&self) -> Option<[Version; 2]> {
        let versions = self.servers.iter().map(|(database, server)| {
            // Without a leader, a member that has just started may not have applied its whole log.
            let member = server.members.get(database.database());
            let is_served = member.is_none_or(|member| member.status().leader.is_some())
                && server.accepts.load(Ordering::Acquire)
                && server.expected_by.get().is_none();
            let database = server.service.database(database.database());
            Some(database.filter(|_| is_served)?.committed().version.clone())
        });
        versions.collect::<Option<Vec<_>>>()?.try_into().ok()
    }

    /// Returns whether a look can find anything. An idle server thus wakes no other thread.
    fn has_work(&self, now: Timestamp, served: Option<&[Version; 2]>) -> bool {
        let is_same = |(old, new): (&Version, &Version)| {
            (old.sequence(), old.id()) == (new.sequence(), new.id())
                && Arc::ptr_eq(old.schema(), new.schema())
        };
        let has_changed = match (&self.seen, served) {
            (Some(seen), Some(served)) => !seen.iter().zip(served).all(is_same),
            (seen, served) => seen.is_some() != served.is_some(),
        };
        has_changed || now >= self.next_scan || served.is_some() && self.due(now).is_some()
    }

    fn due(&self, now: Timestamp) -> Option<Scope> {
        let schedule = self.schedule.as_ref().filter(|_| self.is_enabled)?;
        schedule.due(now)
    }

    /// Notes what has changed, and makes a backup if one is due. Blocks.
    fn look(&mut self, now: Timestamp, served: Option<[Version; 2]>) {
        let former = std::mem::replace(&mut self.seen, served.clone());
        let mut has_change = false;
        if now >= self.next_scan {
            self.next_scan = now + MINUTE;
            let newest = self.folder.newest().cloned();
            // A backup that is due scans again, and reports the error.
            let _ = self.folder.scan();
            has_change = newest.as_ref() != self.folder.newest();
            self.publish();
        }
        let Some(versions) = served else { return };
        self.report_restored_ports(&versions[0]);
        has_change |= former.is_none_or(|former| {
            let mut pairs = former.iter().zip(&versions);
            pairs.any(|(old, new)| has_important_change(old, new))
        });
        let age = self
            .folder
            .last_time()
            .and_then(|time| time_of_day().checked_sub(time));
        let schedule = self
            .schedule
            .get_or_insert_with(|| Schedule::new(self.last_look, age));
        if has_change {
            schedule.note_important_change(self.last_look);
        }
        if let Some(scope) = self.due(now) {
            self.attempt(now, &versions, scope);
            self.publish();
        }
    }

    fn report_restored_ports(&mut self, northbound: &Version) {
        let ports = std::mem::take(&mut self.restored_ports);
        let is_member = |(database, server): &(IcDatabase, Arc<ObservedServer>)| {
            server.members.get(database.database()).is_some()
        };
        // A node that joins a cluster ignores its own files.
        if !self.servers.iter().any(is_member) || hold_mark::is_of_backup(northbound) {
            self.interconnection.add_restored_ports(ports);
        }
    }

    fn attempt(&mut self, now: Timestamp, versions: &[Version; 2], scope: Scope) {
        // On a busy machine, even a short job would take long at the lowest priority.
        let is_long = are_many_rows(versions.iter().map(Version::row_count).sum());
        let work = || self.back_up(versions, scope);
        let outcome = if is_long {
            at_low_priority(work)
        } else {
            panics::catch(work)
        };
        let outcome =
            outcome.unwrap_or_else(|| Err(anyhow!("internal error; see the server's log")));
        if let Some(schedule) = &mut self.schedule {
            match outcome {
                Ok(Some(scope)) => schedule.note_current(now, scope),
                Ok(None) | Err(_) => schedule.postpone(timestamp()),
            }
        }
        let failure = outcome
            .err()
            .map(|error| text::line(&format!("{error:#}")).into_owned());
        if let Some(failure) = failure.as_ref().filter(|_| self.failure.is_none()) {
            let db = IcDatabase::Northbound.short();
            tracing::warn!(
                db,
                "backup failed, and is tried again each minute: {failure}"
            );
        }
        self.failure = failure;
    }

    /// Makes a backup if the data differs from the last one within `scope`. Returns how far the last backup is then
    /// known to have the data, or `None` if the backups are suspended.
    fn back_up(&mut self, versions: &[Version; 2], mut scope: Scope) -> Result<Option<Scope>> {
        let db = IcDatabase::Northbound.short();
        self.folder.scan()?;
        let last = self.folder.last_outline();
        if last.is_some_and(|last| is_incomplete(versions, last, &self.interconnection.view())) {
            if !std::mem::replace(&mut self.is_suspended, true) {
                tracing::info!(
                    db,
                    "no backup is made while the databases are empty or lack transit switches"
                );
            }
            return Ok(None);
        }
        self.is_suspended = false;
        let digest = Digest::of(versions);
        if self
            .folder
            .digest()
            .is_none_or(|last| last.differs_from(digest, scope))
        {
            let path = self.folder.add(versions, digest)?;
            tracing::info!(db, "{}: backup saved", path.display());
            scope = Scope::Anything;
        }
        self.folder.prune()?;
        Ok(Some(scope))
    }

    fn publish(&self) {
        self.interconnection.set_backups(BackupStatus {
            last: self.folder.last_time(),
            failure: self.failure.clone(),
            usable: self.folder.usable(),
        });
    }
}

/// Returns whether a backup of this data would only push out the ones that can repair it. `last` is the newest of those.
///
/// The mark does not tell, as a sound database can keep it for good. Nor does a held zone alone, which may be a stray one.
fn is_incomplete([northbound, southbound]: &[Version; 2], last: &Outline, view: &View) -> bool {
    let outline = Outline::of(northbound);
    let is_empty = !has_data(northbound) && !has_data(southbound);
    let mut findings = view.findings.iter().chain(&view.pending);
    let is_holding = findings.any(|finding| finding.kind == FindingKind::EmptyDatabase);
    is_empty || is_holding && (!view.missing_switches.is_empty() || outline.lacks_switch_of(last))
}

fn report_hang(interconnection: &InterconnectionHandle) {
    let failure = format!("it has not ended after {} s", HANG_TIME.as_secs());
    tracing::warn!(
        db = IcDatabase::Northbound.short(),
        "backup failed: {failure}"
    );
    interconnection.set_backups(BackupStatus {
        failure: Some(failure),
        ..BackupStatus::clone(&interconnection.backups())
    });
}

/// Does work on a new thread that yields the CPU to all others, or on this one if no thread can be started. A pool's
/// thread would not do, as it could not raise its priority again. Returns `None` after a panic.
fn at_low_priority<T: Send>(mut work: impl FnMut() -> T + Send) -> Option<T> {
    let done = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("backup".to_owned());
        let thread = thread.spawn_scoped(scope, || {
            // On Linux, this affects only the calling thread. The work is done in any case.
            let _ = rustix::process::setpriority_process(None, LOWEST_PRIORITY);
            panics::catch(&mut work)
        });
        Some(thread.ok()?.join().ok().flatten())
    });
    done.unwrap_or_else(|| panics::catch(work))
}

#[cfg(test)]
mod tests {
    use ic_files::json_record;
    use ic_rows::testing::databases::version;
    use ic_schemas::SchemaPolicy;
    use ovsdb::Uuid;
    use serde_json::json;

    use super::*;

    #[test]
    fn backups_resume_when_zones_use_a_new_database_without_a_former_switch() -> Result<()> {
        let [northbound, southbound] = IcDatabase::BOTH.map(|it| version(it, SchemaPolicy::Newest));
        let named = |table: &str| json!({table: {Uuid::new_v4().to_string(): {"name": "a"}}});
        let lost = json_record::apply(hold_mark::renewed(&northbound)?, &named("Transit_Switch"))?;
        let (last, view) = (Outline::of(&lost), View::default());
        let northbound = hold_mark::renewed(&northbound)?;
        let used = json_record::apply(southbound.clone(), &named("Availability_Zone"))?;
        assert!(is_incomplete(
            &[northbound.clone(), southbound],
            &last,
            &view
        ));
        assert!(!is_incomplete(&[northbound, used], &last, &view));
        Ok(())
    }
}
