//! Reads the rows `SSL` and `Connection`.

use std::sync::Arc;

use ic_schemas::IcDatabase;
use ovsdb_daemon::tls_sources::{ResolvedTls, TlsSources};
use ovsdb_engine::Version;
use ovsdb_net::tls::{Tls, TlsParameters};
use ovsdb_server::remotes::{ColumnPath, DefaultOptions, DesiredRemotes};
use ovsdb_server::service::DatabaseLookup;

use crate::run::connections_column;

/// The TLS configuration in one version of a database.
pub(super) struct TlsConfig {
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
        let sources = TlsSources::of_database(database);
        TlsConfig {
            has_ssl_row,
            remotes: remotes.unwrap_or_default(),
            resolved: sources.resolve(&|_| source.clone(), &mut Vec::new()),
            sources,
        }
    }

    pub fn targets(&self) -> impl Iterator<Item = &str> {
        self.remotes.keys().map(String::as_str)
    }

    pub fn parameters(&self) -> TlsParameters {
        self.resolved.parameters()
    }

    /// Loads the keys that the row `SSL` names. Blocks.
    pub fn load_keys(&self) -> Result<Arc<Tls>, String> {
        let why = match self.has_ssl_row {
            true => "private_key, certificate or ca_cert is empty in the row SSL",
            false => "there is no row SSL",
        };
        self.sources
            .load(&self.resolved)?
            .ok_or_else(|| why.to_owned())
    }
}
