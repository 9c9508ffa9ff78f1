//! `--bootstrap-ca-cert`, compared with `ovsdb-server` and connected to it.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use test_harness::keys::Keys;
use test_harness::programs::{Program, require};
use test_harness::server::{Server, Source};
use test_harness::wait::wait_for;

use super::{
    Pki, list, listening, new_database, start, start_with, wait_for_line, wait_for_numbers, write,
};

const BOTH: [Program; 2] = [Program::OvsdbServer, Program::OvnIcDb];

/// Returns the TLS options of a server that has no authority yet.
fn bootstrap_options(pki: &Pki, file: &Path) -> [String; 3] {
    let [key, certificate, _] = pki.keys("bootstrapping").options();
    [key, certificate, bootstrap(file)]
}

fn other(program: Program) -> Program {
    match program {
        Program::OvsdbServer => Program::OvnIcDb,
        Program::OvnIcDb => Program::OvsdbServer,
    }
}

fn bootstrap(file: &Path) -> String {
    format!("--bootstrap-ca-cert={}", file.display())
}

/// Starts a server whose database has the number 1. Returns the server and its port.
fn source(program: Program, keys: &Keys, more: &[String]) -> Result<(Server, u16)> {
    let (port, listen) = listening()?;
    let more = [&[listen], more].concat();
    let source = start(program, &new_database("D"), keys, &more)?;
    write(&source, 1)?;
    Ok((source, port))
}

/// Returns the lines of the certificates in a file.
fn certificates(file: &Path) -> Result<Vec<String>> {
    let text = fs::read_to_string(file).with_context(|| file.display().to_string())?;
    let lines = text
        .lines()
        .skip_while(|line| !line.starts_with("-----BEGIN"));
    Ok(lines.map(str::to_owned).collect())
}

/// Lets a server without an authority follow a source, as a relay and as a standby. Returns the mode of the file that
/// it creates.
fn follow(source: Program, follower: Program) -> Result<u32> {
    let folder = tempfile::tempdir()?;
    let pki = Pki::new(&folder.path().join("pki"), &["source", "bootstrapping"])?;
    // The source sends the authority that it trusts.
    let (source, port) = self::source(source, &pki.keys("source"), &[])?;
    let mut mode = 0;
    let modes = [
        (new_database("Own"), format!("relay:D:ssl:127.0.0.1:{port}")),
        (
            new_database("D"),
            format!("--sync-from=ssl:127.0.0.1:{port}"),
        ),
    ];
    for (number, (database, source_option)) in modes.iter().enumerate() {
        let file = folder.path().join(format!("{number}.pem"));
        let keys = bootstrap_options(&pki, &file);
        let server = start_with(
            follower,
            database,
            &keys,
            std::slice::from_ref(source_option),
        )?;
        wait_for_numbers(&server, &[1])?;
        wait_for_line(&server, &["successfully bootstrapped CA cert to", ".pem"])?;
        ensure!(certificates(&file)? == certificates(&pki.authority())?);
        mode = fs::metadata(&file)?.mode();
    }
    drop(source);
    Ok(mode)
}

#[test]
fn follower_takes_authority_from_source() -> Result<()> {
    let ovn_ic_db = follow(Program::OvsdbServer, Program::OvnIcDb).context("ovn-ic-db")?;
    let ovsdb_server = follow(Program::OvnIcDb, Program::OvsdbServer).context("ovsdb-server")?;
    assert_eq!(ovn_ic_db, ovsdb_server);
    Ok(())
}

/// A server without an authority must not take one from a client that connects.
fn listen(program: Program) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let pki = Pki::new(&folder.path().join("pki"), &["bootstrapping", "client"])?;
    let file = folder.path().join("bootstrapped.pem");
    let (port, listen) = listening()?;
    let keys = bootstrap_options(&pki, &file);
    let server = start_with(program, &new_database("D"), &keys, &[listen])?;
    // The client sends its certificate and the authority.
    let client = pki.keys("client");
    let output = Command::new(require("openssl", "openssl")?)
        .args(["s_client", "-connect", &format!("127.0.0.1:{port}"), "-key"])
        .arg(&client.key)
        .arg("-cert")
        .arg(&client.certificate)
        .arg("-cert_chain")
        .arg(pki.authority())
        .stdin(Stdio::null())
        .output()?;
    ensure!(!output.stdout.is_empty(), "{output:?}");
    let messages: &[&str] = match program {
        Program::OvsdbServer => &["certificate verify failed"],
        Program::OvnIcDb => &[
            "TLS handshake failed (the certificate",
            "CN=client\" cannot be checked",
        ],
    };
    wait_for_line(&server, messages)?;
    ensure!(!file.exists(), "the server created the file");
    // The server uses the authority when another program creates the file.
    fs::copy(pki.authority(), &file)?;
    wait_for("an answer", || {
        Ok(list(port, &client)?.contains("_Server").then_some(()))
    })
    .with_context(|| server.said())
}

