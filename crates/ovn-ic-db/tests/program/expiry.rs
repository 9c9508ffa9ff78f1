//! Tests of nodes whose certificate or CA has expired or is not valid yet.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, Variables, Wiring};
use test_harness::fixtures::tls_rows::{serves_plain, with_tls_rows};
use test_harness::keys::{tls_variables, with_tls};
use test_harness::node::Node;

const PAST: i32 = 2021;
const FUTURE: i32 = 4000;

/// Writes the three files, with a certificate and a CA that expire in these years.
fn write_keys(directory: &Path, certificate_end: i32, authority_end: i32) -> Result<()> {
    write_keys_for(directory, 2000..certificate_end, 2000..authority_end)
}

/// Writes the three files, with a certificate and a CA that are valid in these years.
fn write_keys_for(directory: &Path, own_years: Range<i32>, ca_years: Range<i32>) -> Result<()> {
    write_keys_with(directory, &params("node", own_years), ca_years)
}

fn params(name: &str, years: Range<i32>) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = rcgen::date_time_ymd(years.start, 1, 1);
    params.not_after = rcgen::date_time_ymd(years.end, 1, 1);
    params
}

fn write_keys_with(directory: &Path, own: &CertificateParams, ca_years: Range<i32>) -> Result<()> {
    let (authority_key, key) = (KeyPair::generate()?, KeyPair::generate()?);
    let mut authority = params("ca", ca_years);
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    fs::create_dir_all(directory)?;
    let pem = authority.self_signed(&authority_key)?.pem();
    fs::write(directory.join("cacert"), pem)?;
    let issuer = Issuer::new(authority, authority_key);
    let pem = own.signed_by(&key, &issuer)?.pem();
    fs::write(directory.join("cert"), pem)?;
    Ok(fs::write(directory.join("key"), key.serialize_pem())?)
}

#[test]
fn certificate_for_a_day_warns_only_in_its_last_quarter() -> Result<()> {
    let keys = tempfile::tempdir()?;
    let hours = |count: u64| Duration::from_secs(count * 3600);
    let issue = |age| {
        let mut own = params("node", PAST..FUTURE);
        own.not_before = (SystemTime::now() - hours(age)).into();
        own.not_after = own.not_before + hours(24);
        write_keys_with(keys.path(), &own, PAST..FUTURE)
    };
    issue(19)?;
    let mut node = with_tls(Node::new()?, keys.path());
    node.start()?;
    node.wait_for_output("expires in 4 hours")?;
    node.cli().wait("doctor", 3, "expires in 4 h")?;
    issue(16)?;
    node.cli()
        .wait("doctor", 0, "No server's certificate is due for renewal")?;
    node.stop()
}

#[test]
fn cluster_serves_plaintext_and_answers_commands() -> Result<()> {
    let keys = tempfile::tempdir()?;
    write_keys(keys.path(), PAST, FUTURE)?;
    let variables = tls_variables(keys.path());
    let mut cluster = Cluster::new(&Options {
        variables: Variables::new(move |_, _| variables.clone()),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    for node in 0..3 {
        let settings = format!("NODE_IPS=@0,@1,@2 LOCAL_IP=@{node} OVN_IC_DB_RAFT_TLS=false");
        cluster.launch_with(node, &settings)?;
    }
    cluster.wait_for_members(&[0, 1, 2])?;
    cluster.wait(0, "doctor", 1, "has expired")?;
    cluster.wait(0, "status", 0, "through its Unix sockets")?;
    cluster.expect(0, "status --host @1", 2, "expired on")?;
    cluster.node_mut(2).kill9();
    cluster.wait(0, "cluster ok-to-stop", 1, "@2: not connected")?;
    Ok(())
}

#[test]
fn expired_ca_is_critical_and_protects_a_running_server_until_it_is_renewed() -> Result<()> {
    let keys = tempfile::tempdir()?;
    write_keys(keys.path(), FUTURE, PAST)?;
    let mut node = with_tls(Node::new()?, keys.path());
    let cli = node.container_cli().at(node.folder());
    cli.expect("config check --nb-port=0 --sb-port=0", 1, "expired on")?;

    let mut settings = tls_variables(keys.path());
    for (name, folder) in [
        ("OVN_DBDIR", "db"),
        ("OVN_RUNDIR", "run"),
        ("OVN_LOGDIR", "log"),
    ] {
        settings.push((name.to_owned(), node.path(folder).display().to_string()));
    }
    let lines = settings
        .iter()
        .map(|(name, value)| format!("{name}={value}\n"));
    let ports = "OVN_IC_DB_NB_PORT=0\nOVN_IC_DB_SB_PORT=0\nOVN_IC_DB_HTTP=\n";
    fs::write(node.path("file"), lines.collect::<String>() + ports)?;
    cli.expect(
        "node-helper file check stopped",
        0,
        "only connections without TLS",
    )?;
    cli.expect("node-helper file check running", 1, "stop the server first")?;
    let failing = "node-helper file check running STATUS=restarting";
    cli.expect(failing, 0, "only connections without TLS")?;

    node.start()?;
    cli.wait("health", 0, "healthy")?;
    cli.wait("doctor", 1, "The CA certificate of member")?;
    cli.expect("node-helper file check stopped", 1, "stop the server first")?;
    write_keys(keys.path(), FUTURE, FUTURE)?;
    node.wait_for_output("certificates reloaded")?;
    cli.wait("doctor", 0, "")?;
    write_keys(keys.path(), PAST, FUTURE)?;
    node.wait_for_output("renew it; the old ones stay in use")?;
    node.stop()
}

#[test]
fn keys_of_rows_may_have_expired_only_if_the_port_accepts_plaintext() -> Result<()> {
    let (mut node, port, _) = with_tls_rows(r#"{"target":"pssl:PORT:[::]"}"#)?;
    write_keys(&node.path("keys"), PAST, FUTURE)?;
    let (status, said) = node.run_to_end()?;
    ensure!(status == 1 && said.contains("expired on"), "{said}");

    let mut node = node.set("OVN_IC_DB_PLAINTEXT", "allow");
    node.start()?;
    node.wait_for_output("TLS is on by the row SSL")?;
    ensure!(serves_plain(
        "nb",
        Client::tcp(([127, 0, 0, 1], port).into())
    ));
    node.cli().wait("doctor", 1, "has expired")?;
    node.stop()
}

#[test]
fn future_certificate_is_accepted_only_at_a_start_with_plaintext() -> Result<()> {
    let keys = tempfile::tempdir()?;
    let write_future = || write_keys_for(keys.path(), 3000..FUTURE, 3000..FUTURE);
    write_future()?;
    let mut node = with_tls(Node::new()?, keys.path()).set("OVN_IC_DB_PLAINTEXT", "refuse");
    let (status, said) = node.run_to_end()?;
    ensure!(status == 1 && said.contains("not valid before"), "{said}");

    node.set_variable("OVN_IC_DB_PLAINTEXT", "allow");
    node.start()?;
    let client = Client::tcp(([127, 0, 0, 1], node.port("nb")?).into());
    ensure!(serves_plain("nb", client));
    node.cli().wait("doctor", 1, "is not valid yet")?;
    write_keys(keys.path(), FUTURE, FUTURE)?;
    node.cli().wait("doctor", 0, "")?;
    write_future()?;
    node.wait_for_output("renew the certificate; the old ones stay in use")?;
    node.stop()
}
