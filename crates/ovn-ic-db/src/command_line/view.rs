//! The flags of the commands that show the interconnection.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{OutputFormat, ServerFlags, Since, ZoneFlags};

/// The flags that all commands with a view of the interconnection have.
#[derive(Debug, Clone, Args)]
pub struct QueryFlags {
    /// The servers to query.
    #[command(flatten)]
    pub servers: ServerFlags,
    /// Seconds to wait for the reply of each server
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub timeout: u64,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: OutputFormat,
}

/// The flags of `status`.
#[derive(Debug, Clone, Args)]
pub struct StatusFlags {
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
    /// Show the servers of both databases with their logs and clients, and all gateways, ports and routes
    #[arg(long)]
    pub all: bool,
    /// Show the current status until Ctrl-C is pressed
    #[arg(long, conflicts_with = "all")]
    pub watch: bool,
}

/// The subcommands of `zone`.
#[derive(Debug, Subcommand)]
pub enum ZoneCommand {
    /// List all zones
    List(QueryFlags),
    /// Show a zone with all that belongs to it
    Show(ShowZoneFlags),
    /// Remove a zone that is gone, with its gateways, ports and subnets
    ///
    /// A zone whose ovn-ic still runs writes its rows again. So a zone that is connected is only removed with --force.
    Remove(RemoveZoneFlags),
    /// Serve the zones that are held back because the server has started empty
    ///
    /// Each zone then deletes the transit switches that the server lacks, with its own ports on them. To keep those,
    /// restore a backup or create the switches instead.
    Release(ReleaseZonesFlags),
}

/// The flags of `zone release`.
#[derive(Debug, Clone, Args)]
pub struct ReleaseZonesFlags {
    /// Show what the zones would lose without releasing them
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask first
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
    /// Do not ask before a change that does harm; --force implies it
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Remove the zone even if it is connected, or if that is unknown
    #[arg(long)]
    pub force: bool,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `trace`.
#[derive(Debug, Clone, Args)]
pub struct TraceFlags {
    /// Source: an address, a subnet or the name of a zone
    #[arg(value_name = "FROM", value_parser = parse_end)]
    pub from: String,
    /// Destination: an address, a subnet or the name of a zone
    #[arg(value_name = "TO", value_parser = parse_end)]
    pub to: String,
    /// The zones' own databases.
    #[command(flatten)]
    pub zones: ZoneFlags,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// Rejects an empty end of a trace. Only a server can tell whether any other text is the name of a zone.
fn parse_end(text: &str) -> Result<String, String> {
    match text.trim().is_empty() {
        true => Err("must be an address, a subnet or the name of a zone".to_owned()),
        false => Ok(text.to_owned()),
    }
}

/// The flags of `events`.
#[derive(Debug, Clone, Args)]
pub struct EventsFlags {
    /// Only events that name this zone, or this member or switch
    #[arg(value_name = "ZONE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub name: Option<String>,
    /// Show new events until Ctrl-C is pressed
    #[arg(long, short)]
    pub follow: bool,
    /// Only events of this last time, such as 30m, 2h or 1d; or from a date on, such as 2026-12-25 or '2026-12-25 13:30' (UTC)
    #[arg(long, value_name = "TIME", value_parser = Since::parse)]
    pub since: Option<Since>,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `report`.
#[derive(Debug, Clone, Args)]
pub struct ReportFlags {
    /// New file for the report, which only its owner can read [default: the standard output]
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// The servers to query.
    #[command(flatten)]
    pub servers: ServerFlags,
    /// Directory of the log files [default: that of this machine's server, or /var/log/ovn]
    #[arg(long, value_name = "DIR")]
    pub log_dir: Option<OsString>,
    /// Seconds to wait for each reply
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub timeout: u64,
}
