//! The flags of `ping`, and those that name the zones' own databases.

use std::path::PathBuf;

use clap::Args;
use ic_ping::packet::MIN_SIZE;
use ic_view::view::{Check, Member};
use ovsdb_util::text::shell_word;

use super::{QueryFlags, ServerFlags};

/// The flags of `ping`.
#[derive(Debug, Clone, Args)]
pub struct PingFlags {
    /// Ping only this zone's router, or this address in another zone [default: the routers of all other zones]
    #[arg(value_name = "ZONE|ADDRESS")]
    pub target: Option<String>,
    /// Size of the inner IP packet [default: find the largest size that gets through]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u16).range(i64::from(MIN_SIZE)..=65_000))]
    pub size: Option<u16>,
    /// Keep pinging until you press Ctrl-C
    #[arg(long)]
    pub watch: bool,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags that name the zones' own databases, which are only read.
#[derive(Debug, Clone, Args)]
pub struct ZoneFlags {
    /// Also read a zone's own OVN databases from these hosts, on ports 6641 and 6642; repeat for each zone
    #[arg(long, value_name = "HOST,...")]
    pub zone: Vec<String>,
    /// Custom addresses for a zone's northbound database: tcp:HOST:PORT, ssl:HOST:PORT or unix:FILE
    #[arg(long, value_name = "REMOTE,...", requires = "zone_sb")]
    pub zone_nb: Vec<String>,
    /// Custom addresses for a zone's southbound database; give one per --zone-nb, in the same order
    #[arg(long, value_name = "REMOTE,...", requires = "zone_nb")]
    pub zone_sb: Vec<String>,
    /// TLS private key for connecting to zones. Give one key for all zones, or one per zone: first for each --zone,
    /// then for each --zone-nb
    #[arg(long, value_name = "FILE", requires_all = ["zone_certificate", "zone_ca_cert"])]
    pub zone_private_key: Vec<PathBuf>,
    /// TLS certificate that matches --zone-private-key
    #[arg(long, value_name = "FILE", requires = "zone_private_key")]
    pub zone_certificate: Vec<PathBuf>,
    /// CA certificate used to verify the zones' database servers
    #[arg(long, value_name = "FILE", requires = "zone_private_key")]
    pub zone_ca_cert: Vec<PathBuf>,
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
                true if self.host.is_some() => check.line += &format!(" --host {hosts}"),
                true => {}
                false => check.line = check.line.replacen(Check::SERVER, &hosts, 1),
            }
        }
    }
}
