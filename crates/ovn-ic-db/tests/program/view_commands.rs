//! Tests of the commands that show the interconnection and remove zones: `status`, `zone`, `events`, `doctor`.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::ops::{Deref, DerefMut};
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::ovn_ic::MockOvnIc;
use test_harness::programs::{Program, require};
use test_harness::server::{Options, Server, Source};
use test_harness::wait::wait_for;

use test_harness::node::{Node, OLD_SCHEMAS};

const OURS: &str = env!("CARGO_BIN_EXE_ovn-ic-db");
pub const SOUTHBOUND: &str = "OVN_IC_Southbound";

/// Returns a command for the server with these sockets. It has no other variables that could name servers.
pub fn command(run_directory: &str, line: &str) -> Command {
    let mut command = Command::new(OURS);
    command
        .args(line.split(' '))
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default())
        .env("OVN_RUNDIR", run_directory);
    command
}

/// Runs a command for a server. Returns its exit status and everything that it prints.
pub fn run(program: &Node, line: &str) -> Result<(i32, String)> {
    said(command(&program.path("run").display().to_string(), line).output()?)
}

pub fn said(output: Output) -> Result<(i32, String)> {
    let said = [output.stdout, output.stderr].concat();
    let status = output.status.code().context("a signal")?;
    Ok((status, String::from_utf8(said)?))
}

/// Inserts a zone with a gateway, a port and a route, as its `ovn-ic` does.
fn insert_zone(client: &mut Client, name: &str, number: u8) -> Result<()> {
    let zone = json!(["named-uuid", "zone"]);
    let gateway = format!("gw{number}");
    let insert = |table: &str, row: Value| json!({"op": "insert", "table": table, "row": row});
    let results = client.transact(
        SOUTHBOUND,
        &[
            json!({
                "op": "insert", "table": "Availability_Zone", "row": {"name": name},
                "uuid-name": "zone"
            }),
            json!({
                "op": "insert", "table": "Encap", "uuid-name": "encap",
                "row": {"type": "geneve", "ip": format!("10.0.0.{number}"), "gateway_name": gateway}
            }),
            insert(
                "Gateway",
                json!({
                    "name": gateway, "hostname": format!("host{number}"),
                    "availability_zone": zone, "encaps": ["named-uuid", "encap"]
                }),
            ),
            insert(
                "Port_Binding",
                json!({
                    "logical_port": format!("ts-{name}"), "transit_switch": "ts",
                    "availability_zone": zone, "tunnel_key": number, "gateway": gateway,
                    "address": format!("02:00:00:00:00:01 169.254.100.{number}/24")
                }),
            ),
            insert(
                "Route",
                json!({
                    "transit_switch": "ts", "availability_zone": zone, "origin": "connected",
                    "ip_prefix": format!("10.{number}.0.1/16"),
                    "nexthop": format!("169.254.100.{number}")
                }),
            ),
        ],
    )?;
    let has_failed = results.iter().any(|result| !result["error"].is_null());
    ensure!(!has_failed, "{results:?}");
    Ok(())
}

/// A server whose zones stay connected, however long a test takes.
pub struct WithZones {
    program: Node,
    _daemons: [MockOvnIc; 2],
}

impl Deref for WithZones {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.program
    }
}

impl DerefMut for WithZones {
    fn deref_mut(&mut self) -> &mut Node {
        &mut self.program
    }
}

/// Starts a server with the zones az1 and az2 on the transit switch ts.
pub fn with_two_zones() -> Result<WithZones> {
    let mut program = Node::new()?.set("TS_NAME", "ts");
    program.start()?;
    let daemon = |name, number| {
        let mut daemon = MockOvnIc::new(program.client("nb")?, program.client("sb")?)?;
        insert_zone(&mut daemon.southbound, name, number)?;
        // The comment names the session, even if the server does not see whose the commit was.
        let nothing = json!({"op": "delete", "table": "Route", "where": [false]});
        daemon.transact(name, &[nothing])?;
        anyhow::Ok(daemon)
    };
    let _daemons = [daemon("az1", 1)?, daemon("az2", 2)?];
    program.wait("both zones in the view", |program| {
        let (_, shown) = run(program, "zone list")?;
        Ok((shown.contains("\naz1 ") && shown.contains("\naz2 ")).then_some(()))
    })?;
    Ok(WithZones { program, _daemons })
}

