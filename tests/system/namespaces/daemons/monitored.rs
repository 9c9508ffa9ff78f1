//! `--monitor` restarts a crashed server with the same databases and remotes.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::programs::{Program, executable};
use test_harness::wait::wait_for;

use super::DaemonHost;
use crate::ovn::server_command::create;

fn control(folder: &Path, command: &str, arguments: &[&str]) -> Result<String> {
    let mut client = Client::unix(&folder.join("m.ctl"))?;
    let answer = client.call(command, json!(arguments))?;
    Ok(answer.as_str().unwrap_or_default().to_owned())
}

fn crash_and_check(host: &DaemonHost) -> Result<()> {
    let folder = host.folder();
    control(
        folder,
        "ovsdb-server/add-db",
        &[&folder.join("B.db").display().to_string()],
    )?;
    control(folder, "ovsdb-server/remove-db", &["A"])?;
    control(folder, "ovsdb-server/add-remote", &["punix:more.sock"])?;
    for signal in ["SEGV", "ABRT"] {
        let before = host.pid("m.pid")?;
        host.signal(before, signal)?;
        let now = wait_for("a restarted process", || {
            let now = host.pid("m.pid").ok().filter(|now| *now != before);
            let answers = now.is_some() && control(folder, "version", &[]).is_ok();
            Ok(now.filter(|_| answers))
        })?;
        ensure!(
            !host.process(before).exists(),
            "the crashed process still exists"
        );
        ensure!(host.process(now).exists());
        let databases = wait_for("its databases", || {
            let names = control(folder, "ovsdb-server/list-dbs", &[])?;
            Ok(names.contains("B\n").then_some(names))
        })?;
        ensure!(databases == "B\n_Server\n", "{databases}");
        let mut client = wait_for("its remote", || {
            Ok(Client::unix(&folder.join("more.sock")).ok())
        })?;
        client.call("list_dbs", json!([]))?;
    }
    Ok(())
}

#[test]
fn appctl_changes_survive_a_monitor_restart() -> Result<()> {
    let host = DaemonHost::new()?;
    let folder = host.folder();
    create(folder, "A")?;
    create(folder, "B")?;
    let status = host
        .namespace
        .command("env")
        .arg("--chdir")
        .arg(folder)
        .arg(executable(Program::OvnIcDb)?)
        .args(["ovsdb-server", "--monitor", "--detach", "--no-chdir"])
        .args(["--pidfile=m.pid", "--unixctl=m.ctl", "--log-file=m.log"])
        .args(["-vconsole:off", "--remote=punix:m.sock", "A.db"])
        .env("OVS_RUNDIR", folder)
        .status()?;
    ensure!(status.success(), "{status}");
    let outcome = crash_and_check(&host);
    // The monitor process exits when the server exits without a crash.
    let last = host.pid("m.pid").ok();
    control(folder, "exit", &[]).context("exit")?;
    wait_for("its end", || {
        Ok((!folder.join("m.pid").exists()).then_some(()))
    })?;
    let log = fs::read_to_string(folder.join("m.log"))?;
    outcome.with_context(|| log.clone())?;
    ensure!(log.contains("2 crashes: "), "{log}");
    ensure!(last.is_some());
    Ok(())
}
