//! Compares the result for each chain with `openssl verify`, as `ovsdb-server` uses OpenSSL.

mod own;
mod pki;
mod random;
mod shapes;

use std::fs;
use std::path::Path;
use std::process::Command;

use ovsdb_fixtures::tls::chains::{CertifiedIssuer, authority, below, check, params, root};
use ovsdb_net::tls::CertificateRejection;
use ovsdb_net::tls::chain::Purpose;
use rcgen::{
    CertificateParams, CustomExtension, ExtendedKeyUsagePurpose, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P384_SHA384, PKCS_ED25519,
};
use test_harness::process::output_of;
use test_harness::programs::require;

/// Runs `openssl` in a directory, with the words of `line` as its arguments.
fn openssl(dir: &Path, line: &str) -> anyhow::Result<String> {
    let mut command = Command::new(require("openssl", "openssl").unwrap());
    output_of(command.args(line.split_whitespace()).current_dir(dir))
}

/// Returns whether OpenSSL accepts a chain, and its output.
fn ask_openssl(trusted: &str, others: &str, own: &str, purpose: Purpose) -> (bool, String) {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    fs::write(dir.join("ca"), trusted).expect("written");
    fs::write(dir.join("own"), own).expect("written");
    let purpose_name = match purpose {
        Purpose::Client => "sslclient",
        Purpose::Server => "sslserver",
    };
    let mut line = format!("verify -purpose {purpose_name} -no-CApath -CAfile ca");
    if !others.is_empty() {
        fs::write(dir.join("others"), others).expect("written");
        line += " -untrusted others";
    }
    let result = openssl(dir, &(line + " own"));
    (
        result.is_ok(),
        result.unwrap_or_else(|error| error.to_string()),
    )
}

/// Checks that OpenSSL and `ovsdb-net` agree, and returns the result of `ovsdb-net`.
fn check_with_openssl(
    trusted: &str,
    others: &str,
    own: &str,
    purpose: Purpose,
) -> Result<(), CertificateRejection> {
    let (openssl_accepts, said) = ask_openssl(trusted, others, own, purpose);
    let result = check(trusted, others, own, purpose);
    assert_eq!(
        result.is_ok(),
        openssl_accepts,
        "{result:?} {said}\ntrusted:\n{trusted}sent:\n{own}{others}"
    );
    result
}

fn client(trusted: &str, others: &str, own: &str) -> Result<(), String> {
    check_with_openssl(trusted, others, own, Purpose::Client)
        .map_err(|rejection| rejection.to_string())
}

#[track_caller]
fn assert_rejected(result: Result<(), String>, words: &str) {
    let said = result.expect_err(words);
    assert!(said.contains(words), "{said}");
}

#[test]
fn chain_with_intermediate_authorities_is_valid() {
    let top = root(authority("top", None));
    let first = below(authority("first", None), &top);
    let second = below(authority("second", Some(0)), &first);
    let own = below(params("own"), &second);
    let intermediates = second.pem.clone() + &first.pem;
    assert_eq!(client(&top.pem, &intermediates, &own.pem), Ok(()));
    assert_rejected(client(&top.pem, &second.pem, &own.pem), "not trusted here");
    assert_rejected(client(&top.pem, "", &own.pem), "not trusted here");
    // `second` may not have another authority below it.
    let third = below(authority("third", None), &second);
    let deep = below(params("deep"), &third);
    let all = third.pem.clone() + &intermediates;
    assert_rejected(client(&top.pem, &all, &deep.pem), "too many CAs");
}

#[test]
fn key_usage_and_constraints_are_checked() {
    let top = root(authority("top", None));
    let foreign = root(authority("top", None));
    let own = below(params("own"), &top);
    assert_eq!(client(&top.pem, "", &own.pem), Ok(()));
    let two = root(authority("other", None)).pem + &top.pem;
    assert_eq!(client(&two, "", &own.pem), Ok(()));
    assert_rejected(client(&foreign.pem, "", &own.pem), "wrong signature");
    // `own` is not an authority.
    let child = below(params("child"), &own);
    assert_rejected(client(&top.pem, &own.pem, &child.pem), "not a CA");
    let mut signs_nothing = authority("signs nothing", None);
    signs_nothing.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    let signs_nothing = root(signs_nothing);
    let its = below(params("its"), &signs_nothing);
    assert_rejected(client(&signs_nothing.pem, "", &its.pem), "keyCertSign");
    // A certificate that is trusted itself needs no authority.
    let alone = root(params("alone"));
    assert_eq!(client(&alone.pem, "", &alone.pem), Ok(()));
    assert_rejected(client(&top.pem, "", &alone.pem), "not trusted here");

    let mut server = params("server");
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let server = below(server, &top);
    assert_rejected(client(&top.pem, "", &server.pem), "clientAuth");
    assert_eq!(
        check_with_openssl(&top.pem, "", &server.pem, Purpose::Server),
        Ok(())
    );
    let mut enciphers = params("enciphers");
    enciphers.key_usages = vec![KeyUsagePurpose::KeyEncipherment];
    let enciphers = below(enciphers, &top);
    assert_rejected(client(&top.pem, "", &enciphers.pem), "keyUsage");
    assert_eq!(
        check_with_openssl(&top.pem, "", &enciphers.pem, Purpose::Server),
        Ok(())
    );
    let mut odd = params("odd");
    let mut extension =
        CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 99999, 1], vec![5, 0]);
    extension.set_criticality(true);
    odd.custom_extensions = vec![extension];
    let odd = below(odd, &top);
    assert_rejected(client(&top.pem, "", &odd.pem), "1.3.6.1.4.1.99999.1");
}

