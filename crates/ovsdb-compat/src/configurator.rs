//! Applies the configuration to the running server: at startup, on `ovsdb-server/reload`, and for the control commands
//! that add and remove databases and remotes (ovsdb-server(1)).

use std::collections::BTreeMap;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;

use super::opening::{OpenDatabase, Opener};
use crate::configuration::{
    self, Configuration, DatabaseConfig, MAX_SIZE, ServiceModel, SyncConfig, Upstream,
    parse_argument,
};
use crate::replication::standby::BackupRole;

pub enum ConfigSource {
    /// The file of `--config-file`.
    File(PathBuf),
    /// The file in which a worker saves its configuration. After a crash the next worker reads it.
    Saved(Mutex<std::fs::File>),
    /// No file: the command line and control commands set the configuration.
    None,
}

/// The open databases, by their names.
#[derive(Default)]
struct ServedDatabases {
    databases: BTreeMap<String, ServedEntry>,
}

struct ServedEntry {
    /// The name in the configuration: that of a file, or of a relay's database.
    given: String,
    config: DatabaseConfig,
    opened: OpenDatabase,
}

/// The owner of the server's configuration.
pub struct Configurator {
    opener: Opener,
    source: ConfigSource,
    served: AsyncMutex<ServedDatabases>,
}

impl Configurator {
    /// Creates a configurator without databases.
    pub fn new(opener: Opener, source: ConfigSource) -> Arc<Configurator> {
        Arc::new(Configurator {
            opener,
            source,
            served: AsyncMutex::default(),
        })
    }

    /// Returns the context for opening databases.
    pub fn opener(&self) -> &Opener {
        &self.opener
    }

    /// Checks that control commands can change the configuration.
    ///
    /// # Errors
    /// The message of `ovsdb-server`, if the configuration is that of `--config-file`.
    pub fn check_commands(&self) -> Result<(), String> {
        match &self.source {
            ConfigSource::File(path) => Err(format!(
                "Update the {} and use ovsdb-server/reload instead",
                path.display()
            )),
            _ => Ok(()),
        }
    }

    /// Applies the configuration in the file, or `default` if there is none. Returns whether all of it was applied. The
    /// reasons for a failure are in the log.
    pub async fn configure(&self, default: Configuration) -> bool {
        let configuration = match self.load().await {
            Ok(Some(loaded)) => loaded,
            Ok(None) => default,
            Err(()) => return false,
        };
        self.apply(configuration).await
    }

    /// Reads and applies the configuration file again (`ovsdb-server/reload`).
    ///
    /// # Errors
    /// The messages of `ovsdb-server`.
    pub async fn reload(&self) -> Result<(), String> {
        if !matches!(self.source, ConfigSource::File(_)) {
            return Err("Configuration file was not specified on command line".to_owned());
        }
        if self.configure(Configuration::default()).await {
            Ok(())
        } else {
            Err("Configuration failed.  See the log file for details.".to_owned())
        }
    }

    /// Reads the configuration from its file. Returns `None` if there is no file, or nothing is saved yet. Logs errors.
    async fn load(&self) -> Result<Option<Configuration>, ()> {
        let text = match &self.source {
            ConfigSource::None => return Ok(None),
            ConfigSource::Saved(file) => match read_saved(&mut file.lock()) {
                Ok(text) if text.is_empty() => return Ok(None),
                read => read,
            },
            ConfigSource::File(path) => {
                let (path, shown) = (path.clone(), path.display().to_string());
                let read = tokio::task::spawn_blocking(move || read_file(&path)).await;
                match read.map_err(io::Error::other).flatten() {
                    Ok(text) => {
                        tracing::info!("loading configuration from '{shown}'");
                        Ok(text)
                    }
                    Err(error) => {
                        tracing::error!("failed to open configuration file '{shown}': {error}");
                        return Err(());
                    }
                }
            }
        };
        let text = text.map_err(|error| {
            tracing::error!("the saved configuration cannot be read: {error}");
        })?;
        let mut warnings = Vec::new();
        let parsed = configuration::parse(&text, &mut warnings);
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        parsed.map(Some).map_err(|lines| {
            for line in lines {
                tracing::warn!("{line}");
            }
            if let ConfigSource::File(path) = &self.source {
                tracing::warn!("failed to load configuration from {}", path.display());
            }
        })
    }

