//! The Python IDL (`ovs`) as a client of ovn-ic-db: all its functions, with threads and event loops, across restarts
//! and changes of a cluster's leader. The tests use Debian's version and the newest one from PyPI.

mod interpreter;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::cluster::{Cluster, Kind, Options as ClusterOptions, Wiring, run};
use test_harness::daemon::Daemon;
use test_harness::ports::free_port;
use test_harness::process;
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};
use test_harness::wait::wait_for;
use test_harness::world::ctl::Ctl;
use test_harness::world::interconnect::{Side, debian_schema};

use crate::ovn::server_command::tls::Pki;
use interpreter::Python;

const SCHEMA: &str = include_str!("things.ovsschema");

fn program(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("ovn/python_idl")
        .join(name)
}

fn start(program: Program) -> Result<Server> {
    let source = Source::SchemaText(SCHEMA.to_owned());
    Server::start(program, &source, &Options::default())
}

fn remote(server: &Server) -> String {
    format!("unix:{}", server.socket().display())
}

/// Runs a Python program with a new server, and returns its output. `words` precede the server's remote on the command
/// line.
fn run_program(python: Python, name: &str, words: &[&str], on: Program) -> Result<String> {
    let server = start(on)?;
    run_program_with(&server, &remote(&server), python, name, words, &[])
}

/// Runs a Python program with this server, and returns its output. `more` follows the remote and the schema on the
/// command line.
fn run_program_with(
    server: &Server,
    remote: &str,
    python: Python,
    name: &str,
    words: &[&str],
    more: &[PathBuf],
) -> Result<String> {
    let schema = server.folder().join("schema");
    std::fs::write(&schema, SCHEMA)?;
    let output = process::command(&[], python.executable()?)
        .arg("-B")
        .arg(program(name))
        .args(words)
        .arg(remote)
        .arg(schema)
        .args(more)
        .output()?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(
        output.status.success(),
        "{name} {words:?} of {python:?} at {remote}: {}\n{stdout}\n{}\n{}",
        output.status,
        String::from_utf8_lossy(&output.stderr),
        server.said()
    );
    Ok(stdout)
}

/// Checks that the program prints the same with both servers, and at least `lines` lines.
fn compare(python: Python, name: &str, words: &[&str], lines: usize) -> Result<()> {
    let expected = run_program(python, name, words, Program::OvsdbServer)?;
    let found = run_program(python, name, words, Program::OvnIcDb)?;
    ensure!(expected.lines().count() >= lines, "too short: {expected}");
    for (expected, found) in expected.lines().zip(found.lines()) {
        ensure!(
            expected == found,
            "{python:?} {words:?}\novsdb-server: {expected}\novn-ic-db: {found}"
        );
    }
    ensure!(expected == found, "{expected}\n---\n{found}");
    Ok(())
}

#[test]
fn idl_works_as_with_ovsdb_server() -> Result<()> {
    for python in Python::BOTH {
        compare(python, "scenario.py", &[], 30)?;
    }
    Ok(())
}

#[test]
fn idl_works_over_tls() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let pki = Pki::new(folder.path(), &["server", "client"])?;
    let (own, clients) = (pki.keys("server"), pki.keys("client"));
    let port = free_port()?;
    let mut arguments = own.options().to_vec();
    arguments.push(format!("--remote=pssl:{port}:127.0.0.1"));
    let options = Options {
        arguments: arguments.into_iter().map(Into::into).collect(),
        ..Options::default()
    };
    let keys = [clients.key, clients.certificate, clients.authority];
    for python in Python::BOTH {
        let source = Source::SchemaText(SCHEMA.to_owned());
        let server = Server::start(Program::OvnIcDb, &source, &options)?;
        let remote = format!("ssl:127.0.0.1:{port}");
        let found = run_program_with(&server, &remote, python, "scenario.py", &[], &keys)?;
        let expected = run_program(python, "scenario.py", &[], Program::OvsdbServer)?;
        ensure!(expected == found, "{python:?}: {expected}\n---\n{found}");
    }
    Ok(())
}

/// Two clients of one process do not block each other, with threads, eventlet or asyncio.
#[test]
fn clients_of_one_process_do_not_block_each_other() -> Result<()> {
    for (python, mode) in [
        (Python::Debian, "threads"),
        (Python::PyPi, "threads"),
        (Python::PyPi, "eventlet"),
        (Python::PyPi, "asyncio"),
    ] {
        // The program prints the replies in one line, and a line for each row.
        compare(python, "asynchronous.py", &[mode], 82)?;
    }
    Ok(())
}

/// A running `follow.py` and its output.
struct Follower {
    mark: &'static str,
    daemon: Daemon,
    output: PathBuf,
}

impl Follower {
    fn start(
        python: Python,
        folder: &Path,
        remotes: &str,
        schema: &Path,
        table: &str,
    ) -> Result<Self> {
        let mark = python.name();
        let output = folder.join(format!("{mark}.out"));
        let words = ["-B".into(), program("follow.py").into(), remotes.into()];
        let mut arguments = words.to_vec();
        arguments.extend([schema.into(), table.into(), mark.into()]);
        let mut daemon = Daemon::new(python.executable()?, arguments, output.clone());
        daemon.start()?;
        Ok(Self {
            mark,
            daemon,
            output,
        })
    }

