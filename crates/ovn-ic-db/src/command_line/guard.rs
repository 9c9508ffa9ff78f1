//! The flags of `guard`.

use std::path::{Path, PathBuf};

use clap::{Arg, ArgGroup, Args, Subcommand};
use ic_addresses::{parse_networks, unquoted};
use ic_client::flags::QueryFlags;
use ic_guard::rules::{Hosts, typed};
use ipnet::IpNet;

/// The flags of `guard`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct GuardFlags {
    /// The subcommand. `None` shows the guard.
    #[command(subcommand)]
    pub command: Option<GuardCommand>,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The subcommands of `guard`.
#[derive(Debug, Subcommand)]
pub enum GuardCommand {
    /// Print suggested commands that create rules for the current zones, hosts and routes; makes no changes
    Suggest(QueryFlags),
    /// Create or edit a zone's rule; what you omit keeps its value
    Zone(Box<GuardZoneFlags>),
    /// Move a rule to a zone's new name; this does not rename the zone itself
    Rename(GuardRenameFlags),
    /// Give hosts full read-write access (Unix socket clients always have full access)
    Operator(GuardOperatorFlags),
    /// Give hosts read-only access to all data, for example to run `backup` or `status` remotely
    Reader(GuardOperatorFlags),
    /// Print the guard's configuration (its rules and enforcement mode), for use with `guard apply`
    Export(QueryFlags),
    /// Replace all rules with the rules in a file
    Apply(GuardApplyFlags),
    /// Remove a zone, operator or reader rule
    Remove(GuardRemoveFlags),
    /// Report rule violations without blocking anything; zones can then learn previously withheld routes
    Report(ChangeFlags),
    /// Enforce the rules: disconnect unknown hosts, reject writes to other zones' rows, and withhold forbidden routes
    Enforce(GuardEnforceFlags),
    /// Turn the guard off but keep its rules; zones can then learn previously withheld routes
    Off(ChangeFlags),
}

/// The flags of each subcommand that changes something.
#[derive(Debug, Args)]
pub struct ChangeFlags {
    /// Show what the change would do without making it
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the confirmation prompt for disruptive changes
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `guard rename`.
#[derive(Debug, Args)]
pub struct GuardRenameFlags {
    /// Current name of the rule
    #[arg(value_name = "OLD")]
    pub old: String,
    /// New name of the zone
    #[arg(value_name = "NEW")]
    pub new: String,
    /// Succeed, and print "unchanged: ...", if only NEW has a rule
    #[arg(long)]
    pub if_exists: bool,
    /// If a rule named NEW already exists, replace it
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub change: ChangeFlags,
}

/// The flags of `guard apply`.
#[derive(Debug, Args)]
pub struct GuardApplyFlags {
    /// Rules file in the format of `guard export`, or - for standard input
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Apply the rules even if prefixes overlap, or if enforcing them would lock out this host or a connected zone
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub change: ChangeFlags,
}

/// The networks in one value of a flag.
#[derive(Debug, Clone)]
pub struct Networks(Vec<IpNet>);

impl Networks {
    fn parse(text: &str) -> Result<Networks, String> {
        parse_networks(text).map(Networks)
    }

