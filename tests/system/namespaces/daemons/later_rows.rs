//! Compares whom `ovsdb-server` and the server that has taken over from it admit after the same later commands.
//!
//! Both start from copies of the same old hosts. Each address, port and protocol is probed before and after a restart.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use test_harness::namespace::{Isolation, Namespace};
use test_harness::process::output_of;
use test_harness::programs::{Program, executable, require};
use test_harness::wait::eventually;

const FUNCTIONS: &str = include_str!("later_rows.sh");
const MANUAL: &str = include_str!("../../../../docs/user/reference/differences.md");

/// The options of `ovn-ctl` and the rows of an old host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OldHost {
    options: &'static str,
    rows: &'static str,
}

const KEYS: &str =
    "--ovn-ic-DB-db-ssl-key=@key --ovn-ic-DB-db-ssl-cert=@cert --ovn-ic-DB-db-ssl-ca-cert=@cacert";

pub const ALL_ADDRESSES: OldHost = OldHost::new("", "ptcp:PORT");
pub const ONE_ADDRESS: OldHost = OldHost::new("", "ptcp:PORT:A");
pub const OTHER_PORT: OldHost = OldHost::new("", "ptcp:OTHER");
pub const TLS: OldHost = OldHost::new(KEYS, "pssl:PORT");
pub const UNUSED_KEYS: OldHost = OldHost::new(KEYS, "ptcp:PORT");
pub const OPTION: OldHost = OldHost::new(
    "--db-ic-DB-create-insecure-remote=yes --db-ic-DB-addr=[::]",
    "",
);

impl OldHost {
    const fn new(options: &'static str, rows: &'static str) -> OldHost {
        OldHost { options, rows }
    }
}

const BOTH: &str = "a `ptcp:` row, and keys in options";
const LIMIT: &str = "rows with addresses, beside the port of an option";
const NO_PLAINTEXT: &str = "`pssl:` rows, beside the port of an option";
const COMPETITION: &str = "a row and an option for the same port";

/// Each difference has the old host, the later rows, the clients of this program, and its case in `differences.md`. Only
/// the members of a cluster admit clients at `(A)`.
#[rustfmt::skip]
const DIFFERENCES: [(OldHost, &str, &str, &str); 15] = [
    (TLS, "ptcp:PORT", "plain PORT lo A B; tls PORT lo A B", BOTH),
    (TLS, "ptcp:PORT:[::]", "plain PORT lo A B v6; tls PORT lo A B v6", BOTH),
    (TLS, "ptcp:PORT:B", "plain PORT B; tls PORT B", BOTH),
    (TLS, "pssl:PORT:A ptcp:PORT:B", "plain PORT B; tls PORT A B", BOTH),
    (TLS, "ptcp:OTHER:A", "plain OTHER A; tls OTHER A", BOTH),
    (TLS, "pssl:OTHER ptcp:PORT:A", "plain PORT A; tls PORT A; tls OTHER lo A B", BOTH),
    (OPTION, "ptcp:PORT", "plain PORT lo A B v6", COMPETITION),
    (OPTION, "ptcp:PORT:B", "plain PORT lo (A) B", LIMIT),
    (OPTION, "pssl:OTHER ptcp:PORT:A", "plain PORT lo A; tls OTHER lo A B", LIMIT),
    (OPTION, "pssl:PORT", "tls PORT lo A B v6", NO_PLAINTEXT),
    (OPTION, "pssl:PORT:A", "tls PORT lo A", NO_PLAINTEXT),
    (OPTION, "pssl:PORT:A ptcp:PORT:B", "plain PORT B; tls PORT lo A B", NO_PLAINTEXT),
    (OPTION, "pssl:OTHER", "tls PORT lo A B v6; tls OTHER lo A B", NO_PLAINTEXT),
    (UNUSED_KEYS, "ptcp:PORT:B", "plain PORT B; tls PORT B", BOTH),
    (UNUSED_KEYS, "ptcp:OTHER:A", "plain OTHER A; tls OTHER A", BOTH),
];

