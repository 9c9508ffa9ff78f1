//! The flags of `run`.

use std::ffi::OsString;

use clap::Args;

use crate::variables::help;

/// The flags of `run`, unparsed: `Settings` parses them together with the environment variables, so that both give the
/// same error messages.
#[derive(Debug, Clone, Default, Args)]
pub struct RunFlags {
    #[arg(long, value_name = "FILE", help = help("--config"))]
    pub config: Option<OsString>,
    #[arg(long, value_name = "PORT", help = help("--nb-port"))]
    pub nb_port: Option<String>,
    #[arg(long, value_name = "PORT", help = help("--sb-port"))]
    pub sb_port: Option<String>,
    #[arg(long, value_name = "PORT", help = help("--nb-raft-port"))]
    pub nb_raft_port: Option<String>,
    #[arg(long, value_name = "PORT", help = help("--sb-raft-port"))]
    pub sb_raft_port: Option<String>,
    #[arg(long, value_name = "MILLISECONDS", help = help("--election-timer"))]
    pub election_timer: Option<String>,
    #[arg(long, value_name = "true|false", help = help("--hand-over"))]
    pub hand_over: Option<String>,
    #[arg(long, value_name = "true|false", help = help("--protect-zones"))]
    pub protect_zones: Option<String>,
    #[arg(long, value_name = "ADDRESS,...", help = help("--listen"))]
    pub listen: Option<String>,
    #[arg(long, value_name = "always|asked", help = help("--durable"))]
    pub durable: Option<String>,
    /// The TLS files, which are used if `ENABLE_SSL` is `true`.
    #[command(flatten)]
    pub keys: KeyFlags,
    #[arg(long, value_name = "allow|refuse", help = help("--plaintext"))]
    pub plaintext: Option<String>,
    #[arg(long, value_name = "true|false", help = help("--raft-tls"))]
    pub raft_tls: Option<String>,
    #[arg(long, value_name = "RELEASE", help = help("--schema"))]
    pub schema: Option<String>,
    #[arg(long, value_name = "true|false", help = help("--schema-upgrade"))]
    pub schema_upgrade: Option<String>,
    #[arg(long, value_name = "DIR", help = help("--db-dir"))]
    pub db_dir: Option<OsString>,
    #[arg(long, value_name = "DIR", help = help("--run-dir"))]
    pub run_dir: Option<OsString>,
    #[arg(long, value_name = "DIR", help = help("--log-dir"))]
    pub log_dir: Option<OsString>,
    #[arg(long, value_name = "SECONDS", help = help("--probe-interval"))]
    pub probe_interval: Option<String>,
    #[arg(long, value_name = "SIZE", help = help("--client-memory"))]
    pub client_memory: Option<String>,
    #[arg(long, value_name = "ADDRESS:PORT", help = help("--http"))]
    pub http: Option<String>,
    #[arg(long, value_name = "LEVEL", help = help("--log-level"))]
    pub log_level: Option<String>,
    #[arg(long, value_name = "FORMAT", help = help("--log-format"))]
    pub log_format: Option<String>,
    #[arg(long, short = 'q', help = help("--quiet"))]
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
    #[arg(long, short = 'p', value_name = "FILE", help = help("--private-key"))]
    pub private_key: Option<OsString>,
    #[arg(long, short = 'c', value_name = "FILE", help = help("--certificate"))]
    pub certificate: Option<OsString>,
    #[arg(long, short = 'C', value_name = "FILE", help = help("--ca-cert"))]
    pub ca_cert: Option<OsString>,
}
