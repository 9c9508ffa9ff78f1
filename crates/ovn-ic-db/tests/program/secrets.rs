//! Tests with TLS files in unsupported formats. The error names the cause, but never contains parts of a key.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::status::unwrapped;
use crate::tls::{create_pki, with_tls};
use test_harness::node::Node;
use test_harness::programs::tool;

/// Returns the Base64 text between the first and the last line of a PEM file.
pub fn body(pem: &str) -> String {
    pem.lines().filter(|line| !line.contains("-----")).collect()
}

/// Checks that an output contains no part of a key, neither as text nor as a list of bytes.
pub fn holds_nothing_of(said: &str, body: &str) -> Result<()> {
    let parts = (0..body.len() - 12).map(|start| &body[start..start + 12]);
    for part in parts {
        let bytes: Vec<String> = part.bytes().map(|byte| byte.to_string()).collect();
        let bytes = bytes.join(", ");
        ensure!(!said.contains(part) && !said.contains(&bytes), "{said}");
    }
    Ok(())
}

fn openssl(arguments: &str, directory: &Path) -> Result<()> {
    let mut command = Command::new("openssl");
    let output = command
        .args(arguments.split(' '))
        .current_dir(directory)
        .output()?;
    ensure!(output.status.success(), "{arguments}: {output:?}");
    Ok(())
}

#[test]
fn key_in_unsupported_format_is_not_printed() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let keys = directory.path().join("pki");
    create_pki(&keys)?;
    let pem = fs::read_to_string(keys.join("key"))?;
    let secret = body(&pem);
    let file = |name: &str, text: &str| fs::write(keys.join(name), text);
    file("one-line", &pem.replace('\n', ""))?;
    file("spaces", &pem.replace('\n', " "))?;
    file("letters", &pem.replace('\n', "\\n"))?;
    file("without-end", &pem[..pem.len() - 30])?;
    file("body", &secret)?;
    openssl("pkey -in key -outform DER -out der", &keys)?;
    openssl(
        "pkcs12 -export -inkey key -in cert -passout pass:x -out p12",
        &keys,
    )?;
    openssl("pkcs8 -topk8 -in key -passout pass:x -out encrypted", &keys)?;
    openssl(
        "ec -in key -aes128 -passout pass:x -out old-encrypted",
        &keys,
    )?;
    for (name, words) in [
        ("one-line", "all of it stands on one line"),
        ("spaces", "all of it stands on one line"),
        ("letters", "\\n as two letters"),
        ("without-end", "the file was cut off"),
        ("body", "its first and last line are missing"),
        ("der", "in DER form"),
        ("p12", "a PKCS#12 file"),
        ("encrypted", "it is encrypted"),
        ("old-encrypted", "it is encrypted"),
        (
            "cert",
            "it contains a certificate; check whether the key and the certificate are swapped",
        ),
    ] {
        let path = keys.join(name).display().to_string();
        for variable in [
            "OVN_IC_DB_PRIVATE_KEY",
            "OVN_IC_DB_CERTIFICATE",
            "OVN_IC_DB_CA_CERT",
        ] {
            if name == "cert" && variable != "OVN_IC_DB_PRIVATE_KEY" {
                continue;
            }
            let mut program = with_tls(Node::new()?, &keys).set(variable, &path);
            let (status, said) = program.run_to_end()?;
            ensure!(status == 1 && said.contains(&format!("{path}: ")), "{said}");
            ensure!(
                said.contains(words) || variable != "OVN_IC_DB_PRIVATE_KEY",
                "{words}: {said}"
            );
            holds_nothing_of(&said, &secret)?;
        }
    }
    let swapped = keys.join("key").display().to_string();
    let mut program = with_tls(Node::new()?, &keys).set("OVN_IC_DB_CERTIFICATE", &swapped);
    let (_, said) = program.run_to_end()?;
    ensure!(
        said.contains("it contains a private key; check whether"),
        "{said}"
    );
    Ok(())
}

