//! Converts the databases of a standalone server.
//!
//! A backup server whose files lack a column of the active one stops replicating, and only its own log says so. After a
//! failover, the zones would delete each transit switch that it has missed. So only a schema that a setting selects is
//! applied at startup. The default one waits until the server has run for a while without such a *replica*.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use ic_files::backup::before_conversion;
use ic_files::conversion::{Conversion, selected_schema};
use ic_schemas::{IcDatabase, SchemaPolicy};
use ovsdb::Schema;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_daemon::database_server::DatabaseServer;
use ovsdb_engine::Version;
use ovsdb_server::database::Database;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_server::standalone::DatabaseFile;
use ovsdb_util::ticks;
use tokio::sync::oneshot;

use super::{Schemas, is_overtaken};
use crate::clock;

/// Time in which a replica must connect to prevent the conversion. One that runs tries at least every 8 s.
const DELAY: Duration = Duration::from_secs(30);
/// Interval between two checks for a replica.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Converts a file that is not served yet to `schema`, if a setting selects that. Blocks.
///
/// If the conversion is impossible, the database keeps its schema and the reason is logged.
pub fn convert_if_selected(
    database: IcDatabase,
    file: &mut DatabaseFile,
    schema: &Arc<Schema>,
    schemas: &Schemas,
) {
    let policy = schemas.policy();
    let conversion = Conversion::of(policy, file.version(), schema);
    let Some(conversion) = conversion.filter(|_| policy != SchemaPolicy::Newest) else {
        return;
    };
    // In memory first, so that an impossible conversion leaves no backup behind.
    let converted =
        conversion.apply_unless(file.version(), || schemas.reason_for_counters(database));
    let result = converted.and_then(|converted| replace(file, converted));
    report(schemas, database, file.path(), &conversion, result);
}

/// Replaces the data of a file, and returns the path of its backup.
fn replace(file: &mut DatabaseFile, converted: Version) -> anyhow::Result<PathBuf> {
    let present = file.version().schema();
    let copy = before_conversion::copy_file(file.path(), &present.version, &present.cksum)
        .context("cannot create the backup")?;
    file.rewrite(converted)?;
    Ok(copy)
}

/// Logs the result of a conversion, which is the path of its backup, and records a failure for `doctor`.
fn report(
    schemas: &Schemas,
    database: IcDatabase,
    path: &Path,
    conversion: &Conversion,
    result: anyhow::Result<PathBuf>,
) {
    let (db, path, (old, new)) = (database.short(), path.display(), conversion.ids());
    match result {
        Ok(copy) => tracing::info!(
            db,
            "{path}: converted from schema {old} to {new}; the old data was saved as {}",
            copy.display()
        ),
        Err(error) if conversion.is_optional => tracing::warn!(
            db,
            "{path}: keeps schema {old}, as it cannot be converted to {new}: {error:#}"
        ),
        Err(error) => {
            tracing::error!(
                db,
                "{path}: cannot be converted from schema {old} to {new}; serving it with schema {old}: {error:#}"
            );
            schemas.set_failure(database, conversion, format!("{error:#}"));
        }
    }
}

/// A served standalone database that has yet to get the default schema.
struct Pending {
    name: IcDatabase,
    server: Arc<ServerContext>,
    database: Arc<Database>,
    path: PathBuf,
    conversion: Conversion,
}

impl Pending {
    fn of(name: IcDatabase, server: &Arc<ServerContext>) -> Option<Pending> {
        let handle = server.databases.get(name.database())?;
        let DatabaseHandle::Standalone(standalone) = &handle else {
            return None;
        };
        // The server has parsed this schema before it opened the file.
        let schema = selected_schema(SchemaPolicy::Newest, name).ok()?;
        let version = &standalone.database.committed().version;
        Some(Pending {
            name,
            server: Arc::clone(server),
            conversion: Conversion::of(SchemaPolicy::Newest, version, &schema)?,
            database: Arc::clone(&standalone.database),
            path: handle.file()?.0.to_owned(),
        })
    }

