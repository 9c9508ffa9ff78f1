//! Debian's `ovn-ctl` with ovn-ic-db in place of `ovsdb-server`. Its output and its effects must be the same.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use test_harness::ports::free_port;
use test_harness::programs::{Program, executable};
use test_harness::wait::{eventually, wait_for};
use test_harness::world::ctl::Ctl;

use super::DaemonHost;
use crate::ovn::server_command::tls::Pki;

const SCRIPT: &str = "/usr/share/ovn/scripts/ovn-ctl";
const NO_TIME_LIMITS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/namespaces/daemons/no-time-limits.sh"
);

/// Directories and a `PATH` of their own for the script, set by its variables. Dropping it stops the servers that the
/// script started.
pub struct Sandbox {
    host: DaemonHost,
    path: OsString,
}

impl Sandbox {
    /// Creates the directories, with `program` as `ovsdb-server`.
    pub fn new(program: Program) -> Result<Self> {
        ensure!(
            Path::new(SCRIPT).is_file(),
            "{SCRIPT} is missing: apt-get install ovn-common"
        );
        let host = DaemonHost::new()?;
        let programs = host.folder().join("bin");
        fs::create_dir(&programs)?;
        let executable = fs::canonicalize(executable(program)?)?;
        symlink(executable, programs.join("ovsdb-server"))?;
        for name in ["ovs-appctl", "ovsdb-client", "sleep"] {
            symlink(NO_TIME_LIMITS, programs.join(name))?;
        }
        // The script appends the usual directories.
        let mut path = programs.into_os_string();
        path.push(":");
        path.push(std::env::var_os("PATH").unwrap_or_default());
        Ok(Self { host, path })
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.host.folder().join(name)
    }

    /// Runs the script. Returns its exit status and both of its outputs, without the text that differs in each run.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        // The output goes to a file, because the servers keep inherited pipes open.
        let output = self.path("output");
        let file = File::create(&output)?;
        let mut command = self.host.namespace.command(SCRIPT);
        for (name, path) in [
            ("RUNDIR", "run"),
            ("LOGDIR", "log"),
            ("DBDIR", "db"),
            ("SYSCONFDIR", "etc"),
        ] {
            command.env(format!("OVN_{name}"), self.path(path));
            command.env(format!("OVS_{name}"), self.path(path));
        }
        let status = command
            .args(arguments)
            .env("PATH", &self.path)
            .env("OVS_BINDIR", self.path("bin"))
            // The script's own variable is then exported to `sleep`.
            .env("pid", "")
            .stdout(file.try_clone()?)
            .stderr(file)
            .status()?;
        let result = fs::read_to_string(&output)?;
        let result = result.replace(&self.host.folder().display().to_string(), "FOLDER");
        // The script's own clients may log connection attempts while the cluster has no leader yet.
        let is_stable =
            |line: &&str| !line.contains("|reconnect|") && !line.contains("connection failed");
        let lines = result
            .lines()
            .filter(is_stable)
            .map(|line| match line.split_once(" (") {
                // The script prints `Exiting` or `Killing`, depending on its version, and the process ID.
                Some((doing, _))
                    if doing.starts_with("Exiting ") || doing.starts_with("Killing ") =>
                {
                    format!("Stopping {}", doing.split_at(8).1)
                }
                _ => match line.split_once("Z|") {
                    Some((_, message)) => message.to_owned(),
                    None => line.to_owned(),
                },
            });
        let result = lines.collect::<Vec<_>>().join("\n");
        let command = arguments.last().copied().unwrap_or_default();
        Ok(format!("{command}: {status}\n{result}\n"))
    }

    fn pid(&self, stem: &str) -> Result<u32> {
        self.host.pid(&format!("run/{stem}.pid"))
    }

    /// Reads a file in a server's directory in `/proc`.
    pub fn process_file(&self, stem: &str, name: &str) -> Result<String> {
        let process = self.host.process(self.pid(stem)?);
        Ok(fs::read_to_string(process.join(name))?)
    }

    pub fn ctl(&self, program: &str, stem: &str) -> Result<Ctl> {
        let socket = self.path("run").join(format!("{stem}.sock"));
        Ctl::new(program, "ovn-common", &format!("unix:{}", socket.display()))
    }
}

