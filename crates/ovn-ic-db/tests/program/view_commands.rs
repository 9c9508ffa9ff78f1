//! Tests of the commands that show the interconnection and remove zones: `status`, `zone`, `events`, `doctor`.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use test_harness::cli::Cli;
use test_harness::fixtures::zones::{SOUTHBOUND, insert_zone};
use test_harness::node::Node;
use test_harness::process::Process;
use test_harness::wait::wait_for;

use crate::two_zones::with_two_zones;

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
        let (found, shown) = program.cli().run(line)?;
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
    let left = program.zones()?;
    ensure!(!left.contains("az1") && left.contains("az2"), "{left}");
    let routes = program.list("sb", "Route", "ip_prefix")?;
    ensure!(routes.trim() == "10.2.0.1/16", "{routes}");
    Ok(())
}

#[test]
fn events_of_operators_are_followed() -> Result<()> {
    let mut program = with_two_zones()?;

    let output = program.path("events");
    let follow = program
        .cli()
        .command("exec ovn-ic-db events --follow --since 1h --timeout=120")?;
    let mut follower = Process::spawn_logged(follow, &output)?;
    let (status, shown) = program.cli().run("zone remove az2 --force")?;
    ensure!(status == 0, "{shown}");
    let event = "removed zone az2";
    program.wait("the event", |_| {
        let shown = std::fs::read_to_string(&output)?;
        Ok(shown.contains(event).then_some(()))
    })?;
    follower.signal(Signal::INT)?;
    let status = follower.wait_for_exit()?;
    ensure!(status.code() == Some(0), "{status}");
    let (status, shown) = program.cli().run("events")?;
    ensure!(status == 0 && shown.contains(event), "{shown}");
    let (_, shown) = program.cli().run("events --since 0s")?;
    ensure!(!shown.contains(event), "{shown}");
    Ok(())
}

#[test]
fn outage_shows_as_a_second_start() -> Result<()> {
    let mut program = Node::started()?;
    program.wait("the saved event", |program| {
        let file = program.file("sb").with_file_name("ovn_ic_events.jsonl");
        let saved = std::fs::read_to_string(file).unwrap_or_default();
        Ok(saved.contains("server started").then_some(()))
    })?;
    program.kill9();
    program.start()?;
    program.wait("both starts", |program| {
        let (_, shown) = program.cli().run("events")?;
        Ok((shown.matches("server started (ovn-ic-db ").count() == 2).then_some(()))
    })
}

#[test]
fn json_is_printed_by_each_command() -> Result<()> {
    let program = with_two_zones()?;
    // A missing datapath would become a finding after a while.
    program.insert(
        "sb",
        "Datapath_Binding",
        &json!({"transit_switch": "ts", "tunnel_key": 7}),
    )?;
    program.cli().wait("doctor", 0, "No findings.")?;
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
        let (_, value) = program.cli().output(line, &["--format=json"])?.json()?;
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
        let (status, shown) = program.cli().run("doctor --format json")?;
        let pending = &serde_json::from_str::<Value>(&shown)?["pending"];
        Ok((status == 0 && pending[0]["kind"] == "switch_mismatch").then_some(()))
    })?;
    let datapath = json!({"transit_switch": "ts", "tunnel_key": 7});
    let insert = json!({"op": "insert", "table": "Datapath_Binding", "row": datapath});
    program.client("sb")?.transact(SOUTHBOUND, &[insert])?;
    program.wait("no findings", |program| {
        let (status, shown) = program.cli().run("doctor")?;
        Ok((status == 0 && shown.starts_with("No findings.\n")).then_some(()))
    })?;
    program.client("sb")?.transact(
        SOUTHBOUND,
        &[json!({"op": "update", "table": "Route", "where": [], "row": {"ip_prefix": "10.9.0.1/16"}})],
    )?;
    program.wait("the finding", |program| {
        let (status, shown) = program.cli().run("doctor")?;
        Ok((status == 1 && shown.contains("10.9.0.0/16")).then_some(()))
    })?;
    // Both databases are served.
    let (status, shown) = program.cli().run("status")?;
    ensure!(
        status == 0 && shown.contains("\n! 1  "),
        "{status}: {shown}"
    );
    Ok(())
}

#[test]
fn silent_server_does_not_delay_ping() -> Result<()> {
    let program = Node::started()?;
    let silent = TcpListener::bind("127.0.0.1:0")?;
    let (silent, port) = (silent.local_addr()?, program.port("sb")?);
    // The shell ends the command long before that would give up on the silent server.
    let (status, shown) = Cli::new().shell(&format!(
        "timeout 120 ovn-ic-db ping nowhere --timeout 600 --nb tcp:{silent} --sb tcp:{silent},tcp:127.0.0.1:{port}"
    ))?;
    // The command has read the rows, as the message is about them.
    ensure!(
        status == 2 && shown.contains("No zone has a gateway"),
        "{status}: {shown}"
    );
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
        let (status, shown) = Cli::new().set("OVN_RUNDIR", &directory).run(line)?;
        ensure!(
            status == 1 && shown.starts_with("No server here: "),
            "{line}: {shown}"
        );
        let (status, shown) = Cli::new()
            .set("OVN_RUNDIR", &directory)
            .run(&format!("{line} {remotes}"))?;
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
        let (status, shown) = Cli::new().run(line)?;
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

    let output = program.path("watched");

    // The shell is replaced, so that the recorded process is the command.
    let line = "echo $$ >run/watch.pid; exec ovn-ic-db status --watch --timeout=120";
    let script = format!("exec script -qefc '{line}' watched >/dev/null");
    let mut recorder = Process::spawn(program.cli().set("TERM", "xterm").command(&script)?)?;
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
    let status = recorder.wait_for_exit()?;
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
fn watched_status_is_a_json_text_on_each_line() -> Result<()> {
    let program = with_two_zones()?;
    let directory = program.path("run").display().to_string();
    let mut watch = program
        .cli()
        .command("exec ovn-ic-db status --watch --format=json --timeout=120")?;
    watch.stdout(Stdio::piped());
    let mut watcher = Process::spawn(watch)?;
    let output = watcher.child.stdout.take().context("the output")?;
    let line = BufReader::new(output).lines().next();
    // The command ends without a reader.
    watcher.wait_for_exit()?;
    let view: Value = serde_json::from_str(&line.context("a line")??)?;
    ensure!(view["zones"][0]["name"] == "az1", "{view}");

    let line = format!("status --nb unix:{directory}/none --sb unix:{directory}/ovn_ic_sb_db.sock");
    let (status, shown) = Cli::new().set("OVN_RUNDIR", &directory).run(&line)?;
    ensure!(status == 1, "the northbound server is missing: {shown}");
    Ok(())
}
