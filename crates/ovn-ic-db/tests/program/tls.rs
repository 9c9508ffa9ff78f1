//! Tests of TLS at the program's start.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use rcgen::{CertificateParams, KeyPair};
use test_harness::cli::Cli;
use test_harness::client::Client;
use test_harness::fixtures::tls_rows::{serves_plain, with_tls_rows};
use test_harness::keys::{create_pki, with_tls};
use test_harness::node::{Node, clustered_database};
use test_harness::ports::free_port;

#[test]
fn own_certificate_of_another_ca_is_a_warning() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (own, other) = (directory.path().join("own"), directory.path().join("other"));
    create_pki(&own)?;
    create_pki(&other)?;
    fs::copy(other.join("cacert"), own.join("cacert"))?;
    let mut program = with_tls(Node::new()?, &own);
    program.start()?;
    program.wait_for_output("reject this program's certificate")?;
    program.stop()
}

#[test]
fn unusable_tls_files_fail_start_with_advice() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (good, other) = (
        directory.path().join("good"),
        directory.path().join("other"),
    );
    create_pki(&good)?;
    create_pki(&other)?;
    let (old_key, expired) = (
        directory.path().join("old-key"),
        directory.path().join("expired"),
    );
    let (pair, mut params) = (KeyPair::generate()?, CertificateParams::default());
    params.not_after = rcgen::date_time_ymd(2021, 1, 1);
    fs::write(&old_key, pair.serialize_pem())?;
    fs::write(&expired, params.self_signed(&pair)?.pem())?;
    let broken = directory.path().join("broken");
    let encrypted = directory.path().join("encrypted");
    fs::write(
        &broken,
        "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
    )?;
    fs::write(
        &encrypted,
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n",
    )?;
    let missing = directory.path().join("missing");
    let (key, certificate, authorities) =
        (good.join("key"), good.join("cert"), good.join("cacert"));
    let cases: [([&PathBuf; 3], &str); 8] = [
        (
            [&missing, &certificate, &authorities],
            "the private key cannot be read: No such file",
        ),
        (
            [&key, &missing, &authorities],
            "the certificate cannot be read: No such file",
        ),
        (
            [&key, &certificate, &missing],
            "the CA certificate cannot be read",
        ),
        (
            [&other.join("key"), &certificate, &authorities],
            "is not the key of the certificate in",
        ),
        (
            [&certificate, &certificate, &authorities],
            "is not the private key in PEM form",
        ),
        ([&encrypted, &certificate, &authorities], "it is encrypted"),
        (
            [&key, &broken, &authorities],
            "is not the certificate in PEM form",
        ),
        ([&old_key, &expired, &authorities], "expired on Jan  1"),
    ];
    for ([key, certificate, authorities], words) in cases {
        let mut program = Node::new()?
            .set("ENABLE_SSL", "true")
            .set("OVN_IC_DB_PLAINTEXT", "refuse")
            .set("OVN_IC_DB_PRIVATE_KEY", &key.display().to_string())
            .set("OVN_IC_DB_CERTIFICATE", &certificate.display().to_string())
            .set("OVN_IC_DB_CA_CERT", &authorities.display().to_string());
        let (status, said) = program.run_to_end()?;
        ensure!(status == 1 && said.contains(words), "{words}: {said}");
        ensure!(
            said.contains("--private-key, --certificate and --ca-cert"),
            "{said}"
        );
        ensure!(!program.path("db").exists() && !program.path("run").exists());
    }
    // The default paths.
    let (status, said) = Node::new()?.set("ENABLE_SSL", "true").run_to_end()?;
    ensure!(status == 1 && said.contains("/var/run/tls/key: "), "{said}");
    Ok(())
}

#[test]
fn command_with_keys_uses_only_tls() -> Result<()> {
    let keys = tempfile::tempdir()?;
    let own = keys.path().join("own");
    create_pki(&own)?;
    create_pki(&keys.path().join("other"))?;
    // `--host` would need the default ports.
    let remote_cli = |program: &mut Node| {
        let cli = Cli::new().at(keys.path()).set("OVN_RUNDIR", keys.path());
        let mut cli = cli.set("NODE_IPS", "127.0.0.1");
        for variable in ["OVN_IC_DB_NB_PORT", "OVN_IC_DB_SB_PORT"] {
            let port = free_port()?.to_string();
            program.set_variable(variable, &port);
            cli = cli.set(variable, port);
        }
        program.start().map(|()| cli)
    };
    let server = || anyhow::Ok(Node::new()?.arguments(&["run"]));
    let trusting = |ca| format!("status -p own/key -c own/cert -C {ca}/cacert");

    let mut strict = with_tls(server()?, &own).set("OVN_IC_DB_PLAINTEXT", "refuse");
    let cli = remote_cli(&mut strict)?;
    cli.wait(&trusting("own"), 0, "Northbound")?;
    cli.wait("status", 1, "If the server requires TLS")?;
    remote_cli(&mut with_tls(server()?, &own))?.wait(&trusting("other"), 1, "certificate")?;
    let mut plain = server()?;
    let cli = remote_cli(&mut plain)?;
    cli.wait("status", 0, "Northbound")?;
    cli.wait(&trusting("own"), 1, "use only TLS")?;
    Ok(())
}

/// Creates the file of a cluster's first member with an old schema.
fn cluster_file(program: &Node, db: &str, scheme: &str) -> Result<()> {
    let address = format!("{scheme}:127.0.0.1:{}", free_port()?);
    clustered_database(&program.database(db)?, db, &address)
}

