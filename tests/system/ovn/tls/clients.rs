//! The client ports accept connections with and without TLS, and reject invalid certificates.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::keys::{Authority, Keys};
use test_harness::ports::free_port;
use test_harness::process::{self, Process};
use test_harness::programs::{Program, executable, require};
use test_harness::server::{Options, Server, Source};
use test_harness::wait::{eventually, wait_for};
use test_harness::world::ctl::timeout_option;
use test_harness::world::interconnect::{Side, debian_schema};
use test_harness::world::standalone::Standalone;

use crate::ovn::server_command::tls::Pki;

/// `ovn-ic-db run` with TLS, on free ports.
struct TlsNode {
    running: Standalone,
    folder: tempfile::TempDir,
    authority: Authority,
    keys: Keys,
}

impl TlsNode {
    fn start(variables: &[(&str, &str)]) -> Result<TlsNode> {
        let folder = tempfile::tempdir()?;
        let at = |name: &str| folder.path().join(name);
        let authority = Authority::new(&at("made"))?;
        let keys = authority.issue("server")?;
        keys.put(&at("tls"))?;
        let variables = [&[("ENABLE_SSL", "true")], variables].concat();
        let [key, certificate, ca] =
            ["tls/key", "tls/cert", "tls/cacert"].map(|name| at(name).display().to_string());
        let options = [
            "--private-key",
            &key,
            "--certificate",
            &certificate,
            "--ca-cert",
            &ca,
        ];
        let server = TlsNode {
            running: Standalone::start_with(&options, &variables)?,
            folder,
            authority,
            keys,
        };
        server.nbctl(&["ts-list"])?;
        server.wait_for_line(&["OVN_IC_Southbound", "on pssl:"])?;
        Ok(server)
    }

    fn output(&self) -> String {
        self.running.node.said()
    }

    fn tls(&self) -> PathBuf {
        self.folder.path().join("tls")
    }

    fn address(&self) -> SocketAddr {
        self.running.address(Side::Northbound)
    }

    fn remote(&self, scheme: &str) -> String {
        format!("{scheme}:{}", self.address())
    }

    /// Runs `ovn-ic-nbctl` over TLS until it succeeds. The tool gives up if a handshake takes more than a second.
    fn nbctl(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(require("ovn-ic-nbctl", "ovn-ic")?);
        command
            .args([&timeout_option(), "--no-leader-only"])
            .arg(format!("--db={}", self.remote("ssl")))
            .args(self.keys.options())
            .args(arguments);
        eventually(|| process::output_of(&mut command)).with_context(|| self.output())
    }

    /// Runs `ovsdb-client list-dbs` with these options.
    fn list(&self, scheme: &str, options: &[String]) -> Result<Output> {
        let output = Command::new(require("ovsdb-client", "openvswitch-common")?)
            .args([&timeout_option(), "list-dbs"])
            .arg(self.remote(scheme))
            .args(options)
            .output()?;
        Ok(output)
    }

    fn wait_for_line(&self, words: &[&str]) -> Result<()> {
        let found = wait_for("a line", || {
            let text = self.output();
            let mut lines = text.lines();
            Ok(lines
                .any(|line| words.iter().all(|word| line.contains(word)))
                .then_some(()))
        });
        found.with_context(|| format!("{words:?} in:\n{}", self.output()))
    }
}

fn has_databases(output: &Output) -> bool {
    output.status.success() && String::from_utf8_lossy(&output.stdout).contains("OVN_IC_Northbound")
}

/// A session over `openssl s_client`.
struct Session(Process);