#[test]
fn expired_and_future_certificates_are_rejected() {
    let past = |mut params: CertificateParams| {
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.not_after = rcgen::date_time_ymd(2021, 1, 1);
        params
    };
    let top = root(authority("top", None));
    let over = below(past(params("over")), &top);
    assert_rejected(
        client(&top.pem, "", &over.pem),
        "\"CN=over\" expired on Jan  1",
    );
    let mut future = params("future");
    future.not_before = rcgen::date_time_ymd(3000, 1, 1);
    let future = below(future, &top);
    assert_rejected(client(&top.pem, "", &future.pem), "not valid before");
    let old = root(past(authority("old", None)));
    let own = below(params("own"), &old);
    assert_rejected(client(&old.pem, "", &own.pem), "\"CN=old\" expired");
    // If an expired and a valid chain exist, the valid one is found.
    let key = KeyPair::generate().expect("a key");
    let (before, after) = (past(authority("renewed", None)), authority("renewed", None));
    let renewed = [before.self_signed(&key), after.self_signed(&key)];
    let [before, renewed] = renewed.map(|made| made.expect("signed").pem());
    let pair = CertifiedIssuer {
        pem: renewed.clone(),
        issuer: Issuer::new(after, key),
    };
    let own = below(params("own"), &pair);
    assert_eq!(client(&(before + &renewed), "", &own.pem), Ok(()));
}

#[test]
fn all_supported_key_types_are_accepted() {
    for kind in [&PKCS_ECDSA_P384_SHA384, &PKCS_ED25519] {
        let key = KeyPair::generate_for(kind).expect("a key");
        let top = authority("top", None);
        let pem = top.self_signed(&key).expect("signed").pem();
        let issuer = Issuer::new(top, key);
        let own = below(
            params("own"),
            &CertifiedIssuer {
                pem: pem.clone(),
                issuer,
            },
        );
        assert_eq!(client(&pem, "", &own.pem), Ok(()));
    }
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    openssl(
        dir,
        "req -x509 -newkey rsa:2048 -sha1 -nodes -keyout k -out weak -subj /CN=weak -days 9",
    )
    .unwrap();
    let weak = fs::read_to_string(dir.join("weak")).expect("read");
    // The signature of a trusted certificate is not checked.
    assert_eq!(client(&weak, "", &weak), Ok(()));
}

/// Older versions of `ovs-pki` create certificates of X.509 version 1.
#[test]
fn certificates_of_x509_version_1_are_accepted() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let request = |name: &str| {
        let line = format!(
            "req -newkey rsa:2048 -nodes -keyout {name}.key -out {name}.req -subj /CN={name}"
        );
        openssl(dir, &line).unwrap();
    };
    for name in ["top", "between", "own"] {
        request(name);
    }
    let sign = |what: &str, by: &str, out: &str| {
        let by = match by {
            "" => format!("-signkey {what}.key"),
            by => format!("-CA {by}.pem -CAkey {by}.key -CAcreateserial"),
        };
        let line = format!("x509 -req -in {what}.req {by} -days 9 -out {out}.pem");
        openssl(dir, &line).unwrap();
        fs::read_to_string(dir.join(format!("{out}.pem"))).expect("read")
    };
    let top = sign("top", "", "top");
    let text = openssl(dir, "x509 -in top.pem -noout -text").unwrap();
    assert!(text.contains("Version: 1"), "{text}");
    let own = sign("own", "top", "own");
    assert_eq!(client(&top, "", &own), Ok(()));
    // A certificate of version 1 is only an authority if it is self-signed.
    let between = sign("between", "top", "between");
    let far = sign("own", "between", "far");
    assert_rejected(client(&top, &between, &far), "not a CA");
}

#[test]
fn certificates_of_ovs_pki_are_accepted() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let pki = dir.join("pki").display().to_string();
    let log = dir.join("log").display().to_string();
    let run_ovs_pki = |what: &str| {
        let mut command = Command::new(require("ovs-pki", "openvswitch-common").unwrap());
        command.args(["-d", &pki, "-l", &log, "-b"]);
        output_of(command.args(what.split(' ')).current_dir(dir)).unwrap();
    };
    run_ovs_pki("init");
    run_ovs_pki("req+sign a switch");
    run_ovs_pki("req+sign b controller");
    let read = |path: &str| fs::read_to_string(dir.join(path)).expect("read");
    let of_switches = read("pki/switchca/cacert.pem");
    assert_eq!(client(&of_switches, "", &read("a-cert.pem")), Ok(()));
    assert_rejected(
        client(&of_switches, "", &read("b-cert.pem")),
        "of a CA that is not trusted here",
    );
}