#[test]
fn zones_are_shown_and_removed() -> Result<()> {
    let program = with_two_zones()?;
    for (line, status, words) in [
        (
            "status",
            0,
            &["az1", "10.1.0.0/16", "Southbound  standalone"][..],
        ),
        ("status --all", 0, &["OVN_IC_Northbound  schema", "ts-az1"]),
        ("zone list", 0, &["CONNECTED", "ts .1"]),
        (
            "zone show az1",
            0,
            &["host1", "169.254.100.1", "10.2.0.0/16"],
        ),
        (
            "zone show AZ1",
            1,
            &["AZ1: there is no such zone; did you mean az1?"],
        ),
        ("zone show paris", 1, &["the zones are az1, az2"]),
        (
            "zone remove az1 --dry-run",
            0,
            &["remove", "Nothing has been changed."],
        ),
        (
            "zone remove az1",
            1,
            &["add --force", "Nothing has been changed."],
        ),
        (
            "zone remove az3 --force",
            1,
            &["az3: there is no such zone"],
        ),
        ("zone remove az1 --force", 0, &["has been removed"]),
    ] {
        let (found, shown) = run(&program, line)?;
        ensure!(found == status, "{line}: {found}: {shown}");
        // A sentence may have been wrapped.
        let flat = shown.replace('\n', " ");
        for words in words {
            ensure!(
                flat.contains(words),
                "{line}: {words:?} is missing in {shown}"
            );
        }
    }
    let left = program.ctl("sb", &["show"])?;
    ensure!(!left.contains("az1") && left.contains("az2"), "{left}");
    let routes = program.ctl("sb", &["--bare", "--columns=ip_prefix", "list", "Route"])?;
    ensure!(routes.trim() == "10.2.0.1/16", "{routes}");
    Ok(())
}

#[test]
fn events_of_operators_are_followed() -> Result<()> {
    let mut program = with_two_zones()?;
    let run_directory = program.path("run").display().to_string();
    let output = program.path("events");
    let mut follower = command(&run_directory, "events --follow --since 1h")
        .stdout(std::fs::File::create(&output)?)
        .stderr(Stdio::inherit())
        .spawn()?;
    let (status, shown) = run(&program, "zone remove az2 --force")?;
    ensure!(status == 0, "{shown}");
    let event = "removed zone az2";
    let followed = program.wait("the event", |_| {
        let shown = std::fs::read_to_string(&output)?;
        Ok(shown.contains(event).then_some(()))
    });
    kill_process(Pid::from_child(&follower), Signal::INT)?;
    let status = follower.wait()?;
    followed?;
    ensure!(status.code() == Some(0), "{status}");
    let (status, shown) = run(&program, "events")?;
    ensure!(status == 0 && shown.contains(event), "{shown}");
    let (_, shown) = run(&program, "events --since 0s")?;
    ensure!(!shown.contains(event), "{shown}");
    Ok(())
}

#[test]
fn json_is_printed_by_each_command() -> Result<()> {
    let program = with_two_zones()?;
    for (line, pointer, expected) in [
        ("status", "/2/view/zones/0/name", json!("az1")),
        ("zone list", "/1/name", json!("az2")),
        (
            "zone show az1",
            "/zone/subnets/0/network",
            json!("10.1.0.0/16"),
        ),
        ("zone remove az1 --dry-run", "/removed", json!(false)),
        ("cluster members", "/databases/1/name", json!(SOUTHBOUND)),
        ("doctor", "/findings", json!([])),
    ] {
        let run_directory = program.path("run").display().to_string();
        let output = command(&run_directory, &format!("{line} --format=json")).output()?;
        let value: Value = serde_json::from_slice(&output.stdout).context(line)?;
        ensure!(
            value.pointer(pointer) == Some(&expected),
            "{line}: {value:#}"
        );
    }
    Ok(())
}

