//! The command-line flags that select servers and zones.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use ic_settings::KeyFlags;
use ic_view::view::{Check, Member};
use ovsdb_util::text::shell_word;

/// The format of a command's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Human-readable tables
    Text,
    /// Machine-readable JSON; see docs/user/reference/json.md
    Json,
}

/// The flags that select the servers of a command. Without any of them, the command connects to the Unix sockets of
/// this machine's server.
#[derive(Debug, Clone, Default, Args)]
pub struct ServerFlags {
    /// Connect to these hosts on ports 6645 and 6646; uses TLS if keys are given or ENABLE_SSL=true
    #[arg(long, value_name = "HOST,...", conflicts_with_all = ["nb", "sb"])]
    pub host: Option<String>,
    /// Northbound database addresses: tcp:HOST:PORT, ssl:HOST:PORT or unix:FILE
    #[arg(long, value_name = "REMOTE,...", requires = "sb")]
    pub nb: Option<String>,
    /// Southbound database addresses, in the same format as --nb
    #[arg(long, value_name = "REMOTE,...", requires = "nb")]
    pub sb: Option<String>,
    /// Directory containing the local server's sockets [default: /var/run/ovn]
    #[arg(long, value_name = "DIR", conflicts_with_all = ["host", "nb", "sb"])]
    pub run_dir: Option<OsString>,
    /// The TLS files, for `ssl:` remotes.
    #[command(flatten)]
    pub keys: KeyFlags,
}

impl ServerFlags {
    /// Puts the servers into the commands of checks: the hosts of `--host`, or else the members of a cluster.
    pub fn fill_in(&self, checks: &mut [Check], members: &[Member]) {
        let members: Vec<&str> = members.iter().map(|it| it.host.as_str()).collect();
        let cluster = (members.len() > 1).then(|| members.join(","));
        let Some(hosts) = self.host.clone().or(cluster).map(shell_word) else {
            return;
        };
        for check in checks {
            match check.is_about_zones() {
                true if self.host.is_some() => {
                    let flags = format!("{} --host {hosts}", Check::ZONES);
                    check.line = check.line.replacen(Check::ZONES, &flags, 1);
                }
                true => {}
                false => check.line = check.line.replacen(Check::SERVER, &hosts, 1),
            }
        }
    }
}

/// The flags that name the zones' own databases, which are only read.
#[derive(Debug, Clone, Args)]
pub struct ZoneFlags {
    /// Also inspect a zone's own OVN databases on these hosts (ports 6641 and 6642); repeat for each zone
    #[arg(long, value_name = "HOST,...")]
    pub zone: Vec<String>,
    /// Custom addresses for a zone's northbound database: tcp:HOST:PORT, ssl:HOST:PORT or unix:FILE
    #[arg(long, value_name = "REMOTE,...", requires = "zone_sb")]
    pub zone_nb: Vec<String>,
    /// Custom addresses for a zone's southbound database; give one per --zone-nb, in the same order
    #[arg(long, value_name = "REMOTE,...", requires = "zone_nb")]
    pub zone_sb: Vec<String>,
    /// TLS private key for connecting to zones. Give one key for all zones, or repeat this flag for each zone. If you
    /// use both --zone and --zone-nb, list the keys for --zone first
    #[arg(long, value_name = "FILE", requires_all = ["zone_certificate", "zone_ca_cert"])]
    pub zone_private_key: Vec<PathBuf>,
    /// TLS certificate that matches --zone-private-key
    #[arg(long, value_name = "FILE", requires = "zone_private_key")]
    pub zone_certificate: Vec<PathBuf>,
    /// CA certificate used to verify the zones' database servers
    #[arg(long, value_name = "FILE", requires = "zone_private_key")]
    pub zone_ca_cert: Vec<PathBuf>,
}

/// The flags that all commands with a view of the interconnection have.
#[derive(Debug, Clone, Args)]
pub struct QueryFlags {
    /// The servers to query.
    #[command(flatten)]
    pub servers: ServerFlags,
    /// Seconds to wait for each server to reply [default: 5, or 30 for a change]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=600))]
    pub timeout: Option<u64>,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: OutputFormat,
}

impl QueryFlags {
    /// Returns the timeout of a reply that a server has in memory.
    pub fn read_limit(&self) -> Duration {
        Duration::from_secs(self.timeout.unwrap_or(5))
    }

    /// Returns the timeout of each step of a change. The default outlasts a write or an election on slow disks.
    pub fn change_limit(&self) -> Duration {
        Duration::from_secs(self.timeout.unwrap_or(30))
    }
}
