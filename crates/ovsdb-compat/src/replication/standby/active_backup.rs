//! The databases of a server that can be active or backup, and the control socket commands for them (ovsdb-server(1),
//! "Active-Backup Commands").

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::{ExcludedTables, Replication};
use crate::replication::upstream::{SourceRemotes, UpstreamConfig};
use ovsdb_server::service::Service;

/// What a backup replicates.
#[derive(Debug, Clone)]
pub struct ActiveServer {
    /// How to connect to the active server.
    pub settings: UpstreamConfig,
    /// The tables that are not replicated, in the format of [`ExcludedTables::parse`]. `None` excludes no table.
    pub excluded: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupRole {
    /// Clients can write to it.
    Active,
    /// It replicates an active server, and is read-only.
    Backup,
}

/// A database that can be active or backup.
struct BackupEntry {
    /// What the database replicates as a backup. Can be `None` while it is active.
    source: Option<ActiveServer>,
    /// `None` while the database is active.
    replication: Option<Replication>,
    /// Number of replications that were started. It identifies the one that reports a failure, which may have been
    /// replaced already.
    generation: u64,
}

struct State {
    /// The active server from a command or the command line, for all databases.
    source: Option<String>,
    /// The excluded tables from a command or the command line, for all databases.
    excluded: Option<String>,
    /// How to connect to the active server that a command names. The remotes are not used.
    template: UpstreamConfig,
    entries: BTreeMap<String, BackupEntry>,
}

/// All databases of a server that can be active or backup.
pub struct ActiveBackup {
    weak_self: Weak<ActiveBackup>,
    service: Arc<Service>,
    /// Parses the remotes that a command names.
    parse_remotes: Box<dyn Fn(&str) -> SourceRemotes + Send + Sync>,
    /// Whether all backups become active when the replication of one fails.
    fail_together: bool,
    /// Cancelled when the server stops. It ends all replications, also those that start later.
    stop: CancellationToken,
    state: Mutex<State>,
}

impl std::fmt::Debug for ActiveBackup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let state = self.state.lock();
        f.debug_struct("ActiveBackup")
            .field("members", &state.entries.keys())
            .finish_non_exhaustive()
    }
}

impl ActiveBackup {
    /// Returns an empty list. `fail_together` makes all backups active when the replication of one fails, as
    /// `ovsdb-server` does unless it has a configuration file. `parse_remotes` parses the remotes that commands name.
    pub fn new(
        service: Arc<Service>,
        fail_together: bool,
        parse_remotes: impl Fn(&str) -> SourceRemotes + Send + Sync + 'static,
    ) -> Arc<ActiveBackup> {
        Arc::new_cyclic(|weak_self| ActiveBackup {
            weak_self: weak_self.clone(),
            service,
            state: Mutex::new(State {
                source: None,
                excluded: None,
                template: UpstreamConfig::new(parse_remotes("")),
                entries: BTreeMap::new(),
            }),
            parse_remotes: Box::new(parse_remotes),
            fail_together,
            stop: CancellationToken::new(),
        })
    }

    /// Sets the role of a standalone database of the service. `None` makes it writable, and removes it from the list. A
    /// replication with the same remotes and excluded tables is not restarted. Fails if the service has no such
    /// database, or if a backup has no active server.
    pub fn set(
        &self,
        name: &str,
        new_role: Option<(BackupRole, Option<ActiveServer>)>,
    ) -> Result<(), String> {
        let mut state = self.state.lock();
        self.set_locked(&mut state, name, new_role)
    }

    /// Removes a database that is being closed from the list. A backup stays read-only.
    pub fn remove(&self, name: &str) {
        self.state.lock().entries.remove(name);
    }

