//! The flags of `doctor`.

use std::time::Duration;

use clap::{Args, Subcommand};
use ic_client::flags::{QueryFlags, ZoneFlags};
use ic_view::acceptance::MAX_REASON;

/// The longest time of `--for`.
const MAX_TIME: Duration = Duration::from_secs(36_500 * 86_400);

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
    /// Ask every ovn-ic to identify its zone before running the checks (requires OVN 24.03 or later)
    #[arg(long)]
    pub roll_call: bool,
    /// The zones' own databases.
    #[command(flatten)]
    pub zones: ZoneFlags,
}

/// The subcommands of `doctor`.
#[derive(Debug, Clone, Subcommand)]
pub enum DoctorCommand {
    /// Accept a finding as a known issue, so that it no longer affects the overall status, exit status or alerts
    ///
    /// The acceptance is stored in the southbound database. That of a critical finding or a cut-off gateway ends once
    /// the finding has been over for 10 minutes, and that of a silent gateway when it publishes again. Others last until
    /// you revoke them.
    Accept(AcceptFlags),
    /// Revoke an acceptance, so that the finding is reported as a problem again
    #[command(alias = "unaccept")]
    Revoke(RevokeFlags),
}

/// The flags of `doctor accept`.
#[derive(Debug, Clone, Args)]
pub struct AcceptFlags {
    /// Finding key as shown by doctor, such as gone-az3
    #[arg(value_name = "KEY")]
    pub key: String,
    /// Reason for accepting the finding; shown next to the finding
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, value_parser = parse_reason)]
    pub reason: Option<String>,
    /// Accept the finding for exactly this long, such as 30m, 2h or 90d, even if it ends and returns meanwhile
    #[arg(long = "for", value_name = "TIME", allow_hyphen_values = true, value_parser = parse_time)]
    pub time: Option<Duration>,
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
    /// Succeed, and print "unchanged: ...", if the finding is not accepted
    #[arg(long)]
    pub if_exists: bool,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

fn parse_time(text: &str) -> Result<Duration, &'static str> {
    let time = super::since::age(&ic_addresses::unquoted(text).to_ascii_lowercase());
    time.filter(|it| (Duration::from_secs(1)..=MAX_TIME).contains(it))
        .ok_or("must be a time span with a unit, from 1s to 36500d, such as 30m, 2h or 90d")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_an_acceptance_needs_a_unit_and_a_sensible_length() {
        let seconds = |text| parse_time(text).ok().map(|it| it.as_secs());
        for text in ["2h", "2H", "2 hours", "1h60m", " \"2h\"\r"] {
            assert_eq!(seconds(text), Some(7200), "{text}");
        }
        assert_eq!(seconds("1w"), Some(604_800));
        for text in ["", "2", "0s", "-1h", "2h ago", "1mo", "36501d"] {
            assert_eq!(seconds(text), None, "{text}");
        }
    }
}