/// The exit status of `doctor` depends on the findings.
#[test]
fn doctor_finds_overlapping_subnets() -> Result<()> {
    let mut program = with_two_zones()?;
    // The switch has no datapath, which an `ovn-ic` would add in a moment.
    program.wait("a pending finding", |program| {
        let (status, shown) = run(program, "doctor --format json")?;
        let pending = &serde_json::from_str::<Value>(&shown)?["pending"];
        Ok((status == 0 && pending[0]["kind"] == "switch_mismatch").then_some(()))
    })?;
    let datapath = json!({"transit_switch": "ts", "tunnel_key": 7});
    let insert = json!({"op": "insert", "table": "Datapath_Binding", "row": datapath});
    program.client("sb")?.transact(SOUTHBOUND, &[insert])?;
    program.wait("no findings", |program| {
        let (status, shown) = run(program, "doctor")?;
        Ok((status == 0 && shown.starts_with("No findings.\n")).then_some(()))
    })?;
    program.client("sb")?.transact(
        SOUTHBOUND,
        &[json!({"op": "update", "table": "Route", "where": [], "row": {"ip_prefix": "10.9.0.1/16"}})],
    )?;
    program.wait("the finding", |program| {
        let (status, shown) = run(program, "doctor")?;
        Ok((status == 1 && shown.contains("10.9.0.0/16")).then_some(()))
    })?;
    // Both databases are served.
    let (status, shown) = run(&program, "status")?;
    ensure!(
        status == 0 && shown.contains("\n! 1  "),
        "{status}: {shown}"
    );
    Ok(())
}

/// An `ovsdb-server` does not have the view, so it is made from the rows.
#[test]
fn zones_of_ovsdb_servers_are_shown_and_removed() -> Result<()> {
    let start = |db: &str| {
        let schema = Source::Schema(format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema").into());
        Server::start(Program::OvsdbServer, &schema, &Options::default())
    };
    let (northbound, southbound) = (start("nb")?, start("sb")?);
    insert_zone(&mut southbound.client()?, "az1", 1)?;
    let [nb, sb] = [&northbound, &southbound].map(|server| server.socket().display().to_string());
    let run = |line: &str| {
        let line = format!("{line} --nb unix:{nb} --sb unix:{sb}");
        said(command("/nowhere", &line).output()?)
    };
    let (status, shown) = run("status")?;
    ensure!(status == 0 && shown.contains("\naz1 "), "{status}: {shown}");
    let (status, shown) = run("zone show az1")?;
    ensure!(status == 0 && shown.contains("10.1.0.0/16"), "{shown}");
    let (status, shown) = run("events")?;
    ensure!(
        status == 1 && shown.contains("only ovn-ic-db servers"),
        "{shown}"
    );
    let (status, shown) = run("zone remove az1")?;
    ensure!(status == 1 && shown.contains("--force"), "{shown}");
    let (status, shown) = run("zone remove az1 --force")?;
    ensure!(status == 0, "{shown}");
    let (_, shown) = run("zone list")?;
    ensure!(!shown.contains("az1"), "{shown}");
    Ok(())
}

#[test]
fn missing_servers_are_named() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let directory = directory.path().display().to_string();
    let silent = TcpListener::bind("127.0.0.1:0")?;
    let silent = silent.local_addr()?;
    let remotes = format!("--nb tcp:{silent} --sb tcp:{silent} --timeout 1");
    for line in [
        "status",
        "zone list",
        "zone show x",
        "events",
        "doctor",
        "cluster members",
    ] {
        let (status, shown) = said(command(&directory, line).output()?)?;
        ensure!(
            status == 1 && shown.starts_with("No server here: "),
            "{line}: {shown}"
        );
        let (status, shown) = said(command(&directory, &format!("{line} {remotes}")).output()?)?;
        let expected = "No answer from 127.0.0.1 (timed out after 1 s).\n";
        ensure!(status == 1 && shown == expected, "{line}: {shown}");
    }
    Ok(())
}

