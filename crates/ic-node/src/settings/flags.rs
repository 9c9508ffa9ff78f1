//! The flags of `run`.

use std::ffi::OsString;

use clap::Args;

/// The flags of `run`, unparsed: `Settings` parses them together with the environment variables, so that both give the
/// same error messages.
#[derive(Debug, Clone, Default, Args)]
pub struct RunFlags {
    /// File with lines NAME=VALUE; flags and variables override it [default: without any setting, this node's]
    #[arg(long, value_name = "FILE")]
    pub config: Option<OsString>,
    /// Client port of the northbound database; 0 selects a free port [default: 6645]
    #[arg(long, value_name = "PORT")]
    pub nb_port: Option<String>,
    /// Client port of the southbound database; 0 selects a free port [default: 6646]
    #[arg(long, value_name = "PORT")]
    pub sb_port: Option<String>,
    /// Raft port of the northbound database [default: 6647]
    #[arg(long, value_name = "PORT")]
    pub nb_raft_port: Option<String>,
    /// Raft port of the southbound database [default: 6648]
    #[arg(long, value_name = "PORT")]
    pub sb_raft_port: Option<String>,
    /// Election timer of a cluster that this node creates [default: 1000]
    #[arg(long, value_name = "MILLISECONDS")]
    pub election_timer: Option<String>,
    /// As a follower, hand the sessions of ovn-ic and OVN's tools over to the leader [default: true]
    #[arg(long, value_name = "true|false")]
    pub hand_over: Option<String>,
    /// After starting empty, hold back zones that would delete their transit switches [default: true]
    #[arg(long, value_name = "true|false")]
    pub protect_zones: Option<String>,
    /// Addresses to listen on for clients [default: all addresses of this host]
    #[arg(long, value_name = "ADDRESS,...")]
    pub listen: Option<String>,
    /// Sync writes to disk before replying: always, or only when asked for [default: always]
    #[arg(long, value_name = "always|asked")]
    pub durable: Option<String>,
    /// The TLS files, which are used if `ENABLE_SSL` is `true`.
    #[command(flatten)]
    pub keys: KeyFlags,
    /// Clients that connect without TLS while it is on: allow or refuse [default: allow, unless the rows SSL and Connection ask for TLS only]
    #[arg(long, value_name = "allow|refuse")]
    pub plaintext: Option<String>,
    /// Use TLS between members of clusters that this node creates or joins [default: as ENABLE_SSL]
    #[arg(long, value_name = "true|false")]
    pub raft_tls: Option<String>,
    /// Schemas of this release of OVN: 22.03 to 26.03, latest or incus [default: latest; incus with Incus' rows]
    #[arg(long, value_name = "RELEASE")]
    pub schema: Option<String>,
    /// Convert databases to those schemas; false while a zone runs ovn-ic before 22.12 [default: true]
    #[arg(long, value_name = "true|false")]
    pub schema_upgrade: Option<String>,
    /// Directory of the database files [default: /etc/ovn]
    #[arg(long, value_name = "DIR")]
    pub db_dir: Option<OsString>,
    /// Directory of sockets and pid files [default: /var/run/ovn]
    #[arg(long, value_name = "DIR")]
    pub run_dir: Option<OsString>,
    /// Directory of the log files [default: /var/log/ovn]
    #[arg(long, value_name = "DIR")]
    pub log_dir: Option<OsString>,
    /// Seconds without data from a client until it is probed; 0 disables probes [default: 60]
    #[arg(long, value_name = "SECONDS")]
    pub probe_interval: Option<String>,
    /// Memory that all clients together may make the server hold, such as 512MiB [default: auto]
    #[arg(long, value_name = "SIZE")]
    pub client_memory: Option<String>,
    /// HTTP address of /metrics, /healthz and /readyz [default: no HTTP server]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub http: Option<String>,
    /// Log level: off, error, warn, info, debug or trace [default: info]
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<String>,
    /// Format of log lines: text or json [default: text]
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<String>,
    /// Print only warnings and errors; the log files stay complete
    #[arg(long, short = 'q')]
    pub quiet: bool,
}

impl RunFlags {
    /// Returns the value of a flag such as `--http`, or `None` if it is not given.
    pub(super) fn value(&self, flag: &str) -> Option<OsString> {
        let text = |value: &Option<String>| value.as_ref().map(OsString::from);
        match flag {
            "--nb-port" => text(&self.nb_port),
            "--sb-port" => text(&self.sb_port),
            "--nb-raft-port" => text(&self.nb_raft_port),
            "--sb-raft-port" => text(&self.sb_raft_port),
            "--election-timer" => text(&self.election_timer),
            "--protect-zones" => text(&self.protect_zones),
            "--hand-over" => text(&self.hand_over),
            "--listen" => text(&self.listen),
            "--durable" => text(&self.durable),
            "--plaintext" => text(&self.plaintext),
            "--raft-tls" => text(&self.raft_tls),
            "--schema" => text(&self.schema),
            "--schema-upgrade" => text(&self.schema_upgrade),
            "--probe-interval" => text(&self.probe_interval),
            "--client-memory" => text(&self.client_memory),
            "--http" => text(&self.http),
            "--log-level" => text(&self.log_level),
            "--log-format" => text(&self.log_format),
            "--config" => self.config.clone(),
            "--db-dir" => self.db_dir.clone(),
            "--run-dir" => self.run_dir.clone(),
            "--log-dir" => self.log_dir.clone(),
            "--private-key" => self.keys.private_key.clone(),
            "--certificate" => self.keys.certificate.clone(),
            "--ca-cert" => self.keys.ca_cert.clone(),
            "--quiet" => self.quiet.then(|| "true".into()),
            _ => None,
        }
    }
}

/// The flags that name the TLS files.
#[derive(Debug, Clone, Default, Args)]
pub struct KeyFlags {
    /// TLS: private key [default: /var/run/tls/key]
    #[arg(long, short = 'p', value_name = "FILE")]
    pub private_key: Option<OsString>,
    /// TLS: certificate of the private key [default: /var/run/tls/cert]
    #[arg(long, short = 'c', value_name = "FILE")]
    pub certificate: Option<OsString>,
    /// TLS: CA certificate that peers are verified against [default: /var/run/tls/cacert]
    #[arg(long, short = 'C', value_name = "FILE")]
    pub ca_cert: Option<OsString>,
}
