//! The flags of the commands for backups and database files.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use ic_client::flags::ServerFlags;

use super::{DatabaseFilter, Since};

/// The flags of `backup`.
#[derive(Debug, Clone, Args)]
pub struct BackupFlags {
    /// The servers to back up.
    #[command(flatten)]
    pub servers: ServerFlags,
    /// Operate on one database only
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Replace existing backups in the directory
    #[arg(long)]
    pub overwrite: bool,
    /// If a cluster has lost quorum, back up its most up-to-date member
    #[arg(long)]
    pub without_leader: bool,
    /// Timeout in seconds for finding the leader, and for the leader's reply
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub timeout: u64,
    /// Directory for the backups; created if missing
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
}

/// The flags of `restore`.
#[derive(Debug, Clone, Args)]
pub struct RestoreFlags {
    /// The servers whose data is replaced.
    #[command(flatten)]
    pub servers: ServerFlags,
    /// Operate on one database only
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Show the changes without making them
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the confirmation prompt for disruptive changes
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Also restore the guard's rules and enforcement mode, instead of keeping the current ones
    #[arg(long)]
    pub with_rules: bool,
    /// Restore offline: create new database files in this directory instead of updating running servers
    #[arg(long, value_name = "DIR", conflicts_with_all = ["host", "nb", "sb", "run_dir"])]
    pub to: Option<PathBuf>,
    /// Timeout in seconds for finding the leader, and for each reply
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub timeout: u64,
    /// Use this node's last automatic backup before a duration ago (30m, 2h, 1d) or a UTC time ('2026-12-25 13:30')
    #[arg(long, value_name = "TIME", value_parser = Since::parse)]
    pub at: Option<Since>,
    /// Backup directory, or the backup file of a single database; with --at, a directory of automatic backups
    #[arg(value_name = "DIR|FILE", required_unless_present = "at")]
    pub source: Option<PathBuf>,
}

/// The flags of `compact`.
#[derive(Debug, Clone, Args)]
pub struct CompactFlags {
    /// Operate on one database only
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Directory containing the control sockets [default: /var/run/ovn]
    #[arg(long, value_name = "DIR")]
    pub run_dir: Option<OsString>,
    /// Seconds to wait for each compaction
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=86400))]
    pub timeout: u64,
}

/// The flags of `check`.
#[derive(Debug, Clone, Args)]
pub struct CheckFlags {
    /// Files to check, or a directory of *.db files; files can be checked while a server is using them
    #[arg(value_name = "FILE|DIR", required = true)]
    pub files: Vec<PathBuf>,
}

/// The flags of `repair`.
#[derive(Debug, Clone, Args)]
pub struct RepairFlags {
    /// Database files to repair
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
}
