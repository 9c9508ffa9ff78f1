//! Tests of `ovn-ic-db ovsdb-server` with Open vSwitch's programs.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::cli::Cli;
use test_harness::client::Client;
use test_harness::node::{OLD_SCHEMAS, old_schema};
use test_harness::ports::free_port;
use test_harness::process;
use test_harness::process::Process;
use test_harness::programs::{Program, executable, require, tool};
use test_harness::server::create_database;
use test_harness::text::utf8;
use test_harness::wait::wait_for;

fn create(file: &Path, schema: &str) -> Result<()> {
    let schema = format!("{OLD_SCHEMAS}/{schema}.ovsschema");
    tool(
        "ovsdb-tool",
        ["create".as_ref(), file.as_os_str(), schema.as_ref()],
    )?;
    Ok(())
}

#[test]
fn databases_of_any_schema_are_served_together() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = |name: &str| directory.path().join(name).display().to_string();
    create(&directory.path().join("a.db"), "ovn-nb")?;
    create(&directory.path().join("b.db"), "ovn-ic-sb")?;
    let port = free_port()?;
    let remotes = [
        format!("ptcp:{port}:127.0.0.1"),
        format!("punix:{}", at("db.sock")),
    ];
    let (first, second) = (
        format!("--remote={}", remotes[0]),
        format!("--remote={}", remotes[1]),
    );
    let (control, pid) = (
        format!("--unixctl={}", at("db.ctl")),
        format!("--pidfile={}", at("db.pid")),
    );
    let (log, a, b) = (
        format!("--log-file={}", at("db.log")),
        at("a.db"),
        at("b.db"),
    );
    let arguments = [
        "ovsdb-server",
        "--no-chdir",
        &first,
        &second,
        &control,
        &pid,
        &log,
        "-vconsole:off",
        "--durable=always",
        &a,
        &b,
    ];
    let mut command = process::command(&[], executable(Program::OvnIcDb)?);
    command.args(arguments);
    let console = tempfile::NamedTempFile::new()?;
    let program = Process::spawn_logged(command, console.path())?;
    let mut client = wait_for("an answer", || {
        let Ok(mut client) = Client::tcp(([127, 0, 0, 1], port).into()) else {
            return Ok(None);
        };
        client.call("list_dbs", json!([]))?;
        Ok(Some(client))
    })?;
    let names = client.call("list_dbs", json!([]))?;
    assert_eq!(
        names,
        json!(["OVN_IC_Southbound", "OVN_Northbound", "_Server"])
    );
    let appctl = |command: &str| tool("ovs-appctl", ["-t", &at("db.ctl"), command]);
    assert_eq!(
        appctl("ovsdb-server/list-remotes")?,
        remotes.join("\n") + "\n"
    );
    assert!(appctl("version")?.starts_with("ovsdb-server (ovn-ic-db) "));
    let socket = format!("unix:{}", at("db.sock"));
    assert_eq!(
        tool("ovsdb-client", ["list-dbs", &socket])?.lines().count(),
        3
    );
    let insert = json!({"op": "insert", "table": "Logical_Switch", "row": {"name": "sw"}});
    client.transact("OVN_Northbound", &[insert])?;
    assert!(Path::new(&at("db.pid")).exists());
    ensure!(program.terminate()?.success());
    let log = fs::read_to_string(at("db.log"))?;
    assert!(
        log.contains("OVN_Northbound: ") && log.contains("OVN_IC_Southbound: "),
        "{log}"
    );
    assert_eq!(fs::read_to_string(console)?, "", "nothing on the console");
    for gone in ["db.pid", "db.ctl", "db.sock"] {
        assert!(!Path::new(&at(gone)).exists(), "{gone}");
    }
    // This command never converts schemas, so there is no backup of a file.
    assert_eq!(
        fs::read_dir(directory.path())?.count(),
        5,
        "two databases, their locks, the log"
    );
    Ok(())
}

/// Both programs end with the same error.
#[test]
fn unwritable_log_file_fails_start_like_ovsdb_server() -> Result<()> {
    let directory = tempfile::tempdir()?;
    create_database(&directory.path().join("a.db"), &old_schema("nb"))?;
    let ovsdb_server = require("ovsdb-server", "openvswitch-common")?;
    let usual = "--no-chdir --unixctl=none --log-file=/proc/none/a.log a.db";
    let cli = Cli::new()
        .at(directory.path())
        .set("OVS_RUNDIR", directory.path());
    let said = |program: &str| -> Result<String> {
        let (status, said) = cli.shell(&format!("{program} {usual}"))?;
        assert_eq!(status, 1, "{said}");
        // Removes the time.
        let line = said
            .trim_end()
            .split_once('|')
            .context("a line of the log")?;
        Ok(line.1.to_owned())
    };
    assert_eq!(said("ovn-ic-db ovsdb-server")?, said(utf8(&ovsdb_server)?)?);
    Ok(())
}