/// Nodes with networks of their own, on which the [`FUNCTIONS`] run.
pub struct Nodes {
    namespace: Namespace,
    directory: TempDir,
    program: PathBuf,
    numbers: String,
}

impl Nodes {
    pub fn new(count: usize) -> Result<Nodes> {
        require("ovn-ic-nbctl", "ovn-common")?;
        let kinds = [Isolation::Network, Isolation::Processes, Isolation::Mounts];
        let nodes = Nodes {
            namespace: Namespace::create(&kinds, "mount -t proc proc /proc")?,
            directory: tempfile::tempdir()?,
            program: executable(Program::OvnIcDb)?.canonicalize()?,
            numbers: Vec::from_iter((1..=count).map(|it| it.to_string())).join(" "),
        };
        nodes.run("create_nodes")?;
        Ok(nodes)
    }

    /// Runs a script that must succeed, and returns its output.
    pub fn run(&self, script: &str) -> Result<String> {
        std::fs::write(self.directory.path().join("functions"), FUNCTIONS)?;
        let mut command = self.namespace.command("bash");
        command.args(["-ec", &format!("cd \"$0\"; . ./functions\n{script}")]);
        command.env("PROGRAM", &self.program);
        command.env("NODES", &self.numbers);
        output_of(command.arg(self.directory.path()))
    }

    /// Repeats a script until it succeeds.
    pub fn wait(&self, script: &str) -> Result<String> {
        eventually(|| self.run(script))
    }
}

/// Compares both programs on `count` nodes, for each of the later rows. Empty ones stand for `del-connection`.
pub fn compare(old: OldHost, count: usize, all_rows: &[&str]) -> Result<()> {
    let nodes = Nodes::new(count)?;
    nodes.run(&format!(
        "create_old_hosts '{}' '{}'",
        old.options, old.rows
    ))?;
    for rows in all_rows {
        compare_one(&nodes, old, count, rows).with_context(|| format!("{old:?}, then {rows:?}"))?;
    }
    Ok(())
}

fn compare_one(nodes: &Nodes, old: OldHost, count: usize, rows: &str) -> Result<()> {
    let keys = if old.options == KEYS { "" } else { "set_ssl;" };
    let later = format!("wait_for_rows '{}'; {keys} set_rows '{rows}'", old.rows);
    let restart = |start: &str| format!("stop; {start}; wait_for_rows '{rows}'");

    let running = nodes.run(&format!(
        "restore_old_hosts; start_old; {later}; print_clients"
    ))?;
    let restarted = nodes.run(&format!("{}; print_clients; stop", restart("start_old")))?;
    let mut expected = [running, restarted];
    ensure!(rows.is_empty() || expected.iter().all(|it| !it.lines().any(str::is_empty)));
    let difference = DIFFERENCES.iter().find(|it| it.0 == old && it.1 == rows);
    if let Some((.., clients, case)) = difference {
        ensure!(MANUAL.contains(case), "differences.md lacks {case:?}");
        let clients = clients.replace(" (A)", if count == 1 { "" } else { " A" });
        let own = [(); 2].map(|()| format!("{clients}\n").repeat(2 * count));
        // Which of two competing listeners gets the port depends on the hashes of their names.
        ensure!(
            own != expected || *case == COMPETITION,
            "both programs agree"
        );
        expected = own;
    }

    let first = format!("restore_old_hosts; take_over; start_new; {later}");
    for (step, expected) in [first, restart("start_new")].iter().zip(expected) {
        nodes.run(step)?;
        eventually(|| {
            let found = nodes.run("print_clients")?;
            ensure!(
                found == expected,
                "after {step}:\n{found}instead of:\n{expected}"
            );
            Ok(())
        })?;
    }
    nodes.run("stop").map(drop)
}

#[test]
fn rows_open_and_close_ports_as_in_ovsdb_server() -> Result<()> {
    compare(ONE_ADDRESS, 1, &["pssl:PORT", ""])
}

#[test]
fn keys_of_options_do_not_freeze_the_protocol() -> Result<()> {
    compare(TLS, 1, &["pssl:PORT:A ptcp:PORT:B"])
}