/// Runs the script and the tools, and returns their output. `demote_ic_nb` fails with both programs, because the script
/// of OVN 23.03 names no control socket.
fn run_standalone(program: Program) -> Result<String> {
    let sandbox = Sandbox::new(program)?;
    let port = free_port()?;
    let mut output = String::new();
    output += &sandbox.run(&["status_ic_ovsdb"])?;
    output += &sandbox.run(&["start_ic_ovsdb"])?;
    output += &sandbox.run(&["status_ic_ovsdb"])?;
    let before = sandbox.pid("ovn_ic_nb_db")?;
    for stem in ["ovn_ic_nb_db", "ovn_ic_sb_db"] {
        let name = sandbox.process_file(stem, "comm")?;
        output += &format!("{stem} is {name}");
    }
    output += &sandbox.run(&["start_ic_ovsdb"])?;
    ensure!(
        sandbox.pid("ovn_ic_nb_db")? == before,
        "started a second time"
    );

    // The server listens on a remote from the database.
    let nbctl = sandbox.ctl("ovn-ic-nbctl", "ovn_ic_nb_db")?;
    nbctl.run("ts-add ts1")?;
    nbctl.run(&format!("set-connection ptcp:{port}:127.0.0.1"))?;
    let tcp = Ctl::new(
        "ovn-ic-nbctl",
        "ovn-common",
        &format!("tcp:127.0.0.1:{port}"),
    )?;
    wait_for("the remote of the database", || {
        Ok(tcp.ask(&["show"])?.output.contains("ts1").then_some(()))
    })?;
    output += &tcp.run("show")?;

    // A crashed server is restarted with its databases and remotes.
    sandbox.host.signal(before, "SEGV")?;
    wait_for("a restarted process", || {
        let pid = sandbox.pid("ovn_ic_nb_db").unwrap_or(before);
        Ok((pid != before && nbctl.ask(&["show"])?.status == 0).then_some(()))
    })?;
    output += &nbctl.run("show")?;
    output += &sandbox.run(&["restart_ic_nb_ovsdb"])?;
    output += &nbctl.run("show")?;
    let unused = format!("--db-ic-nb-sync-from-port={}", free_port()?);
    output += &sandbox.run(&[
        "--db-ic-nb-sync-from-addr=127.0.0.1",
        &unused,
        "demote_ic_nb",
    ])?;
    output += &sandbox.run(&["promote_ic_nb"])?;
    output += &sandbox.run(&["stop_ic_ovsdb"])?;
    output += &sandbox.run(&["status_ic_ovsdb"])?;
    output += &sandbox.run(&["stop_ic_ovsdb"])?;
    wait_for("every process' end", || {
        Ok((!sandbox.host.has_servers()?).then_some(()))
    })?;
    Ok(output)
}

#[test]
fn ovn_ctl_manages_server_as_ovsdb_server() -> Result<()> {
    compare(run_standalone)
}

/// Checks that both programs produce the same lines. Reports the first lines that differ.
pub fn compare(scenario: impl Fn(Program) -> Result<String>) -> Result<()> {
    let expected = scenario(Program::OvsdbServer).context("with ovsdb-server")?;
    let found = scenario(Program::OvnIcDb).context("with ovn-ic-db")?;
    for (expected, found) in expected.lines().zip(found.lines()) {
        ensure!(
            expected == found,
            "ovsdb-server: {expected}\novn-ic-db: {found}"
        );
    }
    ensure!(expected == found, "{expected}\n---\n{found}");
    println!("{found}");
    Ok(())
}

/// Creates a cluster of two servers, and upgrades its schema by restarting one with a newer schema.
fn run_cluster(program: Program) -> Result<String> {
    let (first, second) = (Sandbox::new(program)?, Sandbox::new(program)?);
    let ports = [free_port()?, free_port()?];
    let local = ports.map(|port| format!("--db-ic-nb-cluster-local-port={port}"));
    let address = "--db-ic-nb-cluster-local-addr=127.0.0.1";
    let remote = format!("--db-ic-nb-cluster-remote-port={}", ports[0]);
    let start = "start_ic_nb_ovsdb";
    let mut output = first.run(&[address, &local[0], start])?;
    let nbctl = first.ctl("ovn-ic-nbctl", "ovn_ic_nb_db")?;
    output += &nbctl.run("ts-add ts1 -- show")?;
    let to_first = "--db-ic-nb-cluster-remote-addr=127.0.0.1";
    output += &second.run(&[address, &local[1], to_first, &remote, start])?;
    // The tool exits if its member has no leader, and two members lose theirs whenever one stalls for a second.
    let show = |nbctl: &Ctl| eventually(|| nbctl.run("--no-leader-only show"));
    output += &show(&second.ctl("ovn-ic-nbctl", "ovn_ic_nb_db")?)?;
    let schemas = test_harness::repository().join("schemas");
    let schema = schemas.join("ovn-ic-nb.ovsschema").canonicalize()?;
    let schema = format!("--db-ic-nb-schema={}", schema.display());
    output += &first.run(&[address, &local[0], &schema, "restart_ic_nb_ovsdb"])?;
    output += &show(&nbctl)?;
    output += &second.run(&["stop_ic_nb_ovsdb"])?;
    output += &first.run(&["stop_ic_nb_ovsdb"])?;
    Ok(output)
}

