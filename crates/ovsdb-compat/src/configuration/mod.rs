//! The configuration of a server: its databases and remotes, from the command line, `--config-file` or control commands
//! (ovsdb-server(1), "Configuration File"). This module does no I/O.

mod json;

use std::collections::BTreeMap;
use std::time::Duration;

use ovsdb_server::remote_context::SessionOptions;
use ovsdb_server::remotes::DefaultOptions;
use ovsdb_server::remotes::DesiredRemotes;

pub use json::{MAX_SIZE, parse, write};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceModel {
    /// The data is in a file of this server.
    Standalone,
    /// The data is in the log of a Raft cluster.
    Clustered,
    /// The data is in a file of this server, which can replicate that of another server.
    ActiveBackup,
    /// The data is on another server. This one has a copy in memory, and forwards transactions.
    Relay,
}

impl ServiceModel {
    const ALL: [ServiceModel; 4] = [
        ServiceModel::Standalone,
        ServiceModel::Clustered,
        ServiceModel::ActiveBackup,
        ServiceModel::Relay,
    ];

    /// Returns the name in configurations and messages.
    pub fn name(self) -> &'static str {
        match self {
            ServiceModel::Standalone => "standalone",
            ServiceModel::Clustered => "clustered",
            ServiceModel::ActiveBackup => "active-backup",
            ServiceModel::Relay => "relay",
        }
    }

    fn parse(name: &str) -> Option<ServiceModel> {
        let mut all = ServiceModel::ALL.into_iter();
        all.find(|model| model.name() == name)
    }

    /// Returns the default interval of inactivity probes to the active server of a backup or the source of a relay, or
    /// `None` for other models.
    fn probe_interval(self) -> Option<Duration> {
        match self {
            ServiceModel::ActiveBackup | ServiceModel::Relay => Some(Duration::from_secs(60)),
            _ => None,
        }
    }

    /// Returns whether an open database can change to the model `to` and stay open. `None` is the model of its file.
    pub fn can_become(self, to: Option<ServiceModel>) -> bool {
        use ServiceModel::{ActiveBackup, Clustered, Standalone};
        match (self, to) {
            (Standalone | Clustered, None) => true,
            (_, None) => false,
            (from, Some(to)) if from == to => true,
            (Standalone, Some(ActiveBackup)) | (ActiveBackup, Some(Standalone)) => true,
            _ => false,
        }
    }
}

/// The server that a database is replicated from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upstream {
    /// The remotes of the server, with commas between them.
    pub remotes: String,
    pub options: SessionOptions,
}

impl Upstream {
    /// Creates an upstream server with the default options of a service model.
    pub fn new(remotes: &str, model: ServiceModel) -> Upstream {
        let options = SessionOptions {
            probe_interval: model.probe_interval(),
            ..DefaultOptions::OVSDB_SERVER.of(remotes)
        };
        Upstream {
            remotes: remotes.to_owned(),
            options,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DatabaseConfig {
    /// The service model; `None` for that of the file, standalone or clustered.
    pub model: Option<ServiceModel>,
    /// The source of a relay; the active server of a backup.
    pub source: Option<Upstream>,
    /// The tables that a backup does not replicate, with commas between them; `None` for no table.
    pub exclude: Option<String>,
    /// Whether the database is a backup: it replicates the source, and is read-only for clients.
    pub backup: bool,
}

/// The replication settings for all databases (`--sync-from`, `--sync-exclude-tables`, `--active`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SyncConfig {
    /// The remotes of the active server; `None` if there is none.
    pub from: Option<String>,
    /// The tables that are not replicated; `None` for no table.
    pub exclude: Option<String>,
    /// Whether this server is the backup.
    pub backup: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Configuration {
    /// The remotes as they are configured, with those of the form `db:`.
    pub remotes: DesiredRemotes,
    /// The databases, by the configured name of their file. A relay is listed by the name of its database.
    pub databases: BTreeMap<String, DatabaseConfig>,
    /// The replication settings for all databases.
    pub sync: SyncConfig,
}

/// Reads a database argument of the command line or `ovsdb-server/add-db`. It is a file, or `relay:DATABASE:REMOTES`.
/// Returns the name and the configuration.
pub fn parse_argument(text: &str, sync: &SyncConfig) -> (String, DatabaseConfig) {
    if let Some((name, remotes)) = text
        .strip_prefix("relay:")
        .and_then(|rest| rest.split_once(':'))
        && !remotes.is_empty()
    {
        let config = DatabaseConfig {
            model: Some(ServiceModel::Relay),
            source: Some(Upstream::new(remotes, ServiceModel::Relay)),
            ..DatabaseConfig::default()
        };
        return (name.to_owned(), config);
    }
    let Some(from) = &sync.from else {
        return (text.to_owned(), DatabaseConfig::default());
    };
    let model = ServiceModel::ActiveBackup;
    let config = DatabaseConfig {
        model: Some(model),
        source: Some(Upstream::new(from, model)),
        exclude: sync.exclude.clone(),
        backup: sync.backup,
    };
    (text.to_owned(), config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_files_backups_or_relays() {
        let standalone = SyncConfig::default();
        assert_eq!(
            parse_argument("a.db", &standalone),
            ("a.db".to_owned(), DatabaseConfig::default())
        );
        let (name, relay) = parse_argument("relay:D:tcp:[::1]:6641,unix:a", &standalone);
        assert_eq!(
            (name.as_str(), relay.model),
            ("D", Some(ServiceModel::Relay))
        );
        let source = relay.source.expect("a source");
        assert_eq!(source.remotes, "tcp:[::1]:6641,unix:a");
        assert_eq!(source.options.probe_interval, Some(Duration::from_secs(60)));
        let (name, file) = parse_argument("relay:D:", &standalone);
        assert_eq!((name.as_str(), file.model), ("relay:D:", None));
        let sync = SyncConfig {
            from: Some("unix:b".to_owned()),
            exclude: Some("T".to_owned()),
            backup: true,
        };
        let (_, backup) = parse_argument("a.db", &sync);
        assert_eq!(backup.model, Some(ServiceModel::ActiveBackup));
        assert!(backup.backup && backup.exclude.is_some());
    }

    #[test]
    fn databases_stay_open_for_compatible_models() {
        use ServiceModel::{ActiveBackup, Clustered, Relay, Standalone};
        for (from, to, can) in [
            (Standalone, None, true),
            (Clustered, None, true),
            (Relay, None, false),
            (ActiveBackup, Some(Standalone), true),
            (Standalone, Some(ActiveBackup), true),
            (Standalone, Some(Clustered), false),
            (Relay, Some(Relay), true),
        ] {
            assert_eq!(from.can_become(to), can, "{from:?} {to:?}");
        }
    }
}