    /// Converts the database while it is served, and reports the result. Blocks.
    fn convert(&self, schemas: &Schemas) {
        let result = self.try_convert(schemas);
        let present = &self.database.committed().version;
        match &result {
            Err(error) if is_overtaken(&self.conversion, error, Some(present)) => tracing::info!(
                db = self.name.short(),
                "{}: not converted: a client's conversion came first",
                self.path.display()
            ),
            _ => report(schemas, self.name, &self.path, &self.conversion, result),
        }
    }

    fn try_convert(&self, schemas: &Schemas) -> anyhow::Result<PathBuf> {
        let version = self.database.committed().version.clone();
        let copy = schemas.back_up(self.name, &self.path, &version, &self.conversion)?;
        let (sender, converted) = oneshot::channel();
        let schema = Arc::clone(&self.conversion.to);
        // Clients may have written or converted since the trial run, so check the data that is actually converted.
        let check = |rows: &Version| self.conversion.check(rows);
        let done = Box::new(move |result| drop(sender.send(result)));
        self.database.convert_if(Arc::clone(&schema), check, done);
        converted
            .blocking_recv()
            .context("the database was closed")??;
        self.server.service.schema_changed(schema);
        Ok(copy)
    }
}

/// The conversion to the default schemas, which no setting has asked for.
pub struct DelayedConversion {
    schemas: Arc<Schemas>,
    servers: Vec<Arc<ServerContext>>,
    pending: Vec<Pending>,
}

impl DelayedConversion {
    /// Finds the standalone databases to convert among those of `servers`, which have been loaded.
    pub fn new(schemas: &Arc<Schemas>, servers: &[DatabaseServer]) -> DelayedConversion {
        let servers = Vec::from_iter(servers.iter().map(|it| Arc::clone(it.context())));
        let databases = IcDatabase::BOTH.into_iter().zip(&servers);
        let databases = databases.filter(|_| schemas.policy() == SchemaPolicy::Newest);
        let pending = Vec::from_iter(databases.filter_map(|(name, it)| Pending::of(name, it)));
        for it in &pending {
            tracing::info!(
                db = it.name.short(),
                "{}: gets schema {} in {} s, unless a backup server connects; OVN_IC_DB_SCHEMA=compatible skips this wait",
                it.path.display(),
                it.conversion.ids().1,
                DELAY.as_secs()
            );
        }
        DelayedConversion {
            schemas: Arc::clone(schemas),
            servers,
            pending,
        }
    }

    /// Converts the databases unless a replica connects in time.
    ///
    /// A replica of either database keeps both as they are, because `ovn-ic` can loop if only one has the counters of
    /// `--wait=sb`. It does so until the next start even if it leaves, as its host may only be rebooting.
    pub async fn run(mut self) {
        if self.pending.is_empty() {
            return;
        }
        // Count checks instead of reading the clock: no replica can connect while this process is paused.
        let mut waited = Duration::ZERO;
        let replica = loop {
            ticks::pause(CHECK_INTERVAL).await;
            if let Some(replica) = self
                .servers
                .iter()
                .find_map(|it| it.service.first_replica())
            {
                break replica;
            }
            if self.are_ports_open() {
                waited += CHECK_INTERVAL;
            }
            if waited + clock::skipped() >= DELAY && !self.pending.is_empty() {
                let (pending, schemas) =
                    (std::mem::take(&mut self.pending), Arc::clone(&self.schemas));
                let convert = move || pending.iter().for_each(|it| it.convert(&schemas));
                let _ = tokio::task::spawn_blocking(convert).await;
            }
        };
        for it in &self.pending {
            tracing::warn!(
                db = it.name.short(),
                "{}: keeps schema {}, as a backup server on {replica} replicates it; to convert it, give the backup the \
                 new schemas first, and set OVN_IC_DB_SCHEMA=compatible",
                it.path.display(),
                it.conversion.ids().0
            );
        }
        if self.pending.is_empty() {
            tracing::warn!(
                "a backup server on {replica} has connected too late to prevent a conversion; it cannot replicate a \
                 database whose schema is newer than its own, so check its `ovsdb-server/sync-status`"
            );
        }
    }

    fn are_ports_open(&self) -> bool {
        let remotes = self.servers.iter().map(|it| it.remote_reconciler.remotes());
        let mut ports = remotes.filter_map(|it| it.served_port());
        ports.all(|port| port.failure().is_none())
    }
}
