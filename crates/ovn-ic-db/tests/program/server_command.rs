//! Tests of `ovn-ic-db ovsdb-server`, which has the command line of the original `ovsdb-server`.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use ovsdb_testkit::environment::short_temp_dir;
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;
use test_harness::cli::Cli;
use test_harness::client::Client;
use test_harness::node::{Node, old_schema, record};
use test_harness::server::create_database;
use test_harness::wait::wait_for;

const PROGRAM: &str = env!("CARGO_BIN_EXE_ovn-ic-db");

fn cli_at(directory: &TempDir) -> Cli {
    Cli::new()
        .at(directory.path())
        .set("OVS_RUNDIR", directory.path())
}

#[test]
fn invalid_arguments_fail_start() -> Result<()> {
    let directory = tempfile::tempdir()?;
    create_database(&directory.path().join("a.db"), &old_schema("nb"))?;
    fs::copy(directory.path().join("a.db"), directory.path().join("b.db"))?;
    let before = fs::read(directory.path().join("a.db"))?;
    for (arguments, words) in [
        (&["--bogus"][..], "unrecognized option '--bogus'"),
        (&["--replay", "a.db"], "'--replay' is not supported"),
        (
            &["-vnothing", "a.db"],
            "no destination, level, or module \"nothing\"",
        ),
        (&["none.db"], "I/O error: none.db: open failed"),
        (
            &["a.db", "b.db"],
            "ovsdb error: OVN_IC_Northbound: duplicate database name",
        ),
        (&["a.db", "./a.db"], "a.db: already open"),
        (
            &["--remote=db:OVN_IC_Northbound,None,connections", "a.db"],
            "no table named None",
        ),
        (&["--config-file=none.json"], "none.json"),
        (
            &["--config-file=c", "a.db"],
            "Databases should be specified in a config file",
        ),
        (&["--unixctl=/proc/none/a.ctl", "a.db"], "/proc/none/a.ctl"),
        (&["--detach", "none.db"], "none.db"),
    ] {
        let output = cli_at(&directory).output("ovsdb-server -vconsole:warn", arguments)?;
        let said = output.stderr;
        assert_eq!(output.status, 1, "{arguments:?}: {said}");
        assert!(said.contains(words), "{arguments:?}: {said}");
        let last = said.lines().last().unwrap_or_default();
        assert!(last.starts_with("ovsdb-server: "), "{said}");
    }
    assert_eq!(fs::read(directory.path().join("a.db"))?, before);
    for entry in fs::read_dir(directory.path())? {
        let name = entry?.file_name().into_string().unwrap_or_default();
        ensure!(
            name.ends_with(".db") || name.ends_with("~lock~"),
            "{name} is left"
        );
    }
    Ok(())
}

#[test]
fn link_named_ovsdb_server_runs_that_command() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let link = directory.path().join("ovsdb-server");
    symlink(PROGRAM, &link)?;
    let (_, version) = cli_at(&directory).shell("./ovsdb-server --version 2>/dev/null")?;
    assert!(
        version.starts_with("ovsdb-server (ovn-ic-db) "),
        "{version}"
    );
    let (_, help) = cli_at(&directory).shell("./ovsdb-server --help 2>/dev/null")?;
    assert!(
        help.contains("--remote=REMOTE") && help.contains("--durable="),
        "{help}"
    );
    Ok(())
}

