//! Reads the TLS settings from a database's `SSL` and `Connection` rows.

use std::sync::Arc;

use anyhow::bail;
use ic_schemas::IcDatabase;
use ovsdb_daemon::tls_sources::{ResolvedTls, TlsSources};
use ovsdb_engine::Version;
use ovsdb_net::tls::{Tls, TlsParameters};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remote_context::SessionOptions;
use ovsdb_server::remotes::plan::{PlainClients, PortPlan, Rows};
use ovsdb_server::remotes::{ColumnPath, DefaultOptions, DesiredRemotes};
use ovsdb_server::service::DatabaseLookup;

use crate::Settings;

/// The TLS configuration in one version of a database.
pub struct TlsConfig {
    database: IcDatabase,
    pub has_ssl_row: bool,
    remotes: DesiredRemotes,
    sources: TlsSources,
    resolved: ResolvedTls,
}

impl TlsConfig {
    /// Reads the rows. A column that cannot be read counts as empty: the reconciler logs it.
    pub fn read(database: IcDatabase, version: Version) -> TlsConfig {
        let ssl = version.schema().find("SSL");
        let has_ssl_row = ssl.is_some_and(|table| !version.table(table).is_empty());
        let source = DatabaseLookup::Available(version);
        let remotes = ColumnPath::parse(&connections_column(database))
            .and_then(|column| column.remotes(&source, DefaultOptions::OVSDB_SERVER));
        let sources = TlsSources::of_database(database.database());
        TlsConfig {
            database,
            has_ssl_row,
            remotes: remotes.unwrap_or_default(),
            resolved: sources.resolve(&|_| source.clone(), &mut Vec::new()),
            sources,
        }
    }

    pub fn targets(&self) -> impl Iterator<Item = &str> {
        self.remotes.keys().map(String::as_str)
    }

    /// Returns the inactivity probe interval in milliseconds that a row sets, or `None` if none differs from the default.
    pub fn inactivity_probe(&self) -> Option<u64> {
        let is_set = |(name, options): &(&String, &SessionOptions)| {
            options.probe_interval != DefaultOptions::OVSDB_SERVER.of(name).probe_interval
        };
        let (_, options) = self.remotes.iter().find(is_set)?;
        let interval = options.probe_interval.unwrap_or_default();
        interval.as_millis().try_into().ok()
    }

    pub fn rows(&self) -> Rows {
        Rows::parse(self.targets())
    }

    /// Returns the plan of the client port under these rows. It has no addresses of host names.
    pub fn plan(&self, settings: &Settings) -> PortPlan {
        settings.port_plan(self.database).with_rows(self.rows())
    }

    pub fn parameters(&self) -> TlsParameters {
        self.resolved.parameters()
    }

    /// Loads the keys that the row `SSL` names. Blocks.
    pub fn load_keys(&self) -> Result<Arc<Tls>, String> {
        let why = if self.has_ssl_row {
            "private_key, certificate or ca_cert is empty in the row SSL"
        } else {
            "there is no row SSL"
        };
        self.sources
            .load(&self.resolved)?
            .ok_or_else(|| why.to_owned())
    }

    /// Loads the keys as a start does. Dates are ignored if the rows turn TLS on for a client port that other hosts
    /// can also use without it. `plan` must have these rows. Blocks.
    pub fn load_keys_for_start(&self, plan: &PortPlan) -> Result<Arc<Tls>, String> {
        let accepts_plaintext = !plan.has_own_keys
            && (plan.plaintext == Some(Plaintext::Allow) || plan.has_public_plain_row());
        match self.sources.files(&self.resolved) {
            Some(files) if accepts_plaintext && plan.demand().is_some() => {
                Tls::load_ignoring_dates(files, self.parameters()).map_err(|it| it.to_string())
            }
            _ => self.load_keys(),
        }
    }
}

/// Returns the column with the remotes that clients have configured, in the notation of `--remote`.
pub fn connections_column(database: IcDatabase) -> String {
    let table = database.global_table();
    format!("db:{},{table},connections", database.database())
}

/// Returns the error message for a port that requires TLS but has no usable keys.
pub fn unusable_keys(name: &str, port: u16, error: &str) -> String {
    format!(
        "the rows of Connection of {name} ask for TLS only, but the keys cannot be used: {error}. \
         To serve port {port} to clients without TLS, set OVN_IC_DB_PLAINTEXT=allow; \
         to use other keys, set ENABLE_SSL=true and their paths"
    )
}

/// Returns the keys of the row `SSL`, or `None` if a start could not use them. Blocks.
///
/// # Errors
/// If the client port cannot open without them. Without that row, a server starts with the port closed.
pub fn keys_for_start(
    database: IcDatabase,
    settings: &Settings,
    version: Version,
) -> anyhow::Result<Option<Arc<Tls>>> {
    let rows = TlsConfig::read(database, version);
    let plan = rows.plan(settings);
    let are_needed =
        rows.has_ssl_row && !plan.has_own_keys && plan.plain_clients() == PlainClients::Nowhere;
    match rows.load_keys_for_start(&plan) {
        Err(error) if are_needed => bail!(unusable_keys(database.database(), plan.port, &error)),
        keys => Ok(keys.ok()),
    }
}
