//! The flags of `doctor`.

use clap::{Args, Subcommand};
use ic_view::acceptance::MAX_REASON;

use super::{QueryFlags, ZoneFlags};

/// The flags of `doctor`.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct DoctorFlags {
    /// The subcommand. `None` shows the findings.
    #[command(subcommand)]
    pub command: Option<DoctorCommand>,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
    /// First ask each ovn-ic to write its zone's row, which tells whose session it is (OVN 24.03 and newer answer)
    #[arg(long)]
    pub roll_call: bool,
    /// The zones' own databases.
    #[command(flatten)]
    pub zones: ZoneFlags,
}

/// The subcommands of `doctor`.
#[derive(Debug, Clone, Subcommand)]
pub enum DoctorCommand {
    /// Accept a finding: it is shown dimmed, and counts in no verdict, exit status or alert
    ///
    /// The acceptance is stored in the southbound database. It holds for the same finding until it is revoked.
    Accept(AcceptFlags),
    /// Take an acceptance back, so that its finding counts again
    #[command(alias = "unaccept")]
    Revoke(RevokeFlags),
}

/// The flags of `doctor accept`.
#[derive(Debug, Clone, Args)]
pub struct AcceptFlags {
    /// Key of the finding as doctor shows it, such as gone-az3
    #[arg(value_name = "KEY")]
    pub key: String,
    /// Why it is accepted; shown with the finding
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, value_parser = parse_reason)]
    pub reason: Option<String>,
    /// The zones' own databases.
    #[command(flatten)]
    pub zones: ZoneFlags,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `doctor revoke`.
#[derive(Debug, Clone, Args)]
pub struct RevokeFlags {
    /// Key of the accepted finding
    #[arg(value_name = "KEY")]
    pub key: String,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// Returns a reason as one line.
fn parse_reason(text: &str) -> Result<String, String> {
    let words = text.trim_start_matches('\u{feff}').split_whitespace();
    let reason = words.collect::<Vec<_>>().join(" ");
    match reason.chars().count() {
        0..=MAX_REASON => Ok(reason),
        count => Err(format!(
            "has {count} characters; at most {MAX_REASON} are allowed"
        )),
    }
}
