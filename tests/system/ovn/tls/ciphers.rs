//! Lists of ciphers mean what they do in OpenSSL, and none of them locks all clients out.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use ovsdb_net::tls::cipher_list::{CIPHERS, select};
use test_harness::fixtures::tls_rows::{ctl_with_tls, with_tls_rows};
use test_harness::keys::{Authority, create_pki, with_tls};
use test_harness::node::Node;
use test_harness::process::output_of;
use test_harness::programs::require;
use test_harness::wait::{eventually, wait_for};

/// Each is tried alone, as an exclusion, and together with another group.
const NAMES: &str = "ALL DEFAULT COMPLEMENTOFDEFAULT COMPLEMENTOFALL HIGH MEDIUM LOW FIPS eNULL aNULL kRSA aRSA RSA \
    kDHE kEDH DH DHE EDH ADH kECDHE kEECDH ECDH ECDHE EECDH AECDH kECDH aECDH aECDSA ECDSA aDSS DSS PSK kECDHEPSK SRP \
    TLSv1.2 TLSv1.0 TLSv1 SSLv3 AES AES128 AES256 AESGCM AESCCM CBC CHACHA20 ARIA ARIAGCM CAMELLIA 3DES RC4 MD5 SHA \
    SHA1 SHA256 SHA384 AEAD high ECDHE-RSA-AES128-GCM-SHA256 ECDHE-ECDSA-CHACHA20-POLY1305 AES256-GCM-SHA384";

const LISTS: [&str; 20] = [
    "HIGH:!aNULL:!MD5",
    "DEFAULT:@SECLEVEL=2",
    "DEFAULT@SECLEVEL=2",
    "DEFAULT:!ECDHE-RSA-AES256-GCM-SHA384",
    "DEFAULT!aRSA",
    "kRSA:DEFAULT",
    "EECDH+AESGCM:EDH+AESGCM",
    "ECDH+AESGCM:ECDH+CHACHA20:!SHA1:!SHA256:!SHA384",
    "EECDH+aRSA+AES256,EECDH+ECDSA+AES128",
    "ALL;-aRSA AES128",
    "ALL:!aRSA:AES128",
    "!AES:ALL",
    "ALL!CHACHA20!aECDSA",
    "aECDSA:+aRSA:@STRENGTH",
    "ALL:!aRSA+UNKNOWN",
    "::AES256::",
    "SUITEB128",
    "SUITEB128ONLY",
    "SUITEB128C2",
    "SUITEB192:ALL",
];

#[test]
fn lists_select_the_same_ciphers_as_in_openssl() -> Result<()> {
    let openssl = require("openssl", "openssl")?;
    let of_names = NAMES
        .split_whitespace()
        .flat_map(|it| [it.to_owned(), format!("HIGH:!{it}"), format!("AES256+{it}")]);
    for list in of_names.chain(LISTS.map(str::to_owned)) {
        let output = Command::new(&openssl).args(["ciphers", &list]).output()?;
        let is_empty = String::from_utf8_lossy(&output.stderr).contains("no cipher match");
        ensure!(output.status.success() || is_empty, "{list}: {output:?}");
        let text = String::from_utf8(output.stdout)?;
        let theirs = BTreeSet::from_iter(text.trim().split(':'));
        let ours = select(&list);
        for (name, cipher) in CIPHERS {
            ensure!(
                ours.contains(&cipher) == theirs.contains(name),
                "{list}: {name}"
            );
        }
    }
    Ok(())
}

/// Returns the cipher that a client with all of them gets from the northbound port.
fn negotiate(node: &Node, port: u16, version: &str) -> Result<String> {
    let mut command = Command::new(require("openssl", "openssl")?);
    command
        .args([
            "s_client",
            version,
            "-key",
            "keys/key",
            "-cert",
            "keys/cert",
        ])
        .args(["-connect", &format!("127.0.0.1:{port}")])
        .current_dir(node.folder())
        .stdin(Stdio::null());
    let text = output_of(&mut command)?;
    let ciphers = text.lines().filter_map(|it| it.split_once("Cipher is "));
    Ok(ciphers.map(|(_, name)| name).collect())
}

/// Sets lists for a server with an RSA key, and finally replaces that key by one for which the list has no cipher.
fn check_fallback(has_own_keys: bool) -> Result<()> {
    let (mut node, port, _) = with_tls_rows(r#"{"target":"pssl:PORT"}"#)?;
    let keys = node.path("keys");
    Authority::new(&node.path("ca"))?.issue("rsa")?.put(&keys)?;
    if has_own_keys {
        node = with_tls(node, &keys);
    }
    node.start()?;
    let restrict = |node: &Node, list: &str| {
        let list = format!("ssl_ciphers=\"{list}\"");
        node.ctl("nb", &["set", "SSL", ".", "ssl_protocols=TLSv1.2", &list])
    };
    let expect = |node: &Node, cipher: &str| {
        wait_for(cipher, || {
            let found = negotiate(node, port, "-tls1_2");
            Ok(found.ok().filter(|it| it.contains(cipher)))
        })
    };
    for unusable in ["kRSA", "aECDSA"] {
        restrict(&node, unusable)?;
        node.wait_for_output("using the default ciphers")?;
        expect(&node, "ECDHE-RSA-AES256")?;
        restrict(&node, "aRSA+CHACHA20")?;
        expect(&node, "ECDHE-RSA-CHACHA20")?;
    }

    let elliptic = node.path("elliptic");
    create_pki(&elliptic)?;
    for name in ["key", "cert", "cacert"] {
        std::fs::rename(elliptic.join(name), keys.join(name))?;
    }
    expect(&node, "ECDHE-ECDSA")?;
    node.stop()?;
    node.start()?;
    eventually(|| ctl_with_tls(&[], &keys, "127.0.0.1", port, "ts-list"))?;
    ensure!(negotiate(&node, port, "-tls1_3").is_err());
    node.stop()
}

#[test]
fn list_without_a_cipher_for_the_key_of_the_row_is_ignored() -> Result<()> {
    check_fallback(false)
}

#[test]
fn list_without_a_cipher_for_the_key_of_the_settings_is_ignored() -> Result<()> {
    check_fallback(true)
}

#[test]
fn security_level_sets_the_minimum_strength_of_client_certificates() -> Result<()> {
    for has_own_keys in [false, true] {
        let (mut node, port, _) = with_tls_rows(r#"{"target":"pssl:PORT"}"#)?;
        let (elliptic, rsa) = (node.path("keys"), node.path("rsa"));
        create_pki(&elliptic)?;
        Authority::new(&node.path("ca"))?.issue("rsa")?.put(&rsa)?;
        let [one, other] = [&elliptic, &rsa].map(|it| it.join("cacert"));
        let both = std::fs::read_to_string(&one)? + &std::fs::read_to_string(&other)?;
        std::fs::write(one, &both)?;
        std::fs::write(other, both)?;
        if has_own_keys {
            node = with_tls(node, &elliptic);
        }
        node.start()?;
        for (level, admitted) in [(3, [true, false]), (5, [false, false]), (2, [true, true])] {
            let list = format!("ssl_ciphers=\"DEFAULT:@SECLEVEL={level}\"");
            node.ctl("nb", &["set", "SSL", ".", &list])?;
            wait_for(&list, || {
                let found = [&elliptic, &rsa]
                    .map(|keys| ctl_with_tls(&[], keys, "127.0.0.1", port, "ts-list").is_ok());
                Ok((found == admitted).then_some(()))
            })?;
        }
        node.wait_for_output("has a key that is too weak for @SECLEVEL=3")?;
        node.stop()?;
    }
    Ok(())
}