    async fn apply(&self, configuration: Configuration) -> bool {
        let standbys = &self.opener.standbys;
        if let Some(from) = &configuration.sync.from {
            standbys.set_active_server(from);
        }
        if let Some(exclude) = &configuration.sync.exclude {
            standbys.set_excluded_tables(exclude);
        }
        let mut served = self.served.lock().await;
        let databases_applied = self
            .apply_databases(&mut served, configuration.databases)
            .await;
        if !databases_applied {
            tracing::warn!("failed to configure databases");
        }
        let reconciler = &self.opener.context.remote_reconciler;
        reconciler.set_named(configuration.remotes);
        let reconciled = reconciler.reconcile().await;
        if let Err(error) = &reconciled {
            tracing::warn!("failed to configure remotes: {error}");
        }
        self.save(&served);
        databases_applied && reconciled.is_ok()
    }

    /// Closes, changes and opens databases until they are as configured. Returns whether all could be opened.
    async fn apply_databases(
        &self,
        served: &mut ServedDatabases,
        mut wanted: BTreeMap<String, DatabaseConfig>,
    ) -> bool {
        self.remove_closed_entries(served);
        let names: Vec<String> = served.databases.keys().cloned().collect();
        for name in names {
            let Some(entry) = served.databases.get_mut(&name) else {
                continue;
            };
            let config = wanted.get(&entry.given);
            let stays_open =
                config.is_some_and(|config| entry.opened.model.can_become(config.model));
            if !stays_open {
                let reason = match config {
                    None => format!("database {name} removed from configuration"),
                    Some(_) => format!("service model changed for database {name}"),
                };
                tracing::info!("{reason}");
                if let Some(entry) = served.databases.remove(&name) {
                    self.opener.close(&entry.opened).await;
                }
                continue;
            }
            if let Some(config) = wanted.remove(&entry.given) {
                self.change(entry, &name, config);
            }
        }
        let mut all_opened = true;
        for (given, config) in wanted {
            if let Err(error) = self.open(served, &given, config).await {
                tracing::warn!("failed to open database '{given}': {error}");
                all_opened = false;
            }
        }
        all_opened
    }

    /// Applies a new configuration to an open database.
    fn change(&self, entry: &mut ServedEntry, name: &str, config: DatabaseConfig) {
        if let Some(model) = config.model {
            entry.opened.model = model;
        }
        if let (Some(relay), Some(source)) = (&entry.opened.relay, &config.source) {
            let settings = self.opener.settings(source);
            relay.set(move |present| *present = settings);
        }
        let is_standalone = matches!(
            entry.opened.model,
            ServiceModel::Standalone | ServiceModel::ActiveBackup
        );
        if is_standalone && let Err(error) = self.opener.set_standby(name, &config) {
            tracing::warn!("{error}");
        }
        entry.config = config;
    }

    async fn open(
        &self,
        served: &mut ServedDatabases,
        given: &str,
        mut config: DatabaseConfig,
    ) -> Result<(), String> {
        let path = self.opener.working_dir.join(given);
        let is_relay = config.model == Some(ServiceModel::Relay);
        let mut entries = served.databases.values();
        if !is_relay && entries.any(|entry| entry.opened.is_same_file(&path)) {
            return Err(format!("ovsdb error: {given}: already open"));
        }
        let opened = self.opener.open(given, &config).await?;
        config.model = Some(opened.model);
        let name = opened.name.clone();
        let given = given.to_owned();
        served.databases.insert(
            name,
            ServedEntry {
                given,
                config,
                opened,
            },
        );
        Ok(())
    }

    /// Removes the entries of clustered databases that were closed when their server left the cluster.
    fn remove_closed_entries(&self, served: &mut ServedDatabases) {
        let databases = &self.opener.context.databases;
        served
            .databases
            .retain(|name, entry| entry.opened.relay.is_some() || databases.get(name).is_some());
    }