#[test]
fn ovn_ctl_creates_joins_and_upgrades_cluster() -> Result<()> {
    compare(run_cluster)
}

/// The server uses the keys that are configured in its database.
fn run_with_database_keys(program: Program) -> Result<String> {
    let sandbox = Sandbox::new(program)?;
    let keys = sandbox.path("keys");
    Pki::new(&keys, &[])?;
    let file = |name: &str| keys.join(name).display().to_string();
    let (key, certificate, authority) = (file("key"), file("cert"), file("cacert"));
    sandbox.run(&["start_ic_nb_ovsdb"])?;
    let nbctl = sandbox.ctl("ovn-ic-nbctl", "ovn_ic_nb_db")?;
    let port = free_port()?;
    nbctl.run(&format!(
        "set-ssl {key} {certificate} {authority} -- set-connection pssl:{port}:127.0.0.1 \
         -- ts-add ts1"
    ))?;
    let address = format!("ssl:127.0.0.1:{port}");
    let client = Ctl::new("ovn-ic-nbctl", "ovn-common", &address)?;
    let by_tls = ["-p", &key, "-c", &certificate, "-C", &authority, "show"];
    let mut output = wait_for("the remote with its keys", || {
        let result = client.ask(&by_tls)?;
        Ok((result.status == 0).then_some(result.output))
    })?;
    output += &sandbox.run(&["stop_ic_nb_ovsdb"])?;
    Ok(output)
}

#[test]
fn ovn_ctl_server_uses_keys_from_database() -> Result<()> {
    compare(run_with_database_keys)
}

/// A backup copies the active server and rejects writes. After its promotion it accepts writes, and the other server
/// becomes its backup. The test uses OVN_Northbound, because the script of OVN 23.03 has correct commands only for that
/// database.
fn run_backup(program: Program) -> Result<String> {
    let sandboxes = [Sandbox::new(program)?, Sandbox::new(program)?];
    let ports = [free_port()?, free_port()?];
    let listen = ports.map(|port| format!("--db-nb-port={port}"));
    let follow = ports.map(|port| format!("--db-nb-sync-from-port={port}"));
    let (tcp, here) = (
        "--db-nb-create-insecure-remote=yes",
        "--db-nb-addr=127.0.0.1",
    );
    let (active, start) = ("--db-nb-sync-from-addr=127.0.0.1", "start_nb_ovsdb");
    let [first, second] = &sandboxes;
    let mut output = first.run(&[tcp, here, &listen[0], start])?;
    let nbctls = [
        first.ctl("ovn-nbctl", "ovnnb_db")?,
        second.ctl("ovn-nbctl", "ovnnb_db")?,
    ];
    nbctls[0].run("ls-add sw1")?;
    let started = second.run(&[tcp, here, &listen[1], active, &follow[0], start])?;
    // The script runs `ovn-nbctl init` on a backup too, which is rejected if it comes before the first copy.
    let lines = started.split_inclusive('\n');
    output.extend(lines.filter(|line| !line.contains("in read only mode")));
    let shows = |number: usize, name: &str| {
        wait_for(name, || {
            let result = nbctls[number].ask(&["ls-list"])?;
            Ok(result.output.contains(name).then_some(()))
        })
    };
    shows(1, "sw1")?;
    let refused = nbctls[1].ask(&["ls-add", "sw2"])?;
    output += &format!("{} {}", refused.status, refused.error);
    output += &first.run(&["stop_nb_ovsdb"])?;
    output += &second.run(&["promote_ovnnb"])?;
    nbctls[1].run("ls-add sw2")?;
    shows(1, "sw1")?;
    output += &first.run(&[tcp, here, &listen[0], start])?;
    output += &first.run(&[active, &follow[1], "demote_ovnnb"])?;
    shows(0, "sw2")?;
    let refused = nbctls[0].ask(&["ls-add", "sw3"])?;
    output += &format!("{} {}", refused.status, refused.error);
    output += &first.run(&["stop_nb_ovsdb"])?;
    output += &second.run(&["stop_nb_ovsdb"])?;
    Ok(output)
}

#[test]
fn ovn_ctl_promotes_and_demotes_backups() -> Result<()> {
    compare(run_backup)
}
