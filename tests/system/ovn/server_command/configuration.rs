//! `--config-file`, as documented for newer versions of `ovsdb-server`. Debian's version does not have the option.

use std::fs;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tempfile::TempDir;
use test_harness::client::Client;
use test_harness::programs::{Program, executable};
use test_harness::wait::wait_for;

use crate::ovn::server_command::create;
use crate::ovn::server_command::tls::{self, Pki, listening};

const TIMEOUT: Duration = Duration::from_secs(30);

struct Server(TempDir);

impl Server {
    fn new() -> Result<Server> {
        let folder = tempfile::tempdir()?;
        create(folder.path(), "A")?;
        create(folder.path(), "B")?;
        Ok(Server(folder))
    }

    fn configure(&self, text: &str) -> Result<()> {
        Ok(fs::write(self.0.path().join("c.json"), text)?)
    }

    /// Starts the server in the background. Returns the output of the command.
    fn start(&self) -> Result<Output> {
        self.start_with(&[])
    }

    /// Starts the server in the background with more options.
    fn start_with(&self, options: &[String]) -> Result<Output> {
        let folder = self.0.path();
        let mut command = Command::new(executable(Program::OvnIcDb)?);
        command
            .args(["ovsdb-server", "--detach", "--no-chdir", "--pidfile=s.pid"])
            .args([
                "--unixctl=s.ctl",
                "--log-file=s.log",
                "--config-file=c.json",
            ])
            .args(options)
            .env("OVS_RUNDIR", folder)
            .env("OVS_DBDIR", folder)
            .current_dir(folder)
            .stdin(Stdio::null());
        Ok(command.output()?)
    }

    fn control(&self, command: &str, arguments: &[&str]) -> Result<String> {
        let mut client = Client::unix(&self.0.path().join("s.ctl"))?;
        let answer = client.call(command, json!(arguments))?;
        Ok(answer.as_str().unwrap_or_default().to_owned())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if self.control("exit", &[]).is_ok() {
            // The server may still be exiting when the next test starts.
            let pid = self.0.path().join("s.pid");
            let _ = wait_for("its end", || Ok((!pid.exists()).then_some(())));
        }
    }
}

#[test]
fn reload_applies_changed_configuration_file() -> Result<()> {
    let server = Server::new()?;
    server.configure(r#"{"remotes":{"punix:a.sock":null},"databases":{"A.db":null}}"#)?;
    let output = server.start()?;
    ensure!(output.status.success(), "{output:?}");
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
    let server = Server::new()?;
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
    let output = server.start_with(&pki.keys("relay").options())?;
    ensure!(output.status.success(), "{output:?}");
    let socket = server.0.path().join("a.sock");
    wait_for("the rows of the source", || {
        let results = Client::unix(&socket)?.transact("D", &[tls::select()])?;
        Ok((results[0]["rows"] == json!([{"n": 1}])).then_some(()))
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
        let server = Server::new()?;
        server.configure(text)?;
        let output = server.start()?;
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
