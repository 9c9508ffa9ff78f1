//! Settings from command line flags and environment variables, including the variables of the replaced deployment.
//!
//! A flag takes precedence over its variable, and a variable over the [`config`] file. [`Environment`] removes
//! quotation marks and white space around a value. An empty variable counts as unset, as in shell scripts. The
//! exception is an empty `TS_NAME`, which means no transit switch.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ic_schemas::{IcDatabase, Release, SchemaPolicy};
use ovsdb_daemon::logging::Shape;
use ovsdb_daemon::settings::{
    Given, Sources, client_memory_limit, hosts, level, log_shape, own_address, sync_policy,
};
use ovsdb_daemon::threads::worker_threads;
use ovsdb_file::SyncPolicy;
use ovsdb_net::address::{Host, Transport};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remotes::plan::{Listen, PortPlan};
use tracing::level_filters::LevelFilter;

use self::switches::DesiredSwitches;
use crate::directories::DirectorySettings;
pub use flags::{KeyFlags, RunFlags};

pub use ovsdb_daemon::settings::{Environment, SettingError};

mod cluster;
pub mod config;
mod console;
pub mod directories;
pub mod file;
mod flags;
pub mod key_list;
#[cfg(test)]
mod manifest_tests;
pub mod misspelled;
pub mod node_file;
mod pod;
pub mod record;
mod shared;
pub mod startup;
pub mod switches;
mod tls;
pub mod tls_rows;
pub mod variables;

pub use cluster::{ClusterSettings, NEW_CLUSTER_TIMER};
pub use console::ConsoleOutput;
pub use pod::PodSettings;
use switches::transit_switches;
pub use tls::{TlsSettings, enabled as tls_enabled, files as key_files, files_or as key_files_or};

/// The settings of `run`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The client port of the northbound database. 0 selects a free one.
    pub nb_port: u16,
    /// The client port of the southbound database. 0 selects a free one.
    pub sb_port: u16,
    /// The addresses on which clients are accepted. See also [`Settings::port_plan`].
    pub listen: Vec<IpAddr>,
    /// The host names in `OVN_IC_DB_LISTEN`. `run` moves those that resolve at startup into `listen`.
    pub listen_hosts: Vec<Host>,
    /// The host name on whose addresses clients are accepted instead, until `run` has resolved it into `listen`.
    pub own_name_to_bind: Option<Host>,
    /// Whether the server listens only where a row of `Connection` says. It then has no addresses of its own.
    pub listens_by_rows: bool,
    /// The name of the flag or variable that sets `listen`.
    listen_source: &'static str,
    /// The cluster settings, or `None` for a standalone server.
    pub cluster: Option<ClusterSettings>,
    /// Whether a member hands sessions over to the leader, and takes those of followers.
    pub hand_over: bool,
    /// Whether a northbound database that was created empty holds back the zones of an earlier one.
    pub protects_zones: bool,
    /// Whether the node backs up its databases by itself.
    pub makes_backups: bool,
    /// The TLS settings, or `None` without `ENABLE_SSL=true`.
    pub tls: Option<TlsSettings>,
    /// The value of `OVN_IC_DB_PLAINTEXT`. If it is `None`, the rows can refuse clients without TLS.
    pub plaintext: Option<Plaintext>,
    /// Whether a transaction is synced to disk before its reply.
    pub durability: SyncPolicy,
    /// The policy that selects the schemas of the databases.
    pub schemas: SchemaPolicy,
    /// The configured directories.
    pub directories: DirectorySettings,
    /// The inactivity probe interval of clients, or `None` to disable probes.
    pub probe_interval: Option<Duration>,
    /// The limit on the memory of all clients in bytes, or `None` for the default.
    pub client_memory: Option<usize>,
    /// The number of threads for sessions, or `None` for the default.
    pub worker_threads: Option<usize>,
    /// The address of the HTTP server for metrics and probes, or `None` if it is disabled.
    pub http: Option<SocketAddr>,
    /// Host names under which browsers may use the HTTP server, besides the machine's own.
    pub http_names: Vec<String>,
    /// The initial log level.
    pub log_level: LevelFilter,
    /// Whether a flag or variable sets `log_level`.
    is_log_level_set: bool,
    /// Whether the console gets only warnings and errors.
    quiet: bool,
    /// The format of log lines.
    pub log_shape: Shape,
    /// The transit switches to maintain.
    pub transit_switches: DesiredSwitches,
    /// The interval for checking the pod labels, and the transit switches if `TS_NUM` is set.
    pub leader_probe_interval: Duration,
    /// The pod whose labels show which databases this server leads, or `None` if they are not maintained.
    pub pod: Option<PodSettings>,
    /// Warnings to log at start.
    pub warnings: Vec<String>,
}