#[test]
fn clusters_keep_the_scheme_of_their_addresses() -> Result<()> {
    let keys = tempfile::tempdir()?;
    let keys = keys.path().join("pki");
    create_pki(&keys)?;
    for scheme in ["tcp", "ssl"] {
        let mut program = with_tls(Node::new()?, &keys);
        cluster_file(&program, "nb", scheme)?;
        cluster_file(&program, "sb", scheme)?;
        program.start()?;
        let status = program.wait("a leader", |program| {
            let status = program.control("nb", &["cluster/status", "OVN_IC_Northbound"])?;
            Ok(status.contains("Role: leader").then_some(status))
        })?;
        let address = format!("Address: {scheme}:127.0.0.1:");
        ensure!(status.contains(&address), "{status}");
        program.stop()?;
        let said = program.said();
        ensure!(
            said.contains("NOT encrypted") == (scheme == "tcp"),
            "{said}"
        );
    }
    let mut program = Node::new()?;
    cluster_file(&program, "nb", "ssl")?;
    let before = fs::read(program.database("nb")?)?;
    let (status, said) = program.run_to_end()?;
    ensure!(
        status == 1 && said.contains("set ENABLE_SSL=true"),
        "{said}"
    );
    ensure!(fs::read(program.database("nb")?)? == before);
    Ok(())
}

#[test]
fn unreadable_keys_fail_the_start_and_change_nothing() -> Result<()> {
    let (mut program, nb, _) = with_tls_rows(r#"{"target":"pssl:PORT:[::]"}"#)?;
    let before = fs::read(program.database("nb")?)?;
    let (status, said) = program.run_to_end()?;
    ensure!(status == 1, "{said}");
    for words in ["keys/", "cannot be read", "OVN_IC_DB_PLAINTEXT=allow"] {
        ensure!(said.contains(words), "{said}");
    }
    ensure!(fs::read(program.database("nb")?)? == before && !program.database("sb")?.exists());

    let mut program = program.set("ENABLE_SSL", "false");
    ensure!(program.run_to_end()?.0 == 1);
    let mut program = program.set("OVN_IC_DB_PLAINTEXT", "allow");
    program.start()?;
    ensure!(serves_plain("nb", Client::tcp(([127, 0, 0, 1], nb).into())));
    program.stop()
}

#[test]
fn keys_of_the_settings_do_not_override_the_rows() -> Result<()> {
    let (program, nb, sb) = with_tls_rows(r#"{"target":"pssl:PORT"}"#)?;
    let is_open = |db, port| serves_plain(db, Client::tcp(([127, 0, 0, 1], port).into()));
    let keys = program.path("own");
    create_pki(&keys)?;
    let mut program = with_tls(program, &keys);
    program.start()?;
    ensure!(!is_open("nb", nb) && is_open("sb", sb));
    // These keys need no row `SSL`.
    program.init_with_connection("sb", &format!("pssl:{sb}"))?;
    program.wait(
        "the closed port",
        |_| Ok((!is_open("sb", sb)).then_some(())),
    )?;
    // The port closes at once, but outlasts its rows only once the server has examined them.
    program.wait_for_log("sb", "refuses clients without TLS")?;
    let remove = serde_json::json!({"op": "update", "table": "IC_SB_Global", "where": [],
        "row": {"connections": ["set", []]}});
    program.transact("sb", &[remove])?;
    program
        .cli()
        .wait_shown("doctor --format json", "tls-opening-southbound")?;
    ensure!(!is_open("sb", sb));
    program.stop()?;

    let mut program = program.set("OVN_IC_DB_PLAINTEXT", "allow");
    program.start()?;
    ensure!(is_open("nb", nb));
    program.stop()
}

#[test]
fn member_without_keys_keeps_its_port_closed_until_it_has_them() -> Result<()> {
    let (program, nb, _) = with_tls_rows(r#"{"target":"pssl:PORT:[::]"}"#)?;
    let is_open = || serves_plain("nb", Client::tcp(([127, 0, 0, 1], nb).into()));
    let mut program = program.single_member()?.set("OVN_IC_DB_PLAINTEXT", "allow");
    program.start()?;
    program.cli().wait("health", 0, "healthy")?;
    ensure!(is_open());
    // A plain remote on loopback is of no use to zones.
    let local = [
        serde_json::json!({"op": "insert", "table": "Connection", "uuid-name": "c",
            "row": {"target": format!("ptcp:{nb}:127.0.0.2")}}),
        serde_json::json!({"op": "mutate", "table": "IC_NB_Global", "where": [],
            "mutations": [["connections", "insert", ["named-uuid", "c"]]]}),
    ];
    let results = program
        .client("nb")?
        .transact("OVN_IC_Northbound", &local)?;
    ensure!(
        results.len() == 2 && results[1]["count"] == 1,
        "{results:?}"
    );
    program.stop()?;

    let mut program = program
        .unset("OVN_IC_DB_PLAINTEXT")
        .set("ENABLE_SSL", "false");
    program.start()?;
    program
        .cli()
        .wait("health", 1, "the private key cannot be read")?;
    for probe in ["health --may-wait", "health --alive"] {
        program.cli().wait(probe, 0, "is closed")?;
    }
    program
        .cli()
        .wait_shown("doctor --format json", "port_closed")?;
    program.add_switch("written")?;
    ensure!(!is_open());
    create_pki(&program.path("keys"))?;
    program.cli().wait("health", 0, "healthy")?;
    ensure!(!is_open());
    program.stop()
}
