//! Tests of the program's own key and certificate chain.

use std::fs;
use std::sync::Arc;

use ovsdb_fixtures::tls::chains::now;
use ovsdb_fixtures::tls::connected_sockets;
use ovsdb_net::tls::{Files, Tls};
use test_harness::wait::DEADLINE;

use super::pki::{CA, Issued, PEER, VERSION_1, bundle, private_key, request};

/// Loads a chain, which begins with the own certificate.
fn load(trusted: &[&Issued], chain: &[&Issued]) -> Arc<Tls> {
    let dir = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &str| {
        fs::write(dir.path().join(name), text).expect("written");
        dir.path().join(name)
    };
    let files = Files {
        key: write("key", &chain[0].key),
        certificate: write("cert", &bundle(chain)),
        authorities: write("cacert", &bundle(trusted)),
        peer_authorities: None,
        bootstrap: false,
    };
    Tls::load(files).expect("keys")
}

#[test]
fn faults_of_the_own_files_are_warnings() {
    let warnings = |trusted: &[&Issued], chain: &[&Issued]| {
        let keys = load(trusted, chain).current();
        keys.chain_warnings(now()).join("\n")
    };
    let root = request("root", &[CA, "nameConstraints=permitted;DNS:zones.test"]).self_signed();
    let between = request("between", &[CA]).by(&root);
    let own = request("a.zones.test", &[PEER]).by(&between);
    let alone = request("alone", &[PEER]).self_signed();
    assert_eq!(warnings(&[&root, &alone], &[&own, &between]), "");
    assert_eq!(warnings(&[&alone], &[&alone]), "");

    let outside = request("a.web.test", &[PEER]).by(&root);
    let server = request("a", &["extendedKeyUsage=serverAuth"]).by(&root);
    let expired = request("between", &[CA]).key(&between.key);
    let expired = expired.expired().by(&root);
    let strange = request("strange", &[CA, "1.2.3.4=critical,DER:0500"]).self_signed();
    let weak = private_key("-algorithm RSA -pkeyopt rsa_keygen_bits:1024");
    let weak = request("weak", &[CA]).key(&weak).self_signed();
    let chain = [&own, &between];
    for (said, words) in [
        (warnings(&[&root], &[&own]), "not trusted here"),
        (warnings(&[&root], &[&outside]), "DNS name \"a.web.test\""),
        (warnings(&[&root], &[&own, &expired]), "between\" expired"),
        (warnings(&[&root], &[&server]), "when it connects to them"),
        (warnings(&[&root, &strange], &chain), "through \"CN=strange"),
        (warnings(&[&root, &weak], &chain), "unsupported key"),
    ] {
        assert!(said.contains(words), "{words}: {said}");
    }
}

#[tokio::test]
async fn listed_keys_work_for_both_ends() {
    let root = request("root", &[CA]).self_signed();
    for options in [
        "EC -pkeyopt ec_paramgen_curve:P-384",
        "EC -pkeyopt ec_paramgen_curve:P-521",
        "ED25519",
        "RSA -pkeyopt rsa_keygen_bits:4352",
    ] {
        let key = private_key(&format!("-algorithm {options}"));
        let own = request("a", &[VERSION_1]).key(&key).by(&root);
        let tls = load(&[&root], &[&own]);
        let (client, server) = connected_sockets().await;
        let connect = tls.connect("127.0.0.1", client, DEADLINE);
        let (client, server) = tokio::join!(connect, tls.accept(server, DEADLINE));
        client.expect(options);
        server.expect(options);
    }
}
