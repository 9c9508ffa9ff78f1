//! The command line: subcommands, flags and their help texts.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{
    Arg, ArgAction, ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum,
};
use ic_schemas::IcDatabase;
use ic_settings::RunFlags;

mod cluster;
mod config;
mod doctor;
mod exit_statuses;
mod files;
mod guard;
mod help;
pub mod hints;
mod ping;
mod pki;
#[cfg(test)]
mod reference;
mod since;
mod view;

pub use self::ping::PingFlags;
pub use cluster::{
    AddNodeFlags, ClusterCommand, DecisionFlags, LocalMemberFlags, RecoverFlags, RemoveMemberFlags,
    TransferLeaderFlags,
};
pub use config::ConfigCommand;
pub use doctor::{AcceptFlags, DoctorCommand, DoctorFlags, RevokeFlags};
pub use files::{BackupFlags, CheckFlags, CompactFlags, RepairFlags, RestoreFlags};
pub use guard::{ChangeFlags, GuardCommand, GuardFlags, GuardZoneFlags, Networks};
pub use pki::PkiFlags;
pub use since::Since;
pub use view::{
    EventsFlags, ReleaseZonesFlags, RemoveZoneFlags, ReportFlags, ShowZoneFlags, StatusFlags,
    TraceFlags, ZoneCommand,
};

/// An example in the help text of `run`.
const RUN_EXAMPLE: &str = "\
To run a three-node cluster, start the server on each node with LOCAL_IP set to that node's address. The first \
node in NODE_IPS creates the cluster, and the others join it.

  export NODE_IPS=192.168.65.3,192.168.65.4,192.168.65.5   # on each node
  LOCAL_IP=192.168.65.3 ovn-ic-db run
  LOCAL_IP=192.168.65.4 ovn-ic-db run
  LOCAL_IP=192.168.65.5 ovn-ic-db run

Without NODE_IPS and LOCAL_IP, the server runs standalone.";

/// The flags with which a command names its servers, which then need not be those of this node.
const SERVER_FLAGS: [&str; 4] = ["host", "nb", "sb", "run-dir"];

/// The command line.
#[derive(Debug, Parser)]
#[command(
    name = "ovn-ic-db",
    version = env!("PROGRAM_VERSION"),
    about,
    args_conflicts_with_subcommands = true
)]
pub struct CommandLine {
    /// The subcommand. `None` stands for `run`.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// The flags of `run`, which are also accepted without a subcommand.
    #[command(flatten)]
    pub run: RunFlags,
    /// Whether one of the [`SERVER_FLAGS`] is given.
    #[arg(skip)]
    pub selects_servers: bool,
}

/// Returns the definition of the command line.
pub fn definition() -> clap::Command {
    let program: clap::Command = with_json_flag(CommandLine::command());
    help::lay_out(exit_statuses::add_to_help(program, ""))
}

