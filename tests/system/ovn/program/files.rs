//! Tests that the program and Open vSwitch accept each other's files and locks.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use test_harness::cli::Cli;
use test_harness::fixtures::guard::add_zone;
use test_harness::fixtures::resume::{ResumingZone, kill_and_start};
use test_harness::fixtures::zones::SOUTHBOUND;
use test_harness::node::{Node, OLD_SCHEMAS};
use test_harness::programs::{Program, require, tool};
use test_harness::server::{Options, Server, Source};
use test_harness::text::utf8;

#[test]
fn valid_files_of_all_kinds_pass() -> Result<()> {
    let program = Node::started()?;
    program.ctl("nb", &["ts-add", "one"])?;
    let (nb, sb) = (program.database("nb")?, program.database("sb")?);
    let (code, said) = Cli::new()
        .output("check", &[utf8(&nb)?, utf8(&sb)?])?
        .merged();
    ensure!(code == 0, "{said}");
    ensure!(
        said.contains("ok: standalone OVN_IC_Northbound, schema 1.4.0, 2 rows"),
        "{said}"
    );
    let directory = tempfile::tempdir()?;
    let [cluster, joining] = ["cluster", "joining"].map(|name| directory.path().join(name));
    let schema = format!("{OLD_SCHEMAS}/ovn-ic-sb.ovsschema");
    let text = |path: &Path| path.display().to_string();
    tool(
        "ovsdb-tool",
        [
            "create-cluster",
            &text(&cluster),
            &schema,
            "tcp:127.0.0.1:1",
        ],
    )?;
    let arguments = [
        "join-cluster",
        &text(&joining),
        "OVN_IC_Southbound",
        "tcp:127.0.0.1:2",
        "tcp:127.0.0.1:1",
    ];
    tool("ovsdb-tool", arguments)?;
    let (code, said) = Cli::new()
        .at(directory.path())
        .run("check cluster joining")?;
    ensure!(code == 0, "{said}");
    ensure!(
        said.contains("ok: clustered OVN_IC_Southbound, schema 1.1.1, 0 rows"),
        "{said}"
    );
    ensure!(said.contains("not yet joined to a cluster"), "{said}");
    Ok(())
}

#[test]
fn ovsdb_tool_accepts_the_files_after_each_kind_of_exit() -> Result<()> {
    for exit in ["TERM", "INT", "nb", "sb"] {
        let mut program = Node::started()?;
        match exit {
            "TERM" => program.signal(Signal::TERM)?,
            "INT" => program.signal(Signal::INT)?,
            db => assert_eq!(
                tool(
                    "ovs-appctl",
                    ["-t", utf8(&program.control_socket(db))?, "exit"]
                )?,
                ""
            ),
        }
        ensure!(program.end()?.success(), "{}", program.said());
        for db in ["nb", "sb"] {
            // This locks the file and checks every record.
            tool("ovsdb-tool", ["compact", utf8(&program.database(db)?)?])?;
        }
    }
    Ok(())
}

#[test]
fn ovsdb_server_and_ovn_ic_db_lock_each_other_out() -> Result<()> {
    let mut program = Node::started()?;
    let file = program.database("nb")?;
    let mut command = Command::new(require("ovsdb-server", "openvswitch-common")?);
    let output = command
        .args(["--no-chdir", "--unixctl=none", "--log-file=/dev/null"])
        .arg(&file)
        .output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("lock"), "{said}");
    assert!(tool("ovsdb-tool", [OsStr::new("compact"), file.as_os_str()]).is_err());
    program.stop()?;

    let server = Server::start(
        Program::OvsdbServer,
        &Source::File(file),
        &Options::default(),
    )?;
    let (status, said) = program.run_to_end()?;
    assert_eq!(status, 1);
    let pid = server.pid().context("a process")?;
    assert!(
        said.contains(&format!("is locked by process {pid}")),
        "{said}"
    );
    assert_eq!(program.run_files()?, Vec::<String>::new());
    drop(server);
    program.start()
}

#[test]
fn zone_resumes_after_kill_compaction_and_other_writers() -> Result<()> {
    let mut program = Node::started()?;
    let path = program.database("sb")?.display().to_string();
    let mut zone = ResumingZone::default();
    add_zone(&program, "az1", &["10.1.0.0/16"])?;
    zone.expect(&program, false, &["10.1.0.0/16"])?;
    let older = fs::read(&path)?;
    add_zone(&program, "az2", &["10.2.0.0/16"])?;
    program.control("sb", &["ovsdb-server/compact"])?;
    let change = json!({"op": "update", "table": "Availability_Zone", "where": [["name", "==", "az2"]],
        "row": {"name": "renamed"}});
    program.client("sb")?.transact(SOUTHBOUND, &[change])?;
    kill_and_start(&mut program)?;
    zone.expect(&program, true, &["10.2.0.0/16"])?;
    program.stop()?;

    let log = tool("ovsdb-tool", ["show-log", "-mm", &path])?;
    ensure!(
        log.contains("renamed") && log.contains("10.2.0.0/16"),
        "{log}"
    );
    let insert = json!([SOUTHBOUND,
        {"op": "wait", "table": "Availability_Zone", "where": [], "columns": ["name"], "until": "==", "timeout": 0,
            "rows": [{"name": "az1"}, {"name": "renamed"}]},
        {"op": "insert", "table": "Availability_Zone", "row": {"name": "az3"}, "uuid-name": "z"},
        {"op": "insert", "table": "Route", "row": {"availability_zone": ["named-uuid", "z"],
            "ip_prefix": "10.3.0.0/16", "origin": "static"}}]);
    let socket = format!("unix:{}", program.path("reference.sock").display());
    let flags = [
        format!("--remote=p{socket}"),
        format!("--unixctl={}", program.path("reference.ctl").display()),
        format!("--run=ovsdb-client transact {socket} '{insert}'"),
        path.clone(),
    ];
    let results = tool("ovsdb-server", flags)?;
    ensure!(
        results.contains("uuid") && !results.contains("error"),
        "{results}"
    );
    program.start()?;
    zone.expect(&program, true, &["10.3.0.0/16"])?;
    program.stop()?;

    tool("ovsdb-tool", ["compact", &path])?;
    program.start()?;
    zone.expect(
        &program,
        false,
        &["10.1.0.0/16", "10.2.0.0/16", "10.3.0.0/16"],
    )?;
    program.stop()?;

    fs::write(&path, older)?;
    program.start()?;
    zone.expect(&program, false, &["10.1.0.0/16"])?;
    Ok(())
}