#[test]
fn key_given_as_an_argument_is_not_printed() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let keys = directory.path().join("pki");
    create_pki(&keys)?;
    let pem = fs::read_to_string(keys.join("key"))?;
    let secret = body(&pem);
    let name = keys.join("key").display().to_string();
    for text in [&pem, &pem.replace('\n', "\\n"), &secret] {
        for variable in [
            "OVN_IC_DB_PRIVATE_KEY",
            "OVN_DBDIR",
            "TS_CIDR",
            "OVN_IC_DB_SB_RAFT_PORT",
        ] {
            let mut program = with_tls(Node::new()?, &keys).set(variable, text);
            let (status, said) = program.run_to_end()?;
            ensure!(
                status == 2 && said.contains(&format!("{variable}=(PEM text): ")),
                "{said}"
            );
            holds_nothing_of(&said, &secret)?;
        }
        // Arguments that expect a file, a server or a number.
        for arguments in [
            &["status", "--nb=tcp:[::1]:1", "--sb=tcp:[::1]:1", "-p", text][..],
            &[
                "status",
                "--nb=ssl:[::1]:1",
                "--sb=ssl:[::1]:1",
                &format!("--private-key={text}"),
            ],
            &["status", "--nb", text, "--sb", text],
            &["status", "--timeout", text],
            &["health", text],
            &["check", text],
            &["backup", "--run-dir", text, "there"],
            &["ovsdb-server", text],
            &[
                "ovsdb-server",
                "--private-key",
                text,
                "--remote=pssl:0:::1",
                "none.db",
            ],
        ] {
            let program = Node::new()?.set("OVS_RUNDIR", &keys.display().to_string());
            let (status, said) = program.arguments(arguments).run_to_end()?;
            ensure!(status != 0, "{arguments:?}: {said}");
            holds_nothing_of(&said, &secret).with_context(|| arguments[0].to_owned())?;
        }
    }
    // A file with a key instead of a database or a configuration.
    fs::write(keys.join("line"), &secret)?;
    let line = keys.join("line").display().to_string();
    for arguments in [
        &["check", name.as_str(), &line][..],
        &["ovsdb-server", &line],
        &["ovsdb-server", &format!("--config-file={line}")],
    ] {
        let program = Node::new()?.set("OVS_RUNDIR", &keys.display().to_string());
        let (_, said) = program.arguments(arguments).run_to_end()?;
        ensure!(said.contains(&line), "{said}");
        holds_nothing_of(&said, &secret)?;
    }
    Ok(())
}

#[test]
fn unusable_renewed_key_is_not_logged() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let keys = directory.path().join("pki");
    create_pki(&keys)?;
    let pem = fs::read_to_string(keys.join("key"))?;
    let mut program = with_tls(Node::new()?, &keys);
    program.start()?;
    fs::write(keys.join("key"), pem.replace('\n', ""))?;
    program.wait("the cause", |program| {
        Ok(program.said().contains("stands on one line").then_some(()))
    })?;
    let log = |db: &str| fs::read_to_string(program.path(&format!("log/ovsdb-server-ic-{db}.log")));
    let run = program.path("run").display().to_string();
    let status = tool_of_ours(&["status", "--all", "--run-dir", &run])?;
    ensure!(
        unwrapped(&status).contains("stands on one line"),
        "{status}"
    );
    let said = [program.said(), log("nb")?, log("sb")?, status].join("\n");
    holds_nothing_of(&said, &body(&pem))?;
    program.stop()
}

fn tool_of_ours(arguments: &[&str]) -> Result<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"))
        .args(arguments)
        .output()?;
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn ca_bundles_are_read_completely() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [keys, other] = ["pki", "other"].map(|name| directory.path().join(name));
    create_pki(&keys)?;
    create_pki(&other)?;
    let own = fs::read_to_string(keys.join("cacert"))?;
    let second = fs::read_to_string(other.join("cacert"))?;
    for bundle in [
        format!("\u{feff}{second}{own}"),
        format!("{second}\u{feff}{own}"),
        format!("{}{own}", second.trim_end()),
    ] {
        fs::write(keys.join("cacert"), bundle)?;
        let mut program = with_tls(Node::new()?, &keys);
        program.start()?;
        let said = program.wait_for_output("TLS is on")?;
        let line = said
            .lines()
            .find(|line| line.contains("TLS is on"))
            .context("a line")?;
        ensure!(
            line.contains("; 2 CAs, \"") && line.matches(" until ").count() == 3,
            "{line}"
        );
        // Certificates of both CAs are accepted.
        let remote = format!("ssl:127.0.0.1:{}", program.port("nb")?);
        for keys in [&keys, &other] {
            let at = |name: &str| keys.join(name).display().to_string();
            let [key, certificate] = ["key", "cert"].map(at);
            let authority = directory.path().join("trusted");
            fs::write(&authority, &own)?;
            let authority = authority.display().to_string();
            let names = tool(
                "ovsdb-client",
                [
                    "-p",
                    &key,
                    "-c",
                    &certificate,
                    "-C",
                    &authority,
                    "list-dbs",
                    &remote,
                ],
            )?;
            ensure!(names.contains("OVN_IC_Northbound"), "{names}");
        }
        program.stop()?;
    }
    Ok(())
}