#[test]
fn detach_returns_when_databases_are_served() -> Result<()> {
    let directory = tempfile::tempdir_in(short_temp_dir())?;
    create_database(&directory.path().join("a.db"), &old_schema("nb"))?;
    let link = directory.path().join("ovsdb-server");
    symlink(PROGRAM, &link)?;
    let line = "./ovsdb-server --detach --pidfile=a.pid --unixctl=a.ctl --remote=punix:a.sock a.db";
    // This reads until the output is closed, which the background process must have done.
    let output = cli_at(&directory).command(line)?.output()?;
    assert!(output.status.success(), "{output:?}");
    assert!(output.stdout.is_empty(), "{output:?}");
    let mut client = Client::unix(&directory.path().join("a.sock"))?;
    let pid: i32 = fs::read_to_string(directory.path().join("a.pid"))?
        .trim()
        .parse()?;
    let pid = rustix::process::Pid::from_raw(pid).context("a process")?;
    let working = fs::read_link(format!("/proc/{}/cwd", pid.as_raw_nonzero()));
    let names = client.call("list_dbs", json!([]));
    let exit = Client::unix(&directory.path().join("a.ctl"))?.call("exit", json!([]));
    wait_for("its end", || {
        Ok((!directory.path().join("a.pid").exists()).then_some(()))
    })?;
    assert_eq!(names?, json!(["OVN_IC_Northbound", "_Server"]));
    assert_eq!(working?, Path::new("/"));
    exit?;
    Ok(())
}

#[test]
fn damaged_snapshot_does_not_start_an_empty_server() -> Result<()> {
    let directory = tempfile::tempdir_in(short_temp_dir())?;
    let (cli, file) = (cli_at(&directory), directory.path().join("a.db"));
    create_database(&file, &old_schema("nb"))?;
    let schema = fs::read_to_string(&file)?;
    let row = r#"{"11111111-1111-4111-8111-111111111111":{"name":"blue"}}"#;
    let text = format!(r#"{{"Transit_Switch":{row},"_comment":"compacted"}}"#);
    let snapshot = record("JSON", &text);
    let cut = &snapshot[..snapshot.len() - 20];
    let start = "ovsdb-server --run=true a.db";
    for (rest, is_refused) in [
        (format!("{snapshot}{cut}"), false),
        ("\0".repeat(200), false),
        (snapshot[..70].to_owned(), false),
        (snapshot.replace("blue", "bluE"), true),
        (record("JSON", &text.replace("name", "nane")), true),
        (cut.to_owned(), true),
    ] {
        fs::write(&file, format!("{schema}{rest}"))?;
        cli.expect(start, is_refused.into(), "")?;
        ensure!(fs::read_to_string(&file)?.ends_with(&rest) == is_refused);
    }
    let refusal = cli.expect(start, 1, "the database would be empty")?;
    let way_out = refusal.split('`').nth(1).context("no command")?;
    ensure!(cli.shell(way_out)?.0 == 0);
    cli.expect(start, 0, "").map(drop)
}

#[test]
fn backup_stops_replicating_before_it_waits_for_its_disk() -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    let source = format!("--sync-from=tcp:{}", listener.local_addr()?);
    let line = ["ovsdb-server", "--unixctl=none", &source, "a.db"];
    let mut backup = Node::new()?.arguments(&line);
    create_database(&backup.path("a.db"), &old_schema("nb"))?;
    backup.intercept_syncs()?;
    backup.launch()?;
    let (stream, _) = backup.wait("its connection", |_| Ok(listener.accept().ok()))?;
    let mut active = Client::accepted(stream)?;
    let mut answer = |result| -> Result<()> {
        let id = active.receive()?["id"].take();
        Ok(active.send(&json!({"id": id, "result": result, "error": null}))?)
    };
    let uuid = "11111111-1111-4111-8111-111111111111";
    answer(json!(uuid))?;
    answer(json!(["OVN_IC_Northbound"]))?;
    answer(serde_json::from_slice(&fs::read(old_schema("nb"))?)?)?;
    let rows = json!({"Transit_Switch": {uuid: {"new": {"name": "blue"}}}});
    backup.hold_syncs_of("/a.db", |_| answer(rows))?;

    backup.signal(Signal::TERM)?;
    // The client answers the backup's probes, so nothing else closes the connection.
    ensure!(active.receive_or_end()?.is_none());
    backup.release_syncs()?;
    ensure!(backup.end()?.success(), "{}", backup.said());
    ensure!(fs::read_to_string(backup.path("a.db"))?.contains("blue"));
    Ok(())
}