/// The value of `OVN_IC_DB_LISTEN` with which only the rows of `Connection` open ports.
pub const LISTEN_BY_ROWS: &str = "rows";

/// Returns whether a value of `OVN_IC_DB_LISTEN` is [`LISTEN_BY_ROWS`].
pub fn is_listen_by_rows(value: &str) -> bool {
    let mut items = list_items(value).peekable();
    items.peek().is_some() && items.all(|it| it.eq_ignore_ascii_case(LISTEN_BY_ROWS))
}

/// Maximum of all intervals in seconds: one day.
const MAX_INTERVAL_SECONDS: u64 = 86_400;

impl Settings {
    /// Determines the settings from flags and environment only, without access to the machine.
    ///
    /// # Errors
    /// If a value is invalid or contradicts another one.
    pub fn resolve(flags: &RunFlags, environment: &Environment<'_>) -> Result<Self, SettingError> {
        let sources = Sources { environment };
        let mut warnings = Vec::new();
        let tls = TlsSettings::resolve(flags, &sources, &mut warnings)?;
        let transport = match &tls {
            Some(tls) if tls.cluster => Transport::Ssl,
            _ => Transport::Tcp,
        };
        let (cluster, only_address) =
            ClusterSettings::resolve(flags, &sources, transport, &mut warnings)?.unzip();

        let nb_port = sources.port("--nb-port", &flags.nb_port, "OVN_IC_DB_NB_PORT", 6645)?;
        let sb_port = sources.port("--sb-port", &flags.sb_port, "OVN_IC_DB_SB_PORT", 6646)?;
        if nb_port == sb_port && nb_port != 0 {
            let given = Given {
                source: "--sb-port",
                value: sb_port.to_string(),
            };
            return Err(given.reject("the northbound database uses this port already"));
        }
        let listen = sources.either("--listen", &flags.listen, "OVN_IC_DB_LISTEN")?;
        let listens_by_rows = listen
            .as_ref()
            .is_some_and(|it| is_listen_by_rows(&it.value));
        let mut listen_hosts = Vec::new();
        let (listen_source, listen, own_name_to_bind) = match (listen, only_address.flatten()) {
            (Some(given), _) if listens_by_rows => (given.source, Vec::new(), None),
            (Some(given), _) if list_items(&given.value).any(is_listen_by_rows) => {
                return Err(given.reject(
                    "rows must stand alone; add a row for each further address with set-connection",
                ));
            }
            (Some(given), _) if given.word() == "localhost" => {
                (given.source, vec![Ipv4Addr::LOCALHOST.into()], None)
            }
            (Some(given), _) => {
                listen_hosts = hosts(&given)?;
                let addresses = listen_hosts.iter().filter_map(Host::ip).collect();
                listen_hosts.retain(Host::is_name);
                (given.source, addresses, None)
            }
            (None, Some((source, host))) => match host.ip() {
                Some(ip) => (source, vec![ip], None),
                None => (source, Vec::new(), Some(host)),
            },
            (None, None) => ("OVN_IC_DB_LISTEN", Vec::new(), None),
        };
        let durability = sources.either("--durable", &flags.durable, "OVN_IC_DB_DURABLE")?;
        let probe_interval = sources.either(
            "--probe-interval",
            &flags.probe_interval,
            "OVN_IC_DB_PROBE_INTERVAL",
        )?;
        let probe_interval = match probe_interval {
            None => 60,
            Some(given) => given.number(MAX_INTERVAL_SECONDS)?,
        };
        let http = match sources.either("--http", &flags.http, "OVN_IC_DB_HTTP")? {
            Some(given) => given.socket_address()?,
            None => None,
        };
        let log_level = sources.either("--log-level", &flags.log_level, "OVN_IC_DB_LOG_LEVEL")?;
        let leader_probe_interval = match sources.variable("OVN_LEADER_PROBE_INTERVAL")? {
            None => 5,
            Some(given) => match given.number(MAX_INTERVAL_SECONDS)? {
                0 => return Err(given.reject("must be at least 1 second")),
                seconds => seconds,
            },
        };
        let hand_over = sources.either("--hand-over", &flags.hand_over, "OVN_IC_DB_HAND_OVER")?;
        let protect = sources.either(
            "--protect-zones",
            &flags.protect_zones,
            "OVN_IC_DB_PROTECT_ZONES",
        )?;
        let pod = PodSettings::resolve(&sources, &mut warnings)?;
        Ok(Settings {
            nb_port,
            sb_port,
            listen,
            listen_hosts,
            own_name_to_bind,
            listens_by_rows,
            listen_source,
            cluster,
            protects_zones: protect.map_or(Ok(true), |given| given.boolean())?,
            makes_backups: sources.boolean("OVN_IC_DB_BACKUPS")?.unwrap_or(true),
            hand_over: hand_over.map_or(Ok(true), |given| given.boolean())?,
            tls,
            plaintext: tls::plaintext(flags, &sources)?,
            durability: match durability {
                None => SyncPolicy::Always,
                Some(given) => sync_policy(&given.word())
                    .ok_or_else(|| given.reject("must be always or asked"))?,
            },
            schemas: schema_policy(&sources, flags)?,
            directories: DirectorySettings {
                databases: Settings::database_folder(&flags.db_dir, environment)?,
                run: Settings::run_folder(&flags.run_dir, environment)?,
                logs: sources.path(
                    "--log-dir",
                    &flags.log_dir,
                    &["OVN_IC_DB_LOG_DIR", "OVN_LOGDIR"],
                )?,
            },
            probe_interval: (probe_interval > 0).then(|| Duration::from_secs(probe_interval)),
            client_memory: client_memory_limit(&sources, &flags.client_memory)?,
            worker_threads: worker_threads(&sources)?,
            http,
            http_names: http_names(&sources)?,
            log_level: log_level.as_ref().map_or(Ok(LevelFilter::INFO), level)?,
            is_log_level_set: log_level.is_some(),
            quiet: flags.quiet || sources.boolean("OVN_IC_DB_QUIET")?.unwrap_or(false),
            log_shape: log_shape(&sources, &flags.log_format)?,
            transit_switches: transit_switches(&sources)?,
            leader_probe_interval: Duration::from_secs(leader_probe_interval),
            pod,
            warnings,
        })
    }