impl Session {
    /// Connects with these keys, or without a certificate.
    fn open(server: &TlsNode, keys: Option<&Keys>, options: &[&str]) -> Result<Session> {
        let mut command = process::command(&[], require("openssl", "openssl")?);
        let address = server.address().to_string();
        command
            .args(["s_client", "-quiet", "-connect", &address])
            .args(options);
        if let Some(keys) = keys {
            command.arg("-key").arg(&keys.key);
            command.arg("-cert").arg(&keys.certificate);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        Process::spawn(command).map(Session)
    }

    fn echo(&mut self, word: &str) -> Result<()> {
        let request = format!(r#"{{"id":1,"method":"echo","params":["{word}"]}}"#);
        let stdin = self.0.child.stdin.as_mut().context("stdin")?;
        stdin.write_all(request.as_bytes())?;
        let stdout = self.0.child.stdout.as_mut().context("stdout")?;
        let mut text = Vec::new();
        let mut part = [0; 512];
        while !String::from_utf8_lossy(&text).contains(word) {
            let length = stdout.read(&mut part)?;
            ensure!(length > 0, "the session has ended");
            text.extend_from_slice(&part[..length]);
        }
        Ok(())
    }
}

#[test]
fn port_accepts_tls_and_plain_clients() -> Result<()> {
    let server = TlsNode::start(&[])?;
    ensure!(has_databases(&server.list("ssl", &server.keys.options())?));
    for (version, works) in [("-tls1_1", false), ("-tls1_2", true), ("-tls1_3", true)] {
        let echo = Session::open(&server, Some(&server.keys), &[version])?.echo("spoken");
        ensure!(echo.is_ok() == works, "{version}: {echo:?}");
    }
    ensure!(has_databases(&server.list("tcp", &[])?));
    server.wait_for_line(&["INFO", "tcp:127.0.0.1:", "connected without TLS"])?;
    // Large requests and replies work.
    for round in 0..3 {
        let name = format!("{round}{}", "x".repeat(300_000));
        server.nbctl(&["ts-add", &name[..100_000]])?;
    }
    let dump = Command::new(require("ovsdb-client", "openvswitch-common")?)
        .args([&timeout_option(), "dump"])
        .arg(server.remote("ssl"))
        .arg("OVN_IC_Northbound")
        .args(server.keys.options())
        .output()?;
    ensure!(
        dump.status.success() && dump.stdout.len() > 300_000,
        "{dump:?}"
    );
    Ok(())
}

#[test]
fn plain_clients_are_rejected_if_configured() -> Result<()> {
    let server = TlsNode::start(&[("OVN_IC_DB_PLAINTEXT", "refuse")])?;
    ensure!(has_databases(&server.list("ssl", &server.keys.options())?));
    ensure!(!server.list("tcp", &[])?.status.success());
    server.wait_for_line(&[
        "WARN",
        "tcp:127.0.0.1:",
        "connected without TLS; connection rejected",
    ])?;
    let control = server.running.node.control_socket("nb");
    let remotes = Client::unix(&control)?.call("ovsdb-server/list-remotes", json!([]))?;
    let remotes = remotes.as_str().context("text")?.to_owned();
    ensure!(
        remotes.contains("pssl:") && !remotes.contains("ptcp:"),
        "{remotes}"
    );
    Ok(())
}

#[test]
fn invalid_certificates_are_rejected() -> Result<()> {
    let server = TlsNode::start(&[])?;
    let own = server.keys.options();
    let other = Authority::new(&server.folder.path().join("other"))?;
    let foreign = Keys {
        // The client trusts the server, so the server must reject the connection.
        authority: server.keys.authority.clone(),
        ..other.issue("foreign")?
    };
    ensure!(!has_databases(&server.list("ssl", &foreign.options())?));
    server.wait_for_line(&["WARN", "ssl:127.0.0.1:", "CN=foreign", "trusted here"])?;
    let expired = server.authority.issue_expired("old")?;
    ensure!(!has_databases(&server.list("ssl", &expired.options())?));
    server.wait_for_line(&["WARN", "ssl:127.0.0.1:", "CN=old", "expired on Jan  1"])?;
    // Without a certificate.
    let _session = Session::open(&server, None, &[])?;
    server.wait_for_line(&["WARN", "ssl:127.0.0.1:", "it shows no certificate"])?;
    // The client rejects a server of another authority.
    let distrusting = Keys {
        authority: other.keys("foreign").authority,
        ..server.keys.clone()
    };
    ensure!(!has_databases(&server.list("ssl", &distrusting.options())?));
    server.wait_for_line(&["WARN", "it refuses this side's certificate"])?;
    ensure!(has_databases(&server.list("ssl", &own)?));
    Ok(())
}

#[test]
fn unfinished_handshakes_do_not_block_clients() -> Result<()> {
    let server = TlsNode::start(&[])?;
    // The server closes unfinished handshakes after 10 s, which a stalled machine can reach first. A server that
    // makes clients wait for them fails every attempt.
    eventually(|| check_served_before_handshakes_end(&server))
}

fn check_served_before_handshakes_end(server: &TlsNode) -> Result<()> {
    let mut slow = Vec::new();
    for number in 0..600 {
        let mut stream = TcpStream::connect(server.address())?;
        match number % 3 {
            0 => {}
            // This handshake never continues.
            1 => stream.write_all(&[22, 3, 1])?,
            _ => stream.write_all(b"{")?,
        }
        slow.push(stream);
    }
    ensure!(has_databases(&server.list("ssl", &server.keys.options())?));
    ensure!(has_databases(&server.list("tcp", &[])?));
    // The oldest ones may have been closed to keep the limit of 512 pending connections.
    for (number, stream) in slow.iter().enumerate().skip(100) {
        stream.set_nonblocking(true)?;
        let state = stream.peek(&mut [0]).map_err(|error| error.kind());
        ensure!(state == Err(ErrorKind::WouldBlock), "{number}: {state:?}");
    }
    Ok(())
}

#[test]
fn protocols_of_the_row_hold_with_the_keys_of_the_settings() -> Result<()> {
    let server = TlsNode::start(&[])?;
    let echo = |version| Session::open(&server, Some(&server.keys), &[version])?.echo("served");
    eventually(|| echo("-tls1_2"))?;
    server.nbctl(&["set-ssl", "/no/key", "/no/cert", "/no/cacert", "TLSv1.3"])?;
    wait_for("TLS 1.2 to be refused", || Ok(echo("-tls1_2").err()))?;
    eventually(|| echo("-tls1_3"))?;
    server.nbctl(&["del-ssl"])?;
    eventually(|| echo("-tls1_2"))
}

/// Returns the subject of the server's certificate.
fn certificate_subject(server: &TlsNode) -> Result<String> {
    let output = Command::new(require("openssl", "openssl")?)
        .args(["s_client", "-connect", &server.address().to_string()])
        .stdin(Stdio::null())
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let subject = text.lines().find(|line| line.starts_with("subject="));
    Ok(subject.with_context(|| text.clone())?.to_owned())
}

#[test]
fn new_keys_are_loaded_without_closing_sessions() -> Result<()> {
    let server = TlsNode::start(&[("OVN_IC_DB_PROBE_INTERVAL", "0")])?;
    let mut session = Session::open(&server, Some(&server.keys), &[])?;
    session.echo("before")?;
    ensure!(certificate_subject(&server)?.contains("CN = server"));
    // The key does not match the certificate.
    let newer = server.authority.issue("newer")?;
    fs::copy(&newer.certificate, server.tls().join("cert"))?;
    server.wait_for_line(&["|ERR|", "is not the key of the certificate", "stay in use"])?;
    ensure!(certificate_subject(&server)?.contains("CN = server"));
    newer.put(&server.tls())?;
    server.wait_for_line(&["INFO", "certificates reloaded", "CN=newer"])?;
    ensure!(certificate_subject(&server)?.contains("CN = newer"));
    session.echo("after")?;
    // After a change of the authority, the server rejects certificates of the old one.
    let other = Pki::new(&server.folder.path().join("other"), &["next"])?.keys("next");
    other.put(&server.tls())?;
    server.wait_for_line(&["certificates reloaded", "CN=next"])?;
    ensure!(has_databases(&server.list("ssl", &other.options())?));
    ensure!(!has_databases(&server.list("ssl", &server.keys.options())?));
    session.echo("still there")?;
    let broken = server.tls().join("cacert");
    fs::remove_file(&broken)?;
    server.wait_for_line(&["|ERR|", "cannot be read", "stay in use"])?;
    ensure!(has_databases(&server.list("ssl", &other.options())?));
    Ok(())
}

#[test]
fn status_command_uses_tls_keys() -> Result<()> {
    let server = TlsNode::start(&[])?;
    let status = |options: &[String], remote: &str| -> Result<Output> {
        let sb = format!("ssl:{}", server.running.address(Side::Southbound));
        let output = Command::new(executable(Program::OvnIcDb)?)
            .args(["status", "--format=json", &timeout_option()])
            .args(["--nb", remote, "--sb", &sb])
            .args(options)
            .output()?;
        Ok(output)
    };
    let report = status(&server.keys.options(), &server.remote("ssl"))?;
    ensure!(report.status.success(), "{report:?}");
    let text = String::from_utf8(report.stdout)?;
    ensure!(text.contains("\"ssl:127.0.0.1:"), "{text}");
    let expired = server.authority.issue_expired("old")?;
    let refused = status(&expired.options(), &server.remote("ssl"))?;
    ensure!(refused.status.code() == Some(2), "{refused:?}");
    ensure!(String::from_utf8_lossy(&refused.stderr).contains("expired on Jan  1"));
    let other = Pki::new(&server.folder.path().join("other"), &["x"])?.keys("x");
    let foreign = status(&other.options(), &server.remote("ssl"))?;
    let text = String::from_utf8(foreign.stdout)?;
    ensure!(text.contains("trusted here"), "{text}");
    Ok(())
}

#[test]
fn ovsdb_server_accepts_keys_of_pki_command() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let at = |name: &str| folder.path().join(name);
    let made = Command::new(executable(Program::OvnIcDb)?)
        .arg("pki")
        .arg(at("pki"))
        .args(["--name", "client"])
        .output()?;
    ensure!(made.status.success(), "{made:?}");
    let keys = |key: &str, certificate: &str| Keys {
        key: at("pki").join(key),
        certificate: at("pki").join(certificate),
        authority: at("pki/cacert"),
    };
    let port = free_port()?;
    let source = Source::Schema(debian_schema(Side::Northbound.schema())?);
    let mut arguments = vec![format!("--remote=pssl:{port}:127.0.0.1").into()];
    arguments.extend(keys("key", "cert").options().map(Into::into));
    let options = Options {
        arguments,
        ..Options::default()
    };
    let mut server = Server::start(Program::OvsdbServer, &source, &options)?;
    wait_for("ovsdb-server", || {
        server.check_alive()?;
        let output = Command::new(require("ovsdb-client", "openvswitch-common")?)
            .args([&timeout_option(), "list-dbs"])
            .arg(format!("ssl:127.0.0.1:{port}"))
            .args(keys("client.key", "client.cert").options())
            .output()?;
        Ok(has_databases(&output).then_some(()))
    })
}
