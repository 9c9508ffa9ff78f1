//! The flags of `run`.

use std::ffi::OsString;

use clap::Args;

/// The flags of `run`, unparsed: `Settings` parses them together with the environment variables, so that both give the
/// same error messages.
#[derive(Debug, Clone, Default, Args)]
pub struct RunFlags {
    /// Settings file of NAME=VALUE lines; flags and environment variables override it [default: this node's settings
    /// file, if no other settings are given]
    #[arg(long, value_name = "FILE")]
    pub config: Option<OsString>,
    /// Northbound client port; 0 selects a free port [default: 6645]
    #[arg(long, value_name = "PORT")]
    pub nb_port: Option<String>,
    /// Southbound client port; 0 selects a free port [default: 6646]
    #[arg(long, value_name = "PORT")]
    pub sb_port: Option<String>,
    /// Northbound Raft port [default: 6647]
    #[arg(long, value_name = "PORT")]
    pub nb_raft_port: Option<String>,
    /// Southbound Raft port [default: 6648]
    #[arg(long, value_name = "PORT")]
    pub sb_raft_port: Option<String>,
    /// Raft election timer; used only when this node creates a cluster [default: 5000]
    #[arg(long, value_name = "MILLISECONDS")]
    pub election_timer: Option<String>,
    /// When this node is a follower, proxy sessions from ovn-ic and the OVN tools to the leader [default: true]
    #[arg(long, value_name = "true|false")]
    pub hand_over: Option<String>,
    /// If the databases start empty, delay serving zones so they do not delete their transit switches [default: true]
    #[arg(long, value_name = "true|false")]
    pub protect_zones: Option<String>,
    /// Addresses to listen on for clients [default: all addresses of this host]
    #[arg(long, value_name = "ADDRESS,...")]
    pub listen: Option<String>,
    /// When to sync writes to disk before replying: "always", or "asked" (only if the client requests it) [default:
    /// always]
    #[arg(long, value_name = "always|asked")]
    pub durable: Option<String>,
    /// The TLS files, which are used if `ENABLE_SSL` is `true`.
    #[command(flatten)]
    pub keys: KeyFlags,
    /// Whether to accept plaintext clients when TLS is enabled [default: allow, unless the SSL and Connection tables
    /// require TLS]
    #[arg(long, value_name = "allow|refuse")]
    pub plaintext: Option<String>,
    /// Use TLS between members when this node creates or joins a cluster [default: same as ENABLE_SSL]
    #[arg(long, value_name = "true|false")]
    pub raft_tls: Option<String>,
    /// Schema version: an OVN release (22.03 to 26.03), latest or incus [default: latest, or incus if Incus is present]
    #[arg(long, value_name = "RELEASE")]
    pub schema: Option<String>,
    /// Convert databases to the selected schemas; set to false if any zone runs ovn-ic older than 22.12 [default: true]
    #[arg(long, value_name = "true|false")]
    pub schema_upgrade: Option<String>,
    /// Database directory [default: /etc/ovn]
    #[arg(long, value_name = "DIR")]
    pub db_dir: Option<OsString>,
    /// Directory for sockets and PID files [default: /var/run/ovn]
    #[arg(long, value_name = "DIR")]
    pub run_dir: Option<OsString>,
    /// Log directory [default: /var/log/ovn]
    #[arg(long, value_name = "DIR")]
    pub log_dir: Option<OsString>,
    /// Seconds a client may be idle before it is sent an inactivity probe; 0 disables probes [default: 60]
    #[arg(long, value_name = "SECONDS")]
    pub probe_interval: Option<String>,
    /// Total memory the server may use for client connections, such as 512MiB [default: auto]
    #[arg(long, value_name = "SIZE")]
    pub client_memory: Option<String>,
    /// HTTP listen address for the status page, /metrics, /healthz and /readyz [default: no HTTP server]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub http: Option<String>,
    /// Log level: off, error, warn, info, debug or trace [default: info]
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<String>,
    /// Log format: text or json [default: text]
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<String>,
    /// Print only warnings and errors to the console; log files are not affected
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
    /// TLS private key [default: /var/run/tls/key]
    #[arg(long, short = 'p', value_name = "FILE")]
    pub private_key: Option<OsString>,
    /// TLS certificate that matches the private key [default: /var/run/tls/cert]
    #[arg(long, short = 'c', value_name = "FILE")]
    pub certificate: Option<OsString>,
    /// CA certificate used to verify TLS peers [default: /var/run/tls/cacert]
    #[arg(long, short = 'C', value_name = "FILE")]
    pub ca_cert: Option<OsString>,
}