    /// Determines the settings of a server that is about to start here.
    ///
    /// # Errors
    /// If a value is invalid, or an address is not this machine's.
    pub fn for_this_machine(
        flags: &RunFlags,
        environment: &Environment<'_>,
    ) -> Result<Self, SettingError> {
        let settings = Settings::resolve(flags, environment)?;
        settings.check_addresses()?;
        if settings.http.is_some() {
            http_has_tls(environment)?;
        }
        Ok(settings)
    }

    /// Checks that this machine has all addresses on which the program listens.
    ///
    /// # Errors
    /// Names the first address that it does not have.
    pub fn check_addresses(&self) -> Result<(), SettingError> {
        if let Some(cluster) = &self.cluster {
            cluster.check_local_address()?;
        }
        for address in &self.listen {
            own_address(self.listen_source, *address).map_err(|error| match self.listen_source {
                "--listen" | "OVN_IC_DB_LISTEN" => error.with_advice(
                    "if it moves between hosts, leave it out, and let a row Connection of each database serve it instead",
                ),
                _ => error,
            })?;
        }
        // The flag `--http` can also set it, but the error only names the variable.
        let http = self
            .http
            .map(|address| own_address("OVN_IC_DB_HTTP", address.ip()));
        http.unwrap_or(Ok(()))
    }

    /// Returns the configured run directory, or `None` for the default.
    ///
    /// # Errors
    /// If the name is not valid.
    pub fn run_folder(
        flag: &Option<OsString>,
        environment: &Environment<'_>,
    ) -> Result<Option<PathBuf>, SettingError> {
        let variables = ["OVN_IC_DB_RUN_DIR", "OVN_RUNDIR"];
        Sources { environment }.path("--run-dir", flag, &variables)
    }

