//! Opening and closing databases of any service model.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_file::{Disk, SyncPolicy};
use ovsdb_net::tls::SharedTls;
use ovsdb_raft::wire::transport;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_server::standalone::{BadRecordPolicy, DatabaseFile, TransactionIds};
use ovsdb_util::text::os_error_text;
use parking_lot::Mutex;

use super::{clustered, torn_tail};
use crate::configuration::{DatabaseConfig, ServiceModel, Upstream};
use crate::replication::relay::Relay;
use crate::replication::standby::{ActiveBackup, ActiveServer, BackupRole};
use crate::replication::upstream::{SourceRemotes, UpstreamConfig};

/// Maximum time that a relay's first data delays the start. Scripts expect the data as soon as the server is ready.
const RELAY_DATA_TIMEOUT: Duration = Duration::from_millis(500);

pub struct OpenDatabase {
    pub model: ServiceModel,
    pub name: String,
    /// The relay; `None` for other service models.
    pub relay: Option<Arc<Relay>>,
    /// The path of the file, and its device and inode when it was opened; `None` for a relay.
    identity: Option<(PathBuf, (u64, u64))>,
}

/// The context for opening databases.
pub struct Opener {
    /// The server that they are added to.
    pub context: Arc<ServerContext>,
    /// The databases of the service model active-backup.
    pub standbys: Arc<ActiveBackup>,
    /// When standalone files are synced.
    pub sync: SyncPolicy,
    /// The directory of relative file names.
    pub working_dir: PathBuf,
    /// The directory of relative socket paths.
    pub run_dir: PathBuf,
    /// The TLS keys for connections to other servers.
    pub keys: SharedTls,
    /// Log lines that are delayed until the server is ready; `None` once it is.
    pub delayed_lines: Mutex<Option<Vec<String>>>,
}

impl Opener {
    /// Opens a database. `given` is the name in the configuration: that of a file or of a relay's database.
    ///
    /// # Errors
    /// The messages of `ovsdb-server`.
    pub async fn open(&self, given: &str, config: &DatabaseConfig) -> Result<OpenDatabase, String> {
        match config.model {
            Some(ServiceModel::Relay) => self.open_relay(given, config).await,
            _ => self.open_file(given, config).await,
        }
    }

    async fn open_relay(
        &self,
        name: &str,
        config: &DatabaseConfig,
    ) -> Result<OpenDatabase, String> {
        let Some(source) = &config.source else {
            return Err(format!("ovsdb error: {name}: a relay needs a source"));
        };
        check_name(name)?;
        let settings = self.settings(source);
        let relay = Relay::start(&self.context.service, name, settings)
            .ok_or_else(|| format!("ovsdb error: {name}: duplicate database name"))?;
        relay.settle(RELAY_DATA_TIMEOUT).await;
        Ok(OpenDatabase {
            model: ServiceModel::Relay,
            name: name.to_owned(),
            relay: Some(relay),
            identity: None,
        })
    }

    /// Logs a line, or delays it until the server is ready.
    fn log_when_ready(&self, line: String) {
        match &mut *self.delayed_lines.lock() {
            Some(lines) => lines.push(line),
            None => tracing::info!("{line}"),
        }
    }

    /// Logs the delayed lines, once the server is ready. Scripts take any line before that for an error.
    pub fn log_delayed_lines(&self) {
        for line in self.delayed_lines.lock().take().into_iter().flatten() {
            tracing::info!("{line}");
        }
    }

    /// Returns the settings of connections to another server.
    pub fn settings(&self, source: &Upstream) -> UpstreamConfig {
        let mut settings =
            UpstreamConfig::new(SourceRemotes::parse(&source.remotes, &self.run_dir));
        settings.max_backoff = source.options.max_backoff;
        settings.probe = source.options.probe_interval;
        settings.keys = self.keys.clone();
        settings
    }

    async fn open_file(
        &self,
        given: &str,
        config: &DatabaseConfig,
    ) -> Result<OpenDatabase, String> {
        let path = self.working_dir.join(given);
        let inspect = {
            let (path, given) = (path.clone(), given.to_owned());
            move || inspect(&path, &given)
        };
        let inspected = tokio::task::spawn_blocking(inspect).await;
        let (clustered, identity) = inspected.map_err(|error| error.to_string())??;
        let found = match (clustered, config.model) {
            (true, _) => ServiceModel::Clustered,
            (false, Some(ServiceModel::ActiveBackup)) => ServiceModel::ActiveBackup,
            (false, _) => ServiceModel::Standalone,
        };
        if let Some(wanted) = config.model
            && wanted != found
        {
            let (found, wanted) = (found.name(), wanted.name());
            return Err(format!(
                "ovsdb error: {given}: database is {found} and not {wanted}"
            ));
        }
        let name = match found {
            ServiceModel::Clustered => self.open_member(&path).await?,
            _ => self.open_standalone(&path, given, config).await?,
        };
        Ok(OpenDatabase {
            model: found,
            name,
            relay: None,
            identity: Some((path, identity)),
        })
    }