    /// Ends all replications for good, as the server stops. The backups stay read-only.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    fn set_locked(
        &self,
        state: &mut State,
        name: &str,
        new_role: Option<(BackupRole, Option<ActiveServer>)>,
    ) -> Result<(), String> {
        let Some((role, source)) = new_role else {
            if let Some(mut entry) = state.entries.remove(name) {
                entry.promote();
            }
            return Ok(());
        };
        let entry = state.entries.entry(name.to_owned()).or_insert(BackupEntry {
            source: None,
            replication: None,
            generation: 0,
        });
        let previous = std::mem::replace(&mut entry.source, source);
        match (role, &entry.source) {
            (BackupRole::Active, _) => entry.promote(),
            (BackupRole::Backup, None) => return Err(format!("{name}: a backup needs a source")),
            (BackupRole::Backup, Some(source)) => {
                if previous.is_some_and(|previous| previous.excluded == source.excluded)
                    && let Some(replication) = &entry.replication
                    // `set_active_server` changes the entry's remotes, but not those in use.
                    && replication.has_remotes(&source.settings.remotes)
                {
                    let settings = source.settings.clone();
                    replication.set(move |current| *current = settings);
                    return Ok(());
                }
                // Dropped first, so that two replications never write at once.
                entry.replication = None;
                entry.generation += 1;
                let source = source.clone();
                entry.replication = Some(self.start(name, entry.generation, source)?);
            }
        }
        Ok(())
    }

    fn start(
        &self,
        name: &str,
        generation: u64,
        source: ActiveServer,
    ) -> Result<Replication, String> {
        let database = self.service.database(name);
        let database = database.ok_or_else(|| format!("{name}: no such database"))?;
        let excluded = source.excluded.as_deref().unwrap_or_default();
        let excluded = ExcludedTables::parse(excluded, name);
        let (weak_self, of) = (self.weak_self.clone(), name.to_owned());
        let on_failure = Box::new(move || {
            if let Some(this) = weak_self.upgrade() {
                this.replication_failed(&of, generation);
            }
        });
        let own_server_id = self.service.id();
        Ok(Replication::start(
            &database,
            own_server_id,
            source.settings,
            excluded,
            &self.stop,
            on_failure,
        ))
    }

    /// Makes a database active whose replication has failed.
    fn replication_failed(&self, name: &str, generation: u64) {
        let mut state = self.state.lock();
        let Some(entry) = state.entries.get_mut(name) else {
            return;
        };
        if entry.generation != generation || entry.replication.is_none() || self.stop.is_cancelled()
        {
            return;
        }
        entry.promote();
        if self.fail_together {
            state.entries.values_mut().for_each(BackupEntry::promote);
        }
    }

    /// Returns the role of a database, or `None` if it is not in the list.
    pub fn role(&self, name: &str) -> Option<BackupRole> {
        let state = self.state.lock();
        state.entries.get(name).map(BackupEntry::role)
    }

    /// Returns all databases in the list, with their roles and active servers.
    pub fn members(&self) -> Vec<(String, BackupRole, Option<ActiveServer>)> {
        let state = self.state.lock();
        let describe = |(name, entry): (&String, &BackupEntry)| {
            (name.clone(), entry.role(), entry.source.clone())
        };
        state.entries.iter().map(describe).collect()
    }

    /// Returns the reply to `ovsdb-server/sync-status`, in the format of `ovsdb-server`.
    pub fn sync_status(&self) -> String {
        let state = self.state.lock();
        let mut out = String::new();
        let names = self.service.known_names();
        for (i, name) in names.iter().enumerate() {
            let Some(entry) = state.entries.get(name) else {
                continue;
            };
            let (role, status) = match &entry.replication {
                Some(replication) => ("backup", replication.status()),
                None => ("active", String::new()),
            };
            out.push_str(&format!("database: {name}\nstate: {role}\n{status}"));
            if i + 1 < names.len() {
                out.push('\n');
            }
        }
        if state.entries.is_empty() {
            out.push_str("state: active\n");
        }
        out
    }

    /// Implements `ovsdb-server/set-active-ovsdb-server`. The new server is used from the next start of a replication.
    pub fn set_active_server(&self, source: &str) {
        let mut state = self.state.lock();
        state.source = Some(source.to_owned());
        let remotes = (self.parse_remotes)(source);
        let template = state.template.clone();
        for entry in state.entries.values_mut() {
            match &mut entry.source {
                Some(source) => source.settings.remotes = remotes.clone(),
                None => {
                    entry.source = Some(ActiveServer {
                        settings: from_template(&template, remotes.clone()),
                        excluded: None,
                    });
                }
            }
        }
    }

    /// Implements `ovsdb-server/get-active-ovsdb-server`.
    pub fn active_server(&self) -> Option<String> {
        self.state.lock().source.clone()
    }

    /// Implements `ovsdb-server/connect-active-ovsdb-server`, which makes all standalone databases backups. Those that
    /// are backups already reconnect if their source has changed. Returns the command's reply.
    pub fn connect(&self) -> String {
        let mut state = self.state.lock();
        let Some(source) = state.source.clone() else {
            return "Unable to connect: active server is not specified.\n".to_owned();
        };
        let default = ActiveServer {
            settings: from_template(&state.template, (self.parse_remotes)(&source)),
            excluded: state.excluded.clone(),
        };
        for name in self.service.standalone_names() {
            let entry = state.entries.get(&name);
            let configured = entry.and_then(|entry| entry.source.clone());
            let source = configured.unwrap_or_else(|| default.clone());
            let new_role = Some((BackupRole::Backup, Some(source)));
            if let Err(error) = self.set_locked(&mut state, &name, new_role) {
                tracing::error!("{error}");
            }
        }
        String::new()
    }

    /// Implements `ovsdb-server/disconnect-active-ovsdb-server`, which makes all backups active.
    pub fn disconnect(&self) {
        let mut state = self.state.lock();
        state.entries.values_mut().for_each(BackupEntry::promote);
    }

    /// Implements `ovsdb-server/set-sync-exclude-tables`. Backups restart their replication if the list has changed.
    pub fn set_excluded_tables(&self, list: &str) {
        let mut state = self.state.lock();
        state.excluded = Some(list.to_owned());
        let names: Vec<String> = state.entries.keys().cloned().collect();
        for name in names {
            let Some(entry) = state.entries.get(&name) else {
                continue;
            };
            let (role, mut source) = (entry.role(), entry.source.clone());
            if let Some(source) = &mut source {
                source.excluded = Some(list.to_owned());
            }
            if let Err(error) = self.set_locked(&mut state, &name, Some((role, source))) {
                tracing::error!("{error}");
            }
        }
    }

    /// Implements `ovsdb-server/get-sync-exclude-tables`.
    pub fn excluded_tables(&self) -> Option<String> {
        self.state.lock().excluded.clone()
    }

    /// Implements `ovsdb-server/set-active-ovsdb-server-probe-interval`. `None` disables probes.
    pub fn set_probe_interval(&self, interval: Option<Duration>) {
        let mut state = self.state.lock();
        state.template.probe = interval;
        for entry in state.entries.values_mut() {
            if let Some(source) = &mut entry.source {
                source.settings.probe = interval;
            }
            if let Some(replication) = &entry.replication {
                replication.set(|settings| settings.probe = interval);
            }
        }
    }
}

impl BackupEntry {
    /// Makes the database active.
    fn promote(&mut self) {
        if let Some(replication) = self.replication.take() {
            replication.promote();
        }
    }

    fn role(&self) -> BackupRole {
        match self.replication {
            Some(_) => BackupRole::Backup,
            None => BackupRole::Active,
        }
    }
}

fn from_template(template: &UpstreamConfig, remotes: SourceRemotes) -> UpstreamConfig {
    UpstreamConfig {
        remotes,
        ..template.clone()
    }
}