/// Parses a command line, which begins with the program's name.
pub fn parse(
    words: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> Result<CommandLine, clap::Error> {
    let mut definition = definition();
    let matches = definition.try_get_matches_from_mut(words)?;
    Ok(CommandLine {
        selects_servers: selects_servers(&definition, &matches),
        ..CommandLine::from_arg_matches(&matches)?
    })
}

/// Looks for the [`SERVER_FLAGS`] by their names, so that no command can be forgotten.
fn selects_servers(command: &clap::Command, matches: &ArgMatches) -> bool {
    if let Some((name, matches)) = matches.subcommand() {
        let command = command.find_subcommand(name);
        return command.is_some_and(|it| selects_servers(it, matches));
    }
    command.get_arguments().any(|it| {
        it.get_long().is_some_and(|it| SERVER_FLAGS.contains(&it))
            && matches.contains_id(it.get_id().as_str())
    })
}

/// Adds `--json` to each command that has `--format`.
fn with_json_flag(command: clap::Command) -> clap::Command {
    let command = command.mut_subcommands(with_json_flag);
    let format = command.get_arguments().find(|it| it.get_id() == "format");
    let Some(order) = format.map(Arg::get_display_order) else {
        return command;
    };
    let json = Arg::new("json")
        .long("json")
        .action(ArgAction::SetTrue)
        .conflicts_with("format")
        .display_order(order)
        .help("Short for --format json");
    let command = command.arg(json);
    command.mut_arg("format", |it| it.default_value_if("json", "true", "json"))
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Serve both interconnection databases (the default)
    #[command(after_help = RUN_EXAMPLE)]
    Run(Box<RunFlags>),
    /// Validate the settings before starting the server
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Show which zones are connected, and list any problems with suggested fixes
    Status(StatusFlags),
    /// List, inspect or remove zones, or let them reconnect to a server that started with empty databases
    #[command(subcommand)]
    Zone(ZoneCommand),
    /// Show the last 500 events
    Events(EventsFlags),
    /// Diagnose problems, suggest commands to fix them, and list the checks performed
    ///
    /// Accepted findings do not affect the exit status.
    Doctor(Box<DoctorFlags>),
    /// Show the path between two addresses, subnets or zones, and where it breaks
    Trace(TraceFlags),
    /// Test the tunnels from this gateway: ping other zones' routers and report packet loss and maximum packet size
    Ping(PingFlags),
    /// Collect diagnostics for a bug report: versions, settings, findings, members, events and recent log lines
    ///
    /// The report contains addresses and names, but no private keys. If no server replies, the report explains why each
    /// section is missing.
    Report(ReportFlags),
    /// Show, set and enforce the rules that protect zones from each other's mistakes
    Guard(Box<GuardFlags>),
    /// Back up the databases of running servers to files
    Backup(BackupFlags),
    /// Restore backups to running servers or to new files
    Restore(RestoreFlags),
    /// Compact the local server's database files now; the server also does this automatically
    Compact(CompactFlags),
    /// Verify the records, schema and transactions in any OVSDB file
    Check(CheckFlags),
    /// Truncate a damaged database file at the first bad record, and save the original as FILE.damaged-DATE
    ///
    /// In a cluster, this command only requests the repair. The server carries it out after confirming that no other
    /// node has newer data.
    Repair(RepairFlags),
    /// Manage cluster members, or recover a cluster that has lost quorum
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Create a CA and TLS certificates, issue a certificate for a new zone, or renew certificates
    #[command(after_help = pki::EXAMPLES)]
    Pki(PkiFlags),
    /// Check that the local server is serving both databases and that each database has a leader
    Health(HealthFlags),
    /// Print the version
    Version,
    /// Print a shell completion script
    ///
    /// For example: source <(ovn-ic-db completions bash)
    Completions {
        /// Shell to generate completions for
        shell: clap_complete::Shell,
    },
    /// Write the man pages to a directory
    Man {
        /// Output directory; created if missing
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Serve any OVSDB database, using the same command line as ovsdb-server
    #[command(disable_help_flag = true)]
    OvsdbServer {
        /// Options and database files, as for ovsdb-server; also accepts --durable=always|asked
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
}

/// The flags of `health`.
#[derive(Debug, Clone, Args)]
pub struct HealthFlags {
    /// Check only that the server replies, even if it has no leader (for liveness probes)
    #[arg(long)]
    pub alive: bool,
    /// Also succeed while the server is waiting for its cluster, unless a database file is unusable
    #[arg(long)]
    pub may_wait: bool,
    /// Seconds to wait for the server's reply
    #[arg(long, value_name = "SECONDS", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub timeout: u64,
    /// Directory containing the local server's sockets [default: /var/run/ovn]
    #[arg(long, value_name = "DIR")]
    pub run_dir: Option<OsString>,
}

/// The value of `--only`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum DatabaseFilter {
    /// `OVN_IC_Northbound`
    Nb,
    /// `OVN_IC_Southbound`
    Sb,
}

impl DatabaseFilter {
    /// Returns the selected database, or both if `only` is `None`.
    pub fn databases(only: Option<DatabaseFilter>) -> Vec<IcDatabase> {
        match only {
            Some(DatabaseFilter::Nb) => vec![IcDatabase::Northbound],
            Some(DatabaseFilter::Sb) => vec![IcDatabase::Southbound],
            None => IcDatabase::BOTH.to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subcommand_defaults_to_run() {
        let port = |line: &[&str]| {
            let parsed = CommandLine::try_parse_from(line).expect("parsed");
            match parsed.command {
                None => parsed.run.nb_port,
                Some(Command::Run(flags)) => flags.nb_port,
                Some(Command::Status(flags)) => flags.query.servers.host,
                Some(Command::Pki(flags)) => flags.name.first().cloned(),
                Some(Command::Health(flags)) => Some(flags.timeout.to_string()),
                Some(Command::OvsdbServer { arguments }) => Some(format!("{arguments:?}")),
                Some(other) => Some(format!("{other:?}")),
            }
        };
        assert_eq!(port(&["ovn-ic-db"]), None);
        assert_eq!(port(&["ovn-ic-db", "--nb-port=1"]).as_deref(), Some("1"));
        assert_eq!(
            port(&["ovn-ic-db", "run", "--nb-port", "1"]).as_deref(),
            Some("1")
        );
        assert_eq!(
            port(&["ovn-ic-db", "status", "--host", "a,b"]).as_deref(),
            Some("a,b")
        );
        assert_eq!(
            port(&[
                "ovn-ic-db",
                "ovsdb-server",
                "--no-chdir",
                "-vconsole:off",
                "a.db"
            ])
            .as_deref(),
            Some(r#"["--no-chdir", "-vconsole:off", "a.db"]"#)
        );
    }

    #[test]
    fn definition_is_consistent() {
        definition().debug_assert();
    }

    #[test]
    fn json_flag_selects_the_format() {
        for line in [
            "status",
            "zone show a",
            "guard",
            "guard zone a --from 10.0.0.1",
            "doctor accept key",
            "cluster status",
            "cluster remove a",
        ] {
            let parsed = |flags: &str| {
                let words = format!("ovn-ic-db {line}{flags}");
                format!("{:?}", parse(words.split(' ')).expect(line))
            };
            assert_eq!(parsed(" --json"), parsed(" --format json"));
            assert_ne!(parsed(" --json"), parsed(""));
        }
    }

    #[test]
    fn only_server_flags_select_servers() {
        for (line, expected) in [
            ("status", false),
            ("status --host a", true),
            ("status -p key --timeout 1", false),
            ("doctor --zone a", false),
            ("guard zone a --from 10.0.0.1 --nb unix:n --sb unix:s", true),
            ("health --run-dir a", true),
            ("cluster status --run-dir a", true),
            ("cluster remove a", false),
            ("cluster recover --db-dir a", false),
        ] {
            let parsed = parse(format!("ovn-ic-db {line}").split(' ')).expect(line);
            assert_eq!(parsed.selects_servers, expected, "{line}");
        }
    }

    #[test]
    fn conflicting_server_flags_are_rejected() {
        let wrong = |line: &str| CommandLine::try_parse_from(line.split(' ')).expect_err(line);
        for line in [
            "ovn-ic-db status --host a --nb tcp:a:1 --sb tcp:a:2",
            "ovn-ic-db status --nb tcp:a:1",
            "ovn-ic-db status --host a --run-dir /x",
            "ovn-ic-db status --timeout 0",
            "ovn-ic-db health --timeout 0",
            "ovn-ic-db health --host a",
            "ovn-ic-db status --format yaml",
        ] {
            assert_eq!(wrong(line).exit_code(), 2, "{line}");
        }
    }
}