#[test]
fn server_takes_no_authority_from_clients() -> Result<()> {
    for program in BOTH {
        listen(program).with_context(|| format!("{program:?}"))?;
    }
    Ok(())
}

/// The server must reject a certificate that is not an authority, and report a file that it cannot write.
fn refuse(program: Program) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let pki = Pki::new(&folder.path().join("pki"), &["source", "bootstrapping"])?;
    let start_relay = |source: &(Server, u16), file: &Path| {
        let keys = bootstrap_options(&pki, file);
        let source_option = format!("relay:D:ssl:127.0.0.1:{}", source.1);
        start_with(program, &new_database("Own"), &keys, &[source_option])
    };
    let file = folder.path().join("bootstrapped.pem");
    // This source trusts another authority and does not send its own.
    let others = Pki::new(&folder.path().join("others"), &[])?;
    let keys = Keys {
        authority: others.authority(),
        ..pki.keys("source")
    };
    let not_sending = source(other(program), &keys, &[])?;
    let relay = start_relay(&not_sending, &file)?;
    wait_for_line(
        &relay,
        &["could not bootstrap CA cert", "is not self-signed"],
    )?;
    ensure!(!file.exists(), "the server created the file");
    let shown = format!("--peer-ca-cert={}", pki.authority().display());
    let sending = source(other(program), &keys, &[shown])?;
    let unwritable = folder.path().join("none/bootstrapped.pem");
    let relay = start_relay(&sending, &unwritable)?;
    let creating = format!("creating {} failed: No such file", unwritable.display());
    wait_for_line(&relay, &["|ERR|", "could not bootstrap CA cert", &creating])?;
    // An existing file is not overwritten.
    fs::write(&file, "nothing\n")?;
    let relay = start_relay(&sending, &file)?;
    wait_for_line(&relay, &["|ERR|", "bootstrapped.pem"])?;
    wait_for_line(&relay, &["ssl:127.0.0.1:", "connection attempt failed"])?;
    ensure!(fs::read_to_string(&file)? == "nothing\n");
    Ok(())
}

#[test]
fn invalid_authority_is_rejected() -> Result<()> {
    for program in BOTH {
        refuse(program).with_context(|| format!("{program:?}"))?;
    }
    Ok(())
}

/// A column of the database configures the file, and the option permits the server to create it.
fn configure_authority_file(program: Program) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let pki = Pki::new(&folder.path().join("pki"), &["source", "bootstrapping"])?;
    let (_source, port) = source(other(program), &pki.keys("source"), &[])?;
    let file = folder.path().join("bootstrapped.pem");
    let schema = r#"{"name":"Keys","version":"1.0.0","tables":{"SSL":{"isRoot":true,
        "columns":{"ca_cert":{"type":"string"},"bootstrap_ca_cert":{"type":"boolean"}}}}}"#;
    let [key, certificate, _] = pki.keys("bootstrapping").options();
    let database = Source::SchemaText(schema.to_owned());
    let server = |authority: &str| {
        let keys = [key.clone(), certificate.clone(), authority.to_owned()];
        let source_option = format!("relay:D:ssl:127.0.0.1:{port}");
        let server = start_with(program, &database, &keys, &[source_option])?;
        let row = serde_json::json!({"op": "insert", "table": "SSL",
            "row": {"ca_cert": file.display().to_string(), "bootstrap_ca_cert": true}});
        server.client()?.transact("Keys", &[row])?;
        anyhow::Ok(server)
    };
    // The server ignores the column `bootstrap_ca_cert`, which is for other programs.
    let without_bootstrap = server("--ca-cert=db:Keys,SSL,ca_cert")?;
    wait_for_line(
        &without_bootstrap,
        &["|ERR|", "bootstrapped.pem", "No such file"],
    )?;
    ensure!(!file.exists(), "the server created the file");
    let with_bootstrap = server("--bootstrap-ca-cert=db:Keys,SSL,ca_cert")?;
    wait_for_numbers(&with_bootstrap, &[1])?;
    ensure!(certificates(&file)? == certificates(&pki.authority())?);
    Ok(())
}

#[test]
fn database_configures_authority_file() -> Result<()> {
    for program in BOTH {
        configure_authority_file(program).with_context(|| format!("{program:?}"))?;
    }
    Ok(())
}