    /// Returns the configured directory of the database files, or `None` for the default.
    ///
    /// # Errors
    /// If the name is not valid.
    pub fn database_folder(
        flag: &Option<OsString>,
        environment: &Environment<'_>,
    ) -> Result<Option<PathBuf>, SettingError> {
        let variables = ["OVN_IC_DB_DB_DIR", "OVN_DBDIR"];
        Sources { environment }.path("--db-dir", flag, &variables)
    }

    /// Returns whether `OVN_IC_DB_LISTEN` or its flag lists the addresses.
    pub fn is_listen_set(&self) -> bool {
        let has_list = !self.listen.is_empty() || !self.listen_hosts.is_empty();
        has_list && matches!(self.listen_source, "OVN_IC_DB_LISTEN" | "--listen")
    }

    /// Returns the plan of a database's client port, without rows, and without the addresses of host names.
    pub fn port_plan(&self, database: IcDatabase) -> PortPlan {
        let has_names = !self.listen_hosts.is_empty() || self.own_name_to_bind.is_some();
        let (listen, addresses) = if self.listens_by_rows {
            (Listen::Rows, Vec::new())
        } else if self.listen.is_empty() && !has_names {
            (Listen::Unset, vec![Ipv6Addr::UNSPECIFIED.into()])
        } else {
            (Listen::List, self.listen.clone())
        };
        PortPlan {
            port: self.port(database),
            listen,
            addresses,
            plaintext: self.plaintext,
            has_own_keys: self.tls.is_some(),
            ..PortPlan::default()
        }
    }

    /// Returns the client port of a database.
    pub fn port(&self, database: IcDatabase) -> u16 {
        match database {
            IcDatabase::Northbound => self.nb_port,
            IcDatabase::Southbound => self.sb_port,
        }
    }
}

/// Reads `--schema` and `--schema-upgrade`.
fn schema_policy(sources: &Sources<'_>, flags: &RunFlags) -> Result<SchemaPolicy, SettingError> {
    let release = sources.either("--schema", &flags.schema, "OVN_IC_DB_SCHEMA")?;
    let release = release.map(|given| {
        let names = Release::ALL.map(Release::name).join(", ");
        Release::parse(&given.value)
            .ok_or_else(|| given.reject(format!("must be one of these releases of OVN: {names}")))
    });
    let variable = "OVN_IC_DB_SCHEMA_UPGRADE";
    let may_convert = sources.either("--schema-upgrade", &flags.schema_upgrade, variable)?;
    let may_convert = may_convert.map_or(Ok(true), |given| given.boolean())?;
    Ok(SchemaPolicy::new(release.transpose()?, may_convert))
}

/// Returns whether `OVN_IC_DB_HTTP_TLS` is on. It needs the keys of the databases.
pub fn http_has_tls(environment: &Environment<'_>) -> Result<bool, SettingError> {
    let Some(given) = (Sources { environment }).variable("OVN_IC_DB_HTTP_TLS")? else {
        return Ok(false);
    };
    let is_on = given.boolean()?;
    if is_on && !tls_enabled(environment)? {
        return Err(given.reject("needs TLS: set ENABLE_SSL=true, too"));
    }
    Ok(is_on)
}

/// Splits a list at commas and white space.
pub fn list_items(list: &str) -> impl Iterator<Item = &str> {
    list.split(|c: char| c == ',' || c.is_whitespace())
        .filter(|item| !item.is_empty())
}

/// Reads the host names in `OVN_IC_DB_HTTP_NAMES`, separated by commas or white space.
fn http_names(sources: &Sources<'_>) -> Result<Vec<String>, SettingError> {
    let Some(given) = sources.variable("OVN_IC_DB_HTTP_NAMES")? else {
        return Ok(Vec::new());
    };
    let names: Vec<_> = list_items(&given.value).map(str::to_owned).collect();
    let is_name = |name: &String| {
        let mut letters = name.chars();
        letters.all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
    };
    if names.iter().all(is_name) {
        Ok(names)
    } else {
        Err(given.reject("must be host names without ports, separated by commas"))
    }
}

#[cfg(test)]
mod tests;
