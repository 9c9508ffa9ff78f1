//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use clap::builder::{PossibleValuesParser, TypedValueParser};

use crate::closed_loop::Span;
use crate::contender::Role;

/// Run ovn-ic-db and Debian's ovsdb-server in turn under the same loads, and print their figures and the ratio.
#[derive(Debug, Clone, Parser)]
#[command(name = "ovn-ic-db-bench")]
pub struct Options {
    /// Run only this scenario (repeatable). The default is all scenarios that need no root.
    #[arg(long, value_name = "NAME")]
    pub only: Vec<String>,

    /// Number of rounds, each with newly started servers. The medians are printed.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub rounds: u32,

    /// Measured seconds of each load in a round.
    #[arg(long, default_value_t = 2.0)]
    pub seconds: f64,

    /// Multiply the rows of all tables, and the number of monitors that receive each commit. This shows how cost grows.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    pub scale: u8,

    /// Number of zones in the scenario `zones` (repeatable). The default is 100 and 1000.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub zones: Vec<u16>,

    /// Number of nodes in the scenario `zones` (repeatable).
    #[arg(
        long,
        value_name = "N",
        default_values = ["1", "3"],
        value_parser = PossibleValuesParser::new(["1", "3"]).try_map(|nodes| nodes.parse::<usize>()),
    )]
    pub nodes: Vec<usize>,

    /// Seconds that a server has for each step of the scenario `zones`. After them it is reported as unfinished.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub deadline: u16,

    /// Run everything once, small and short. This tests the program; its figures do not show the speed.
    #[arg(long)]
    pub quick: bool,

    /// Print the table as Markdown.
    #[arg(long)]
    pub markdown: bool,

    /// Run ovsdb-server in both roles. The ratios then show the error of the method.
    #[arg(long)]
    pub same: bool,

    /// Run the scenario `zones` with ovn-ic-db in both roles: with the guard off, and enforcing a rule for each zone.
    #[arg(long, conflicts_with_all = ["only", "same", "unix"])]
    pub guard: bool,

    /// Time new routes with ovn-ic-db in both roles: without backups, and while it backs itself up each second.
    #[arg(long, conflicts_with_all = ["only", "same", "unix", "guard", "nodes", "endurance"])]
    pub backups: bool,

    /// Run only ovn-ic-db under a steady load for this long, and fail unless memory, descriptors and files level off.
    #[arg(long, value_name = "SECONDS", conflicts_with_all = ["only", "same", "unix", "guard"])]
    pub endurance: Option<u64>,

    /// The `ovsdb-server` to compare with: a name in PATH, or the path of another version or of another ovn-ic-db.
    #[arg(long, value_name = "PROGRAM", default_value = "ovsdb-server")]
    pub reference: PathBuf,

    /// Connect the clients through the Unix socket instead of TCP.
    #[arg(long)]
    pub unix: bool,

    /// Directory for the databases. Its file system affects the durable figures.
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
}

/// Sizes of the scenarios' data and loads.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    /// Number of rows for updates.
    pub updates: usize,
    /// Number of rows for searches.
    pub selects: usize,
    /// Number of monitors that receive each commit.
    pub monitors: usize,
    /// Number of clients that fetch at the same time.
    pub fetch_clients: usize,
    /// Number of rows that each of them fetches.
    pub fetch_rows: usize,
    /// Number of idle clients.
    pub idle: usize,
    /// Number of rows in the file that a server loads at its start.
    pub start_up: usize,
    /// Number of rows for measuring the memory of a row.
    pub memory: usize,
    /// Time that a server has to return the memory of those rows after their deletion.
    pub release_time: Duration,
}

/// Sizes of the scenario `zones`, which runs with each number of zones on each number of nodes.
#[derive(Debug, Clone)]
pub struct ZoneSizes {
    pub zones: Vec<usize>,
    pub nodes: Vec<usize>,
    /// Number of single routes whose way to the last zone is timed.
    pub new_routes: usize,
    /// Time that a server has for each step.
    pub deadline: Duration,
    /// Time for which `short-probes` counts connections.
    pub calm: Duration,
}

impl Options {
    pub fn dir(&self) -> PathBuf {
        self.dir.clone().unwrap_or_else(std::env::temp_dir)
    }

    /// Returns the name of what runs in a role.
    pub fn name_of(&self, role: Role) -> &'static str {
        match (self.guard, role) {
            (_, Role::OvsdbServer) if self.backups => "no backups",
            _ if self.backups => "backups",
            (true, Role::OvsdbServer) => "guard off",
            (true, _) => "guard enforce",
            (false, Role::OvsdbServer) if !self.reference.ends_with("ovsdb-server") => "reference",
            (false, role) => role.name(),
        }
    }

    pub fn zone_sizes(&self) -> ZoneSizes {
        let zones = match (self.zones.is_empty(), self.quick) {
            (false, _) => self.zones.iter().copied().map(usize::from).collect(),
            (true, true) => vec![10],
            (true, false) => vec![100, 1000],
        };
        ZoneSizes {
            zones,
            nodes: self.nodes.clone(),
            new_routes: if self.quick { 10 } else { 200 },
            deadline: Duration::from_secs(self.deadline.into()),
            calm: Duration::from_secs(if self.quick { 3 } else { 60 }),
        }
    }

    /// Returns the sizes for this run.
    pub fn sizes(&self) -> Sizes {
        if self.quick {
            return Sizes {
                updates: 500,
                selects: 1000,
                monitors: 20,
                fetch_clients: 5,
                fetch_rows: 2000,
                idle: 100,
                start_up: 5000,
                memory: 5000,
                release_time: Duration::ZERO,
            };
        }
        let scale = usize::from(self.scale);
        Sizes {
            updates: 10_000 * scale,
            selects: 100_000 * scale,
            monitors: 200 * scale,
            fetch_clients: 50,
            fetch_rows: 50_000 * scale,
            idle: 1000,
            start_up: 100_000 * scale,
            memory: 100_000 * scale,
            release_time: Duration::from_secs(60),
        }
    }

    /// Returns the duration of each load in a round.
    pub fn span(&self) -> Span {
        let counted = if self.quick { 0.2 } else { self.seconds };
        Span {
            warm_up: Duration::from_secs_f64(counted / 4.0),
            counted: Duration::from_secs_f64(counted),
        }
    }

    /// Returns the number of rounds.
    pub fn rounds(&self) -> u32 {
        if self.quick { 1 } else { self.rounds }
    }
}
