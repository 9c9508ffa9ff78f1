//! Tests that `config check` names the zones that the next start would refuse.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use ovsdb_net::address::Address;
use ovsdb_net::client::{self, keys};
use ovsdb_net::tls::{Files, Tls};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, Variables, Wiring};
use test_harness::keys::{create_pki, tls_variables, with_tls};
use test_harness::node::Node;
use test_harness::ovn_ic::MockOvnIc;
use test_harness::world::Side;
use tokio::runtime::Runtime;

use crate::cluster_commands::LONG_TIMER;

const REFUSAL: &str = "warning: the next start would refuse";

#[test]
fn node_tool_looks_for_the_words_of_the_warning() {
    let script = include_str!("../../../../packaging/ovn-ic-db-node");
    assert!(script.contains(&format!("*'{REFUSAL} '*) objection=yes")));
}

#[test]
fn plaintext_zone_at_another_member_is_named() -> Result<()> {
    let directory = tempfile::tempdir()?;
    create_pki(directory.path())?;
    let tls = tls_variables(directory.path());
    let mut cluster = Cluster::new(&Options {
        election_timer: LONG_TIMER,
        variables: Variables::new(move |_, _| tls.clone()),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    for node in 0..3 {
        cluster.launch_with(node, &format!("NODE_IPS=@0,@1,@2 LOCAL_IP=@{node}"))?;
    }
    cluster.wait_for_members(&[0, 1, 2])?;
    let leader = cluster.wait_for_leader(Side::Southbound, |_| true)?;
    let connect = |side: &str| -> Result<_> {
        let address = format!("@{leader}:{}", cluster.node(leader).port(side)?);
        Ok(Client::tcp(cluster.addressed(&address).parse()?)?)
    };
    let mut zone = MockOvnIc::new(connect("nb")?, connect("sb")?)?;
    zone.transact(
        "az1",
        &[json!({"op": "insert", "table": "Availability_Zone", "row": {"name": "az1"}})],
    )?;

    let cli = cluster.node((leader + 1) % 3).container_cli();
    let said = cli.wait(
        "config check --plaintext refuse",
        0,
        &format!("{REFUSAL} zone az1 at "),
    )?;
    ensure!(
        said.matches(REFUSAL).count() == 1 && said.contains("OVN_IC_DB_PLAINTEXT=allow keeps it"),
        "{said}"
    );
    let said = cli.wait("config check", 0, "would succeed")?;
    ensure!(!said.contains(REFUSAL), "{said}");
    Ok(())
}

/// Creates a certificate of a CA, or a self-signed one without `issuer`. Returns it with what can sign further ones.
fn certificate(
    name: &str,
    is_authority: bool,
    issuer: Option<&Issuer<'_, KeyPair>>,
) -> Result<(String, Issuer<'static, KeyPair>)> {
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate()?);
    params.distinguished_name.push(DnType::CommonName, name);
    if is_authority {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    let signed = match issuer {
        Some(issuer) => params.signed_by(&key, issuer)?,
        None => params.self_signed(&key)?,
    };
    Ok((signed.pem(), Issuer::new(params, key)))
}

fn write_keys(directory: &Path, key: &KeyPair, chain: &str, authorities: &str) -> Result<Files> {
    fs::create_dir(directory)?;
    let [key_file, cert, cacert] = ["key", "cert", "cacert"].map(|it| directory.join(it));
    fs::write(&key_file, key.serialize_pem())?;
    fs::write(&cert, chain)?;
    fs::write(&cacert, authorities)?;
    Ok(Files {
        key: key_file,
        certificate: cert,
        authorities: cacert,
        peer_authorities: None,
        bootstrap: false,
    })
}

#[test]
fn client_is_named_only_if_its_chain_is_no_longer_trusted() -> Result<()> {
    // Both CAs have the same name, and the client's certificate is from an intermediate of the old one.
    let ((old_pem, old), (new_pem, new)) = (
        certificate("ca", true, None)?,
        certificate("ca", true, None)?,
    );
    let (middle_pem, middle) = certificate("middle", true, Some(&old))?;
    let (client_pem, client) = certificate("az1", false, Some(&middle))?;
    let (server_pem, server) = certificate("server", false, Some(&new))?;
    let node = Node::new()?;
    let (own, both) = (node.path("tls"), old_pem + &new_pem);
    write_keys(&own, server.key(), &server_pem, &both)?;
    let files = write_keys(
        &node.path("az1"),
        client.key(),
        &(client_pem + &middle_pem),
        &new_pem,
    )?;
    let mut node = with_tls(node, &own);
    node.start()?;

    let (runtime, port) = (Runtime::new()?, node.port("nb")?);
    keys::share_for_port(port, Tls::load(files)?.into());
    let address: Address = format!("ssl:127.0.0.1:{port}").parse()?;
    let mut session = runtime.block_on(client::Client::connect(&address))?;
    let monitor = json!([Side::Northbound.database(), 1, {"Transit_Switch": {}}]).to_string();
    runtime.block_on(session.call("monitor", &monitor))?;
    let mut check = |variables: &str, expected: Option<&str>| -> Result<()> {
        // The call answers the server's probes.
        runtime.block_on(session.call("echo", "[]"))?;
        let line = format!("{variables} ovn-ic-db config check --nb-port=0 --sb-port=0");
        let (status, said) = node.container_cli().shell(&line)?;
        ensure!(
            status == 0 && said.contains(REFUSAL) == expected.is_some(),
            "{said}"
        );
        ensure!(said.contains(expected.unwrap_or_default()), "{said}");
        Ok(())
    };
    check("", None)?;
    check("OVN_IC_DB_PLAINTEXT=refuse", None)?;
    check(
        "ENABLE_SSL=false",
        Some("ENABLE_SSL=true with the keys keeps it"),
    )?;
    fs::write(own.join("cacert"), new_pem)?;
    check("", Some("is not trusted, \"CN=middle\"; adding that CA to"))
}