    /// Returns the networks of all values, in order and without duplicates.
    pub fn all(values: &[Networks]) -> Vec<IpNet> {
        let mut all: Vec<IpNet> = values.iter().flat_map(|it| &it.0).copied().collect();
        all.sort();
        all.dedup();
        all
    }
}

/// The clients of a rule.
#[derive(Debug, Args)]
pub struct HostFlags {
    /// Addresses and networks that the clients connect from
    #[arg(long, value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub from: Vec<Networks>,
    /// Common name in the clients' TLS certificate; can be repeated
    #[arg(long = "certificate", value_name = "NAME", value_parser = parse_certificate_name)]
    pub common_name: Vec<String>,
}

impl HostFlags {
    pub fn hosts(&self) -> Hosts {
        let mut certificates = self.common_name.clone();
        certificates.sort();
        certificates.dedup();
        Hosts {
            from: Networks::all(&self.from),
            certificates,
        }
    }
}

/// Renames the flag for this command's own certificate, as `--certificate` belongs to the rule.
fn own_certificate(flag: Arg) -> Arg {
    flag.long("own-certificate")
}

/// The flags of `guard zone`.
#[derive(Debug, Args)]
#[command(mut_arg("certificate", own_certificate))]
#[command(mut_arg("from", |flag| flag.required_unless_present_any(["set", "edit", "max_prefixes"])))]
#[command(group(ArgGroup::new("set").multiple(true).args(["from", "common_name", "prefixes", "switches"])))]
#[command(group(ArgGroup::new("edit").multiple(true).conflicts_with("set")))]
pub struct GuardZoneFlags {
    /// Zone name; the zone does not have to be registered yet
    #[arg(value_name = "NAME")]
    pub name: String,
    /// The zone's clients.
    #[command(flatten)]
    pub hosts: HostFlags,
    /// Address ranges the zone may advertise routes for; without any, all outside other zones' prefixes
    #[arg(long, value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub prefixes: Vec<Networks>,
    /// Maximum number of distinct prefixes the zone may advertise; a new rule has no limit
    #[arg(long, value_name = "NUMBER", value_parser = parse_limit)]
    pub max_prefixes: Option<u32>,
    /// Transit switches the zone may create and delete; * and ? are wildcards
    #[arg(long, value_name = "PATTERN,...", value_delimiter = ',', value_parser = typed::name)]
    pub switches: Vec<String>,
    /// Add client networks to the zone's existing rule
    #[arg(long, group = "edit", value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub add_from: Vec<Networks>,
    /// Remove client networks from the zone's existing rule
    #[arg(long, group = "edit", value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub remove_from: Vec<Networks>,
    /// Add prefixes to the zone's existing rule
    #[arg(long, group = "edit", value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub add_prefixes: Vec<Networks>,
    /// Remove prefixes from the zone's existing rule
    #[arg(long, group = "edit", value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub remove_prefixes: Vec<Networks>,
    /// Add a certificate common name to the zone's existing rule
    #[arg(long, group = "edit", value_name = "NAME", value_parser = parse_certificate_name)]
    pub add_certificate: Vec<String>,
    /// Remove a certificate common name from the zone's existing rule
    #[arg(long, group = "edit", value_name = "NAME", value_parser = parse_certificate_name)]
    pub remove_certificate: Vec<String>,
    /// Add transit switch patterns to the zone's existing rule
    #[arg(long, group = "edit", value_name = "PATTERN,...", value_delimiter = ',', value_parser = typed::name)]
    pub add_switches: Vec<String>,
    /// Remove transit switch patterns from the zone's existing rule
    #[arg(long, group = "edit", value_name = "PATTERN,...", value_delimiter = ',', value_parser = typed::name)]
    pub remove_switches: Vec<String>,
    /// Skip what a --remove-... flag names if the rule lacks it, unless a wider entry covers it; print "unchanged: ..."
    /// if nothing is left to do
    #[arg(long, requires = "edit")]
    pub if_exists: bool,
    /// Allow prefixes that overlap another zone's, and a NAME that looks like a capitalization mistake (AZ1 for az1)
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub change: ChangeFlags,
}

/// The flags of `guard operator` and `guard reader`.
#[derive(Debug, Args)]
#[command(mut_arg("certificate", own_certificate))]
#[command(mut_arg("from", |flag| flag.required_unless_present("common_name")))]
pub struct GuardOperatorFlags {
    /// The further hosts.
    #[command(flatten)]
    pub hosts: HostFlags,
    #[command(flatten)]
    pub change: ChangeFlags,
}

/// The flags of `guard remove`.
#[derive(Debug, Args)]
#[command(mut_arg("certificate", own_certificate))]
pub struct GuardRemoveFlags {
    /// Zone whose rule to remove. Pass "operator" or "reader" instead to remove all rules of that type, or only those
    /// that you select with --from or --certificate
    #[arg(value_name = "NAME", required_unless_present_any = ["from", "common_name"])]
    pub name: Option<String>,
    /// Skip what has no rule, unless a wider entry covers it; print "unchanged: ..." if nothing is left to do
    #[arg(long)]
    pub if_exists: bool,
    /// The operators or readers to remove.
    #[command(flatten)]
    pub hosts: HostFlags,
    #[command(flatten)]
    pub change: ChangeFlags,
}

/// The flags of `guard enforce`.
#[derive(Debug, Args)]
pub struct GuardEnforceFlags {
    /// Enforce the rules even if they would lock out this host or a connected zone
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub change: ChangeFlags,
}

fn parse_certificate_name(text: &str) -> Result<String, String> {
    let name = typed::name(text)?;
    if name.contains('/') && Path::new(&name).is_file() {
        let hint = "this is a file, not a common name; the certificate of this command itself is --own-certificate";
        return Err(hint.to_owned());
    }
    typed::common_name(&name)
}

fn parse_limit(text: &str) -> Result<u32, String> {
    unquoted(text)
        .parse()
        .map_err(|_| format!("must be a number from 0 to {}", u32::MAX))
}