    /// Starts one follower with each Python.
    fn start_both(folder: &Path, remotes: &str, schema: &Path, table: &str) -> Result<[Self; 2]> {
        let [debian, pypi] =
            Python::BOTH.map(|python| Self::start(python, folder, remotes, schema, table));
        Ok([debian?, pypi?])
    }

    fn wait_line(&mut self, line: &str) -> Result<()> {
        let waited = wait_for(line, || {
            self.daemon.check_alive()?;
            let output = std::fs::read_to_string(&self.output)?;
            Ok(output.lines().any(|found| found == line).then_some(()))
        });
        waited.with_context(|| {
            let output = std::fs::read_to_string(&self.output).unwrap_or_default();
            format!("{}: {output}", self.mark)
        })
    }

    /// Waits until the follower has received a row, and the row that it has written in reply.
    fn wait_answered(&mut self, row: &str) -> Result<()> {
        self.wait_line(&format!("create {row}"))?;
        self.wait_line(&format!("create {}-got-{row}", self.mark))
    }
}

#[test]
fn idl_resumes_after_restart() -> Result<()> {
    let mut server = start(Program::OvnIcDb)?;
    let schema = server.folder().join("schema");
    std::fs::write(&schema, SCHEMA)?;
    let remote = remote(&server);
    let mut followers = Follower::start_both(server.folder(), &remote, &schema, "Item")?;
    let mut each =
        |what: &dyn Fn(&mut Follower) -> Result<()>| followers.iter_mut().try_for_each(what);
    each(&|follower| follower.wait_line("connected"))?;
    let insert = |server: &Server, name: &str| -> Result<()> {
        let insert = json!({"op": "insert", "table": "Item", "row": {"name": name}});
        server.client()?.transact("Things", &[insert])?;
        Ok(())
    };
    insert(&server, "ask-1")?;
    each(&|follower| follower.wait_answered("ask-1"))?;
    server.kill9();
    server.start_again()?;
    insert(&server, "ask-2")?;
    each(&|follower| follower.wait_answered("ask-2"))?;
    server.restart()?;
    let delete = json!({"op": "delete", "table": "Item", "where": [["name", "==", "ask-1"]]});
    server.client()?.transact("Things", &[delete])?;
    insert(&server, "ask-3")?;
    // The clients have fetched all rows again, so they print no deletion of the missing row.
    each(&|follower| {
        follower.wait_line(
            "rows ask-2 ask-3 debian-got-ask-1 debian-got-ask-2 debian-got-ask-3 \
             pypi-got-ask-1 pypi-got-ask-2 pypi-got-ask-3",
        )
    })
}

fn switches(cluster: &Cluster) -> Result<Ctl> {
    let remotes = cluster.remotes(Side::Northbound);
    Ctl::new("ovn-ic-nbctl", "ovn-common", &remotes)
}

#[test]
fn idl_follows_cluster_leader() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let schema = debian_schema(Side::Northbound.schema())?;
    run(
        &ClusterOptions::three(Kind::under_test()?, Wiring::Loopback),
        |cluster| {
            let remotes = cluster.remotes(Side::Northbound);
            let table = "Transit_Switch";
            let mut followers = Follower::start_both(folder.path(), &remotes, &schema, table)?;
            let mut each = |what: &dyn Fn(&mut Follower) -> Result<()>| {
                followers.iter_mut().try_for_each(what)
            };
            each(&|follower| follower.wait_line("connected"))?;
            switches(cluster)?.run("--may-exist ts-add ask-1")?;
            each(&|follower| follower.wait_answered("ask-1"))?;
            let leader = cluster.wait_for_leader(Side::Northbound, |_| true)?;
            cluster.node_mut(leader).kill9();
            cluster.wait_for_leader(Side::Northbound, |new| new != leader)?;
            switches(cluster)?.run("--may-exist ts-add ask-2")?;
            each(&|follower| follower.wait_answered("ask-2"))?;
            each(&|follower| {
                let output = std::fs::read_to_string(&follower.output)?;
                let count = output
                    .lines()
                    .filter(|line| *line == "create ask-1")
                    .count();
                ensure!(
                    count == 1,
                    "the new leader has sent all rows again: {output}"
                );
                Ok(())
            })?;
            cluster.start(leader)?;
            cluster.wait_until_whole()
        },
    )
}

#[test]
fn leader_only_idl_works_with_the_address_of_a_follower() -> Result<()> {
    let (folder, side) = (tempfile::tempdir()?, Side::Northbound);
    let schema = debian_schema(side.schema())?;
    run(&ClusterOptions::steady(), |cluster| {
        switches(cluster)?.run("--may-exist ts-add ask-1")?;
        let member = (cluster.wait_for_leader(side, |_| true)? + 1) % 3;
        let remote = format!("unix:{}", cluster.node(member).socket(side).display());
        let mut clients = Follower::start_both(folder.path(), &remote, &schema, "Transit_Switch")?;
        clients
            .iter_mut()
            .try_for_each(|it| it.wait_answered("ask-1"))
    })
}