    /// Opens a database, for `ovsdb-server/add-db`.
    ///
    /// # Errors
    /// The messages of `ovsdb-server`.
    pub async fn add_database(&self, text: &str) -> Result<(), String> {
        self.check_commands()?;
        let mut served = self.served.lock().await;
        self.remove_closed_entries(&mut served);
        let (given, config) = parse_argument(text, &self.sync());
        self.open(&mut served, &given, config).await?;
        self.save(&served);
        drop(served);
        // Remotes may be listed in this database. Errors are in the log.
        let _ = self.opener.context.remote_reconciler.reconcile().await;
        Ok(())
    }

    /// Closes a database, for `ovsdb-server/remove-db`.
    ///
    /// # Errors
    /// The messages of `ovsdb-server`.
    pub async fn remove_database(&self, name: &str) -> Result<(), String> {
        self.check_commands()?;
        let mut served = self.served.lock().await;
        self.remove_closed_entries(&mut served);
        if name.starts_with('_') && self.opener.context.service.database(name).is_some() {
            return Err("Cannot remove reserved database.".to_owned());
        }
        let Some(entry) = served.databases.remove(name) else {
            return Err("Failed to find the database.".to_owned());
        };
        tracing::info!("removing {name} database by user request");
        self.opener.close(&entry.opened).await;
        self.save(&served);
        Ok(())
    }

    /// Saves the current configuration for the next worker, if there is a file for it.
    pub async fn save_now(&self) {
        let served = self.served.lock().await;
        self.save(&served);
    }

    /// Changes the connection options of all relays.
    pub async fn set_relay_sources(&self, change: impl Fn(&mut Upstream)) {
        let mut served = self.served.lock().await;
        for entry in served.databases.values_mut() {
            if let (Some(relay), Some(source)) = (&entry.opened.relay, &mut entry.config.source) {
                change(source);
                let settings = self.opener.settings(source);
                relay.set(move |present| *present = settings);
            }
        }
        self.save(&served);
    }

    /// Returns the replication settings for all databases.
    fn sync(&self) -> SyncConfig {
        let standbys = &self.opener.standbys;
        let members = standbys.members();
        SyncConfig {
            from: standbys.active_server(),
            exclude: standbys.excluded_tables(),
            backup: members
                .iter()
                .any(|(_, role, _)| *role == BackupRole::Backup),
        }
    }

    fn save(&self, served: &ServedDatabases) {
        let ConfigSource::Saved(file) = &self.source else {
            return;
        };
        let mut configuration = Configuration {
            remotes: self.opener.context.remote_reconciler.named(),
            databases: BTreeMap::new(),
            sync: self.sync(),
        };
        let standbys = self.opener.standbys.members();
        for (name, entry) in &served.databases {
            let mut config = entry.config.clone();
            // Control commands may have made a backup of it since it was configured.
            if let Some((_, role, source)) = standbys.iter().find(|(standby, ..)| standby == name) {
                let model = ServiceModel::ActiveBackup;
                config.model = Some(model);
                config.backup = *role == BackupRole::Backup;
                if let Some(source) = source {
                    let remotes = source.settings.remotes.text();
                    config.source = Some(Upstream::new(remotes, model));
                    config.exclude.clone_from(&source.excluded);
                }
            }
            configuration.databases.insert(entry.given.clone(), config);
        }
        let text = configuration::write(&configuration);
        if let Err(error) = write_saved(&mut file.lock(), &text) {
            tracing::error!("the configuration cannot be saved: {error}");
        }
    }
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    ovsdb_util::read_limited(std::fs::File::open(path)?, MAX_SIZE as u64)
}

fn read_saved(file: &mut std::fs::File) -> io::Result<Vec<u8>> {
    file.rewind()?;
    let mut text = Vec::new();
    file.take(MAX_SIZE as u64).read_to_end(&mut text)?;
    Ok(text)
}

/// Replaces the saved configuration. The write need not be atomic: the file has no name, and ends with the processes.
fn write_saved(file: &mut std::fs::File, text: &[u8]) -> io::Result<()> {
    file.set_len(0)?;
    file.rewind()?;
    file.write_all(text)
}