#[test]
fn wrong_flags_exit_with_status_2() -> Result<()> {
    for (line, words) in [
        (
            "events --since 30",
            "must be a time span, such as 30m, 2h or 1d",
        ),
        ("status --watch --all", "--watch"),
        ("zone show", "<NAME>"),
        ("completions tcsh", "bash"),
    ] {
        let (status, shown) = said(command("/nowhere", line).output()?)?;
        ensure!(
            status == 2 && shown.contains(words),
            "{line}: {status}: {shown}"
        );
    }
    Ok(())
}

#[test]
fn status_is_watched_until_a_signal() -> Result<()> {
    let program = with_two_zones()?;
    let script = require("script", "bsdutils")?;
    let output = program.path("watched");
    let run_directory = program.path("run").display().to_string();
    // The shell is replaced, so that the recorded process is the command.
    let line = format!(
        "echo $$ > {run_directory}/watch.pid; exec {OURS} status --watch --run-dir {run_directory}"
    );
    let mut recorder = Command::new(script)
        .args(["-qefc", &line])
        .arg(&output)
        .env("TERM", "xterm")
        .env("SHELL", "/bin/sh")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .spawn()?;
    let watched = || -> Result<String> {
        let bytes = std::fs::read(&output).unwrap_or_default();
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    let wait = |zone: &'static str| wait_for(zone, || Ok(watched()?.contains(zone).then_some(())));
    let outcome = wait("az1").and_then(|()| {
        insert_zone(&mut program.client("sb")?, "az3", 3)?;
        wait("az3")
    });
    let pid: i32 = std::fs::read_to_string(program.path("run/watch.pid"))?
        .trim()
        .parse()?;
    kill_process(Pid::from_raw(pid).context("a process")?, Signal::INT)?;
    let status = recorder.wait()?;
    outcome?;
    ensure!(status.success(), "{status}");
    let shown = watched()?;
    let (_, end) = shown
        .rsplit_once("\u{1b}[?1049l")
        .context("the former screen")?;
    ensure!(end.contains("az3"), "the last status stays: {end}");
    Ok(())
}

#[test]
fn completions_and_manual_pages_are_written() -> Result<()> {
    let directory = tempfile::tempdir()?;
    for shell in ["bash", "zsh", "fish"] {
        let (status, script) =
            said(command("/nowhere", &format!("completions {shell}")).output()?)?;
        ensure!(
            status == 0 && script.contains("transfer-leader"),
            "{script}"
        );
    }
    let pages = directory.path().join("man1");
    let (status, shown) = said(command("/nowhere", &format!("man {}", pages.display())).output()?)?;
    ensure!(status == 0, "{shown}");
    let page = std::fs::read_to_string(pages.join("ovn-ic-db-zone-remove.1"))?;
    ensure!(page.contains("dry\\-run"), "{page}");
    // A file is in the way.
    let (status, _) =
        said(command("/nowhere", &format!("man {}/ovn-ic-db.1", pages.display())).output()?)?;
    ensure!(status == 1);
    Ok(())
}

#[test]
fn watched_status_is_a_json_text_on_each_line() -> Result<()> {
    let program = with_two_zones()?;
    let directory = program.path("run").display().to_string();
    let mut watcher = command(&directory, "status --watch --format=json")
        .stdout(Stdio::piped())
        .spawn()?;
    let output = watcher.stdout.take().context("the output")?;
    let line = BufReader::new(output).lines().next();
    // The command ends without a reader.
    watcher.wait()?;
    let view: Value = serde_json::from_str(&line.context("a line")??)?;
    ensure!(view["zones"][0]["name"] == "az1", "{view}");

    let line = format!("status --nb unix:{directory}/none --sb unix:{directory}/ovn_ic_sb_db.sock");
    let (status, shown) = said(command(&directory, &line).output()?)?;
    ensure!(status == 1, "the northbound server is missing: {shown}");
    Ok(())
}