    async fn open_member(&self, path: &Path) -> Result<String, String> {
        let transport = transport::TransportConfig {
            base_dir: self.run_dir.clone(),
            keys: self.keys.clone(),
            ..transport::TransportConfig::default()
        };
        let member = clustered::open(path, &self.context, transport).await;
        let member = member.map_err(|error| format!("ovsdb error: {error:#}"))?;
        Ok(member.name().to_owned())
    }

    async fn open_standalone(
        &self,
        path: &Path,
        given: &str,
        config: &DatabaseConfig,
    ) -> Result<String, String> {
        let open = {
            let (path, given) = (path.to_owned(), given.to_owned());
            move || -> Result<DatabaseFile, String> {
                let file = DatabaseFile::open_with(
                    Arc::new(Disk),
                    &path,
                    BadRecordPolicy::DropLast,
                    TransactionIds::Zero,
                );
                let file = file.map_err(|error| ovsdb_error(&error))?;
                torn_tail::save(&file, &given).map_err(|error| ovsdb_error(&error))?;
                Ok(file)
            }
        };
        let file = tokio::task::spawn_blocking(open).await;
        let file = file.map_err(|error| error.to_string())??;
        let schema = file.version().schema().clone();
        let (name, rows) = (schema.name.to_string(), file.version().row_count());
        check_name(&name)?;
        if self.context.service.knows(&name) {
            return Err(format!("ovsdb error: {name}: duplicate database name"));
        }
        let added = self.context.add_standalone(file, self.sync);
        added.map_err(|error| format!("ovsdb error: {error:#}"))?;
        let (path, version) = (path.display(), &schema.version);
        self.log_when_ready(format!("{name}: {path}, schema {version}, {rows} rows"));
        self.set_standby(&name, config)?;
        Ok(name)
    }

    /// Makes a standalone database active or a backup, or removes it from the active-backup databases.
    ///
    /// # Errors
    /// If the configuration of a backup is incomplete.
    pub fn set_standby(&self, name: &str, config: &DatabaseConfig) -> Result<(), String> {
        let wanted = (config.model == Some(ServiceModel::ActiveBackup)).then(|| {
            let role = if config.backup {
                BackupRole::Backup
            } else {
                BackupRole::Active
            };
            let source = config.source.as_ref().map(|source| ActiveServer {
                settings: self.settings(source),
                excluded: config.exclude.clone(),
            });
            (role, source)
        });
        self.standbys.set(name, wanted)
    }

    /// Closes a database, and stops serving it.
    pub async fn close(&self, opened: &OpenDatabase) {
        let (context, name) = (&self.context, &opened.name);
        if let Some(relay) = &opened.relay {
            relay.stop().await;
            context.service.remove(name);
            return;
        }
        match context.databases.get(name) {
            Some(DatabaseHandle::Member(member)) => clustered::remove(name, &member, context).await,
            Some(DatabaseHandle::Standalone(database)) => {
                self.standbys.remove(name);
                context.databases.remove(name);
                context.service.remove(name);
                let close = tokio::task::spawn_blocking(move || database.log.close());
                if let Ok(Err(error)) = close.await {
                    tracing::error!(db = name, "{name}: closing the file failed: {error}");
                }
            }
            None => {}
        }
    }
}

impl OpenDatabase {
    /// Returns whether a path is that of this database's file.
    pub fn is_same_file(&self, path: &Path) -> bool {
        let Some((own, identity)) = &self.identity else {
            return false;
        };
        // The paths are compared by the present inodes: a compaction replaces the file by another one.
        let ids = [own.as_path(), path].map(identity_of);
        match ids {
            [Ok(own), Ok(other)] => own == other,
            [_, Ok(other)] => *identity == other,
            _ => false,
        }
    }
}

fn identity_of(path: &Path) -> io::Result<(u64, u64)> {
    std::fs::metadata(path).map(|found| (found.dev(), found.ino()))
}

/// Returns whether a file is that of a clustered database, and its device and inode. Blocks.
fn inspect(path: &Path, given: &str) -> Result<(bool, (u64, u64)), String> {
    let identity = identity_of(path).map_err(|error| {
        format!(
            "I/O error: {given}: open failed ({})",
            os_error_text(&error)
        )
    })?;
    let clustered = clustered::is_clustered(path).map_err(|error| ovsdb_error(&error))?;
    Ok((clustered, identity))
}

fn ovsdb_error(error: &dyn std::fmt::Display) -> String {
    format!("ovsdb error: {error}")
}

fn check_name(name: &str) -> Result<(), String> {
    if name.starts_with('_') {
        Err(format!(
            "ovsdb error: {name}: names beginning with \"_\" are reserved"
        ))
    } else {
        Ok(())
    }
}
