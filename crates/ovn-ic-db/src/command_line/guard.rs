//! The flags of `guard`.

use std::path::{Path, PathBuf};

use clap::{Arg, ArgGroup, Args, Subcommand};
use ic_addresses::{parse_networks, unquoted};
use ic_guard::rules::Hosts;
use ipnet::IpNet;
use ovsdb_util::text::{is_invisible, is_pem_content};

use super::QueryFlags;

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
    /// Print commands with rules for the zones, hosts and routes of today; changes nothing
    Suggest(QueryFlags),
    /// Set the rule of a zone, in place of its former rule; or add to it, or remove from it
    Zone(Box<GuardZoneFlags>),
    /// Give the rule of a zone a new name, before or after the zone changes its own
    Rename(GuardRenameFlags),
    /// Let hosts change everything, as the Unix sockets of the members can
    Operator(GuardOperatorFlags),
    /// Let hosts read everything and change nothing, for backups and status --host
    Reader(GuardOperatorFlags),
    /// Print all rules and the mode as a text for guard apply
    Export(QueryFlags),
    /// Replace all rules by those in a file
    Apply(GuardApplyFlags),
    /// Remove the rule of a zone, an operator or a reader
    Remove(GuardRemoveFlags),
    /// Show what the rules would refuse, and refuse nothing; publishes all withheld routes
    Report(ChangeFlags),
    /// Close unknown hosts, refuse writes to other zones' rows, and withhold forbidden routes
    Enforce(GuardEnforceFlags),
    /// Turn the guard off and keep its rules; publishes all withheld routes
    Off(ChangeFlags),
}

/// The flags of each subcommand that changes something.
#[derive(Debug, Args)]
pub struct ChangeFlags {
    /// Show what the change would do without making it
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask before a change that does harm
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}

/// The flags of `guard rename`.
#[derive(Debug, Args)]
pub struct GuardRenameFlags {
    /// Name that the rule has
    #[arg(value_name = "OLD")]
    pub old: String,
    /// New name of the zone
    #[arg(value_name = "NEW")]
    pub new: String,
    /// Replace a rule that the new name has already
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub change: ChangeFlags,
}

/// The flags of `guard apply`.
#[derive(Debug, Args)]
pub struct GuardApplyFlags {
    /// File as guard export prints it, or - for the standard input
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Apply it even if prefixes overlap, or if enforcing cuts off this command's host or a connected zone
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
#[command(mut_arg("from", |flag| flag.required_unless_present_any(["common_name", "edit", "max_prefixes"])))]
#[command(group(ArgGroup::new("whole").multiple(true).args(["from", "common_name"])))]
#[command(group(ArgGroup::new("edit").multiple(true).conflicts_with("whole")))]
pub struct GuardZoneFlags {
    /// Name of the zone, which need not be registered yet
    #[arg(value_name = "NAME")]
    pub name: String,
    /// The zone's clients.
    #[command(flatten)]
    pub hosts: HostFlags,
    /// Networks within which it may advertise [default: all that are not within another zone's]
    #[arg(long, value_name = "NETWORK,...", value_parser = Networks::parse, requires = "whole")]
    pub prefixes: Vec<Networks>,
    /// Number of distinct prefixes that it may advertise [default: no limit]
    #[arg(long, value_name = "NUMBER", value_parser = parse_limit)]
    pub max_prefixes: Option<u32>,
    /// Transit switches that it may create and delete, with * and ? [default: none]
    #[arg(long, value_name = "PATTERN,...", value_delimiter = ',', value_parser = parse_name, requires = "whole")]
    pub switches: Vec<String>,
    /// Add networks of clients to the zone's rule, and keep the rest
    #[arg(long, group = "edit", value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub add_from: Vec<Networks>,
    /// Remove networks of clients from the zone's rule, and keep the rest
    #[arg(long, group = "edit", value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub remove_from: Vec<Networks>,
    /// Add prefixes to the zone's rule, and keep the rest
    #[arg(long, group = "edit", value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub add_prefixes: Vec<Networks>,
    /// Remove prefixes from the zone's rule, and keep the rest
    #[arg(long, group = "edit", value_name = "NETWORK,...", value_parser = Networks::parse)]
    pub remove_prefixes: Vec<Networks>,
    /// Add a common name to the zone's rule, and keep the rest
    #[arg(long, group = "edit", value_name = "NAME", value_parser = parse_certificate_name)]
    pub add_certificate: Vec<String>,
    /// Remove a common name from the zone's rule, and keep the rest
    #[arg(long, group = "edit", value_name = "NAME", value_parser = parse_certificate_name)]
    pub remove_certificate: Vec<String>,
    /// Add patterns of transit switches to the zone's rule, and keep the rest
    #[arg(long, group = "edit", value_name = "PATTERN,...", value_delimiter = ',', value_parser = parse_name)]
    pub add_switches: Vec<String>,
    /// Remove patterns of transit switches from the zone's rule, and keep the rest
    #[arg(long, group = "edit", value_name = "PATTERN,...", value_delimiter = ',', value_parser = parse_name)]
    pub remove_switches: Vec<String>,
    /// Set the rule even if its prefixes overlap another zone's, or its name differs from a zone's only in case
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
    /// Name of the zone; or "operator" or "reader", for those that the flags name or else for all
    #[arg(value_name = "NAME", required_unless_present_any = ["from", "common_name"])]
    pub name: Option<String>,
    /// The operators or readers to remove.
    #[command(flatten)]
    pub hosts: HostFlags,
    #[command(flatten)]
    pub change: ChangeFlags,
}

/// The flags of `guard enforce`.
#[derive(Debug, Args)]
pub struct GuardEnforceFlags {
    /// Enforce even if that cuts off this command's host or a connected zone
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub change: ChangeFlags,
}

/// Returns a name without the quotes and spaces around it.
pub fn parse_name(text: &str) -> Result<String, String> {
    match unquoted(text) {
        "" => Err("the name is empty".to_owned()),
        name if is_pem_content(name) => Err("this is a key or certificate, not a name".to_owned()),
        name if name.contains(is_invisible) => {
            Err("the name has an invisible character".to_owned())
        }
        name => Ok(name.to_owned()),
    }
}

fn parse_certificate_name(text: &str) -> Result<String, String> {
    let name = parse_name(text)?;
    if name.contains('/') && Path::new(&name).is_file() {
        let hint = "this is a file, not a common name; the certificate of this command itself is --own-certificate";
        return Err(hint.to_owned());
    }
    // OpenSSL prints a subject like this.
    let common_name = ["CN=", "CN = "]
        .iter()
        .find_map(|label| name.strip_prefix(label));
    common_name.map_or_else(|| Ok(name.clone()), parse_name)
}

fn parse_limit(text: &str) -> Result<u32, String> {
    (unquoted(text).parse()).map_err(|_| format!("must be a number from 0 to {}", u32::MAX))
}
