//! `--config-file`, as documented for newer versions of `ovsdb-server`. Debian's version does not have the option.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tempfile::TempDir;
use test_harness::client::Client;
use test_harness::process::{self, Process};
use test_harness::programs::{Program, executable};
use test_harness::wait::{eventually, wait_for};

use crate::ovn::server_command::create;
use crate::ovn::server_command::tls::{self, Pki, listening};

/// The directory of a server whose databases and remotes are all in its configuration file.
struct Configured(TempDir);

impl Configured {
    fn new() -> Result<Configured> {
        let folder = tempfile::tempdir()?;
        create(folder.path(), "A")?;
        create(folder.path(), "B")?;
        Ok(Configured(folder))
    }

    fn configure(&self, text: &str) -> Result<()> {
        Ok(fs::write(self.0.path().join("c.json"), text)?)
    }

    /// Starts the server with more options, and waits until it replies on `a.sock`.
    fn start(&self, options: &[String]) -> Result<Process> {
        let mut command = self.command()?;
        command.args(options);
        let process = Process::spawn(command)?;
        eventually(|| {
            Client::unix(&self.0.path().join("a.sock"))?.call("list_dbs", json!([]))?;
            self.control("version", &[])
        })?;
        Ok(process)
    }

    fn command(&self) -> Result<Command> {
        let folder = self.0.path();
        let mut command = process::command(&[], executable(Program::OvnIcDb)?);
        command
            .args(["ovsdb-server", "--no-chdir", "--pidfile=s.pid"])
            .args([
                "--unixctl=s.ctl",
                "--log-file=s.log",
                "--config-file=c.json",
            ])
            .env("OVS_RUNDIR", folder)
            .env("OVS_DBDIR", folder)
            .current_dir(folder);
        Ok(command)
    }

    fn control(&self, command: &str, arguments: &[&str]) -> Result<String> {
        let mut client = Client::unix(&self.0.path().join("s.ctl"))?;
        let answer = client.call(command, json!(arguments))?;
        Ok(answer.as_str().unwrap_or_default().to_owned())
    }
}

#[test]
fn reload_applies_changed_configuration_file() -> Result<()> {
    let server = Configured::new()?;
    server.configure(r#"{"remotes":{"punix:a.sock":null},"databases":{"A.db":null}}"#)?;
    let _process = server.start(&[])?;
    ensure!(server.control("ovsdb-server/list-dbs", &[])? == "A\n_Server\n");
    let mut client = Client::unix(&server.0.path().join("a.sock"))?;
    client.call("set_db_change_aware", json!([true]))?;

    server.configure(
        r#"{"remotes":{"punix:a.sock":{},"punix:b.sock":{"read-only":true}},
            "databases":{"A.db":{"service-model":"standalone"},"B.db":{},
                "R":{"service-model":"relay","source":{"unix:none.sock":{"inactivity-probe":9000}}}}}"#,
    )?;
    server.control("ovsdb-server/reload", &[])?;
    ensure!(server.control("ovsdb-server/list-dbs", &[])? == "A\nB\nR\n_Server\n");
    let insert = [json!({"op": "insert", "table": "T", "row": {"n": 1}})];
    client.transact("B", &insert)?;
    let mut reader = wait_for("the new remote", || {
        Ok(Client::unix(&server.0.path().join("b.sock")).ok())
    })?;
    let refused = reader.transact("B", &insert)?;
    ensure!(refused[0]["error"] == "not allowed", "{refused:?}");

    // An invalid file changes nothing.
    server.configure("{")?;
    let error = server.control("ovsdb-server/reload", &[]).err();
    let error = error.context("the invalid file was accepted")?.to_string();
    ensure!(error.contains("See the log file for details"), "{error}");
    ensure!(server.control("ovsdb-server/list-dbs", &[])? == "A\nB\nR\n_Server\n");
    let error = server.control("ovsdb-server/add-db", &["x"]).err();
    let error = error.context("the database was added")?.to_string();
    ensure!(error.contains("use ovsdb-server/reload instead"), "{error}");

    server.configure(r#"{"remotes":{"punix:a.sock":{}},"databases":{"B.db":{}}}"#)?;
    server.control("ovsdb-server/reload", &[])?;
    ensure!(server.control("ovsdb-server/list-dbs", &[])? == "B\n_Server\n");
    // The server deletes the socket shortly after its reply.
    let gone = || Ok((!server.0.path().join("b.sock").exists()).then_some(()));
    wait_for("the remote to be gone", gone)
}

#[test]
fn configured_relay_connects_to_source_by_tls() -> Result<()> {
    let server = Configured::new()?;
    let pki = Pki::new(&server.0.path().join("pki"), &["source", "relay"])?;
    let (port, listen) = listening()?;
    let source = tls::start(
        Program::OvsdbServer,
        &tls::new_database("D"),
        &pki.keys("source"),
        &[listen],
    )?;
    tls::write(&source, 1)?;
    server.configure(&format!(
        r#"{{"remotes":{{"punix:a.sock":null}},"databases":{{"D":{{"service-model":"relay",
            "source":{{"ssl:127.0.0.1:{port}":{{"max-backoff":1000}}}}}}}}}}"#
    ))?;
    let _process = server.start(&pki.keys("relay").options())?;
    let socket = server.0.path().join("a.sock");
    // The relay rejects requests until it has the schema of its source.
    eventually(|| {
        let results = Client::unix(&socket)?.transact("D", &[tls::select()])?;
        ensure!(results[0]["rows"] == json!([{"n": 1}]), "{results:?}");
        Ok(())
    })?;
    let insert = [json!({"op": "insert", "table": "T", "row": {"n": 2}})];
    Client::unix(&socket)?.transact("D", &insert)?;
    tls::wait_for_numbers(&source, &[1, 2])
}

#[test]
fn invalid_configuration_file_stops_start() -> Result<()> {
    for (text, message) in [
        (
            "{",
            "config: reading JSON failed (line 0, column 1, byte 1: ",
        ),
        (
            r#"{"databases":{"A.db":{"service-model":"clustered"}}}"#,
            "failed to open database 'A.db': ovsdb error: A.db: database is standalone and not clustered",
        ),
        (
            r#"{"databases":{"A.db":{"x":1}}}"#,
            "Parsing database A.db failed: Member 'x' is present but not allowed here.",
        ),
        (
            r#"{"databases":{"none.db":{}}}"#,
            "failed to open database 'none.db': I/O error: none.db: open failed (No such file or directory)",
        ),
    ] {
        let server = Configured::new()?;
        server.configure(text)?;
        let output = server.command()?.arg("--detach").output()?;
        let output_text = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.code() == Some(1), "{text}: {output:?}");
        ensure!(output_text.contains(message), "{text}: {output_text}");
        let last = "ovsdb-server: server configuration failed";
        ensure!(
            output_text.lines().last() == Some(last),
            "{text}: {output_text}"
        );
    }
    Ok(())
}
