//! Tests with keys in the wrong place. The error names the cause, but never contains parts of a key.

use std::fs;

use anyhow::{Context, Result, ensure};
use test_harness::cli::Cli;
use test_harness::keys::{create_pki, holds_nothing_of, pem_body, with_tls};
use test_harness::node::Node;
use test_harness::ports::free_port;
use test_harness::text::unwrapped;

#[test]
fn key_given_as_an_argument_is_not_printed() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let keys = directory.path().join("pki");
    create_pki(&keys)?;
    let pem = fs::read_to_string(keys.join("key"))?;
    let secret = pem_body(&pem);
    let cli = Cli::new().at(&keys).set("OVS_RUNDIR", &keys);
    let port = free_port()?;
    let [tcp, ssl] = ["tcp", "ssl"].map(|scheme| format!("{scheme}:127.0.0.1:{port}"));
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
            &["status", "--nb", &tcp, "--sb", &tcp, "-p", text][..],
            &[
                "status",
                "--nb",
                &ssl,
                "--sb",
                &ssl,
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
            let (status, said) = cli.output("", arguments)?.merged();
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
        let (_, said) = cli.output("", arguments)?.merged();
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
    let (_, status) = program.cli().run("status --all")?;
    ensure!(
        unwrapped(&status).contains("stands on one line"),
        "{status}"
    );
    let said = [program.said(), log("nb")?, log("sb")?, status].join("\n");
    holds_nothing_of(&said, &pem_body(&pem))?;
    program.stop()
}
