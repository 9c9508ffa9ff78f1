//! The flags of the commands that show the interconnection.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use ic_client::flags::{QueryFlags, ServerFlags, ZoneFlags};

use super::Since;

/// The flags of `status`.
#[derive(Debug, Clone, Args)]
pub struct StatusFlags {
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
    /// Show full details: each server with its Raft log and clients, and all gateways, ports and routes
    #[arg(long)]
    pub all: bool,
    /// Keep refreshing the status until you press Ctrl-C; piped output shows the status only when it changes
    #[arg(long, conflicts_with = "all")]
    pub watch: bool,
    /// Show only the zones, ports, subnets and tunnels of this transit switch
    #[arg(long, value_name = "NAME", value_parser = parse_switch)]
    pub switch: Option<String>,
}

/// Rejects an empty name of a switch, such as an unset variable leaves. It must not select all tenants.
pub fn parse_switch(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        Err("must be the name of a transit switch".to_owned())
    } else {
        Ok(text.to_owned())
    }
}

/// The subcommands of `zone`.
#[derive(Debug, Subcommand)]
pub enum ZoneCommand {
    /// List all zones
    List(QueryFlags),
    /// Show the details of a zone
    Show(ShowZoneFlags),
    /// Remove a decommissioned zone, including its gateways, ports and subnets
    ///
    /// Removing a connected zone requires --force, because a running ovn-ic recreates the zone's rows.
    Remove(RemoveZoneFlags),
    /// Let held zones connect again
    ///
    /// A server disconnects zones that have seen data that it lacks, to protect their transit switches.
    /// Each released zone deletes any transit switch that is missing on the server, along with the zone's ports on that
    /// switch. To avoid this, restore a backup or recreate the switches instead.
    Release(ReleaseZonesFlags),
}

/// The flags of `zone release`.
#[derive(Debug, Clone, Args)]
pub struct ReleaseZonesFlags {
    /// Only show which transit switches the zones would delete
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `zone show`.
#[derive(Debug, Clone, Args)]
pub struct ShowZoneFlags {
    /// Name of the zone
    #[arg(value_name = "NAME")]
    pub name: String,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `zone remove`.
#[derive(Debug, Clone, Args)]
pub struct RemoveZoneFlags {
    /// Name of the zone
    #[arg(value_name = "NAME")]
    pub name: String,
    /// Show what would be removed without removing it
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the confirmation prompt for disruptive changes; implied by --force
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Succeed, and print "unchanged: ...", if there is no such zone
    #[arg(long)]
    pub if_exists: bool,
    /// Remove the zone even if it is connected or its connection state is unknown
    #[arg(long)]
    pub force: bool,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `trace`.
#[derive(Debug, Clone, Args)]
pub struct TraceFlags {
    /// Source address, subnet or zone name
    #[arg(value_name = "FROM", value_parser = parse_end)]
    pub from: String,
    /// Destination address, subnet or zone name
    #[arg(value_name = "TO", value_parser = parse_end)]
    pub to: String,
    /// Start at the router on this transit switch, if several tenants use the source address
    #[arg(long, value_name = "NAME", value_parser = parse_switch)]
    pub switch: Option<String>,
    /// The zones' own databases.
    #[command(flatten)]
    pub zones: ZoneFlags,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// Rejects an empty end of a trace. Only a server can tell whether any other text is the name of a zone.
fn parse_end(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        Err("must be an address, a subnet or the name of a zone".to_owned())
    } else {
        Ok(text.to_owned())
    }
}

/// The flags of `events`.
#[derive(Debug, Clone, Args)]
pub struct EventsFlags {
    /// Show only events that mention this zone, member or transit switch
    #[arg(value_name = "ZONE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub name: Option<String>,
    /// Keep printing new events until you press Ctrl-C
    #[arg(long, short)]
    pub follow: bool,
    /// Show only events newer than a duration (30m, 2h, 1d) or a UTC time (2026-12-25, '2026-12-25 13:30')
    #[arg(long, value_name = "TIME", value_parser = Since::parse)]
    pub since: Option<Since>,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `report`.
#[derive(Debug, Clone, Args)]
pub struct ReportFlags {
    /// File to write the report to; only its owner can read it [default: standard output]
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// The servers to query.
    #[command(flatten)]
    pub servers: ServerFlags,
    /// Log directory [default: the local server's log directory, or /var/log/ovn]
    #[arg(long, value_name = "DIR")]
    pub log_dir: Option<OsString>,
    /// Seconds to wait for each reply
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub timeout: u64,
}
