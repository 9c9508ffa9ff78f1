//! Chains with constraints, with several paths, and of shapes that webpki refuses by design.

use ovsdb_net::tls::chain::Purpose;

use super::pki::{CA, Issued, PEER, VERSION_1, bundle, private_key, request};
use super::{ask_openssl, assert_rejected, check, check_with_openssl};

const NO_CA_BELOW: &str = "basicConstraints=critical,CA:TRUE,pathlen:0";
const ONLY_WEB: &str = "nameConstraints=permitted;DNS:web.test";
const PSS_LONG_SALT: &str = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max";

/// Returns the result for both purposes, on which OpenSSL agrees. `sent` begins with the peer's
/// own certificate.
fn result(trusted: &[&Issued], sent: &[&Issued]) -> Result<(), String> {
    let (trusted, others, own) = (bundle(trusted), bundle(&sent[1..]), &sent[0].pem);
    let result = check_with_openssl(&trusted, &others, own, Purpose::Client);
    let of_server = check(&trusted, &others, own, Purpose::Server);
    assert_eq!(result.is_ok(), of_server.is_ok(), "{of_server:?}");
    result.map_err(|rejection| rejection.to_string())
}

/// Returns the result of a chain about which OpenSSL disagrees, as `docs/dev/certificates.md` says.
fn differing_result(trusted: &[&Issued], sent: &[&Issued]) -> Result<(), String> {
    let (trusted, others, own) = (bundle(trusted), bundle(&sent[1..]), &sent[0].pem);
    let (openssl_accepts, said) = ask_openssl(&trusted, &others, own, Purpose::Client);
    let result = check(&trusted, &others, own, Purpose::Client);
    assert_ne!(result.is_ok(), openssl_accepts, "{result:?} {said}");
    result.map_err(|rejection| rejection.to_string())
}

#[test]
fn name_constraints_apply_to_each_form_of_name() {
    const DNS: &str = "critical,permitted;DNS:zones.test,excluded;DNS:old.zones.test";
    const IP: &str = "permitted;IP:10.1.0.0/255.255.0.0";
    const EMAIL: &str = "critical,permitted;email:zones.test,permitted;email:one@web.test";
    const URI: &str = "critical,permitted;URI:.zones.test";
    const DIRECTORY: &str = "permitted;dirName:base\n[base]\nO=Zones";
    const OTHER: &str = "permitted;otherName:1.2.3.4;UTF8:a";
    // The constraints, the subject, its alternative names, and whether they meet the constraints.
    let cases = [
        (DNS, "a.web.test", "DNS:A.Zones.Test,IP:10.0.0.1", true),
        (DNS, "a", "DNS:*.new.zones.test", true),
        (DNS, "a", "DNS:a b.zones.test", true),
        (DNS, "a", "DNS:a.zones.test,DNS:a.web.test", false),
        (DNS, "a", "DNS:timezones.test", false),
        (DNS, "a", "DNS:a.old.zones.test", false),
        (DNS, "a.web.test", "IP:10.0.0.1", false),
        (DNS, "a.zones.test", "", true),
        (DNS, "a.web.test", "", false),
        (DNS, "a.zones.test/CN=a.old.zones.test", "", false),
        (DNS, "zone1", "", true),
        (DNS, "a.web.test id:1", "", true),
        (IP, "a", "IP:10.1.2.3,DNS:a.web.test", true),
        (IP, "a", "IP:10.2.2.3", false),
        (IP, "a", "IP:fd00::1", false),
        (EMAIL, "a", "email:a@zones.test,email:one@web.test", true),
        (EMAIL, "a", "email:a@in.zones.test", false),
        (EMAIL, "a/emailAddress=a@zones.test", "", true),
        (EMAIL, "a/emailAddress=two@web.test", "", false),
        (URI, "a", "URI:spiffe://a.zones.test:1/b", true),
        (URI, "a", "URI:spiffe://zones.test/b", false),
        (URI, "a", "URI:urn:a.zones.test", false),
        (DIRECTORY, "/O=ZONES/CN=a", "DNS:a", true),
        (DIRECTORY, "/O=Zones/CN=a", "", true),
        (DIRECTORY, "/O=Web/CN=a", "", false),
        (DIRECTORY, "/CN=a/O=Zones", "DNS:a", false),
        (OTHER, "a", "otherName:1.2.3.5;UTF8:b", true),
        (OTHER, "a", "otherName:1.2.3.4;UTF8:b", false),
    ];
    let root = request("root", &[CA]).self_signed();
    for cases in cases.chunk_by(|one, next| one.0 == next.0) {
        let constraints = format!("nameConstraints={}", cases[0].0);
        let constrained = request("constrained", &[CA, &constraints]);
        let as_root = constrained.clone().self_signed();
        let between = constrained.key(&as_root.key).by(&root);
        for (_, subject, names, is_met) in cases {
            // Without alternative names the certificate is of version 1.
            let names = (!names.is_empty()).then(|| format!("subjectAltName={names}"));
            let own = request(subject, &[&names.clone().unwrap_or_default()]).by(&between);
            for result in [
                result(&[&as_root], &[&own]),
                result(&[&root], &[&own, &between]),
            ] {
                match is_met {
                    true => assert_eq!(result, Ok(()), "{subject} {names:?}"),
                    false => assert_rejected(result, "name constraints of \"CN=constrained\""),
                }
            }
        }
    }
}

#[test]
fn rules_of_a_root_apply_above_a_trusted_intermediate() {
    let key = private_key("-algorithm RSA -pkeyopt rsa_keygen_bits:2048");
    let root = |extensions: &[&str]| request("root", extensions).key(&key);
    let valid = root(&[CA]).self_signed();
    let between = request("between", &[CA]).by(&valid);
    // The rules also apply if the intermediate's signature cannot be verified here.
    let unverifiable = request("between", &[CA]).key(&between.key);
    let unverifiable = unverifiable.options(PSS_LONG_SALT).by(&valid);
    let faulty = [
        (root(&[CA]).expired(), "\"CN=root\" expired"),
        (root(&[NO_CA_BELOW]), "too many CAs"),
        (root(&[CA, ONLY_WEB]), "name constraints"),
        (root(&[CA, "extendedKeyUsage=codeSigning"]), "clientAuth"),
        (root(&[PEER]), "not a CA"),
    ];
    let faulty = faulty.map(|(root, words)| (root.self_signed(), words));
    for extensions in [PEER, VERSION_1] {
        let own = request("a.zones.test", &[extensions]).by(&between);
        for between in [&between, &unverifiable] {
            assert_eq!(result(&[between, &valid], &[&own]), Ok(()));
            for (root, words) in &faulty {
                assert_rejected(result(&[between, root], &[&own]), words);
            }
        }
    }
}

#[test]
fn peer_cannot_replace_a_trusted_certificate_of_its_ca() {
    let root = request("root", &[CA]).self_signed();
    let free = request("between", &[CA]).by(&root);
    let again = |extensions: &[&str]| request("between", extensions).key(&free.key);
    let own = request("a.zones.test", &[PEER]).by(&free);
    let constrained = again(&[CA, ONLY_WEB]).by(&root);
    let expired = again(&[CA]).expired().by(&root);
    for (faulty, words) in [(&constrained, "name constraints"), (&expired, "expired")] {
        assert_rejected(result(&[&root, faulty], &[&own, &free]), words);
        assert_eq!(result(&[&root, &free], &[&own, faulty]), Ok(()));
    }
    // A valid certificate is preferred. Among valid ones, the first is used.
    assert_eq!(result(&[&root], &[&own, &expired, &free]), Ok(()));
    assert_eq!(result(&[&expired, &free, &root], &[&own]), Ok(()));
    let result = result(&[&root], &[&own, &constrained, &free]);
    assert_rejected(result, "name constraints");
}

#[test]
fn serial_number_in_the_key_identifier_selects_the_issuer() {
    let old = request("root", &[CA]).expired().self_signed();
    let renewed = request("root", &[CA]).key(&old.key).self_signed();
    let own = request("a", &["authorityKeyIdentifier=issuer:always"]).by(&old);
    assert_rejected(result(&[&renewed, &old], &[&own]), "expired");
    assert_eq!(differing_result(&[&renewed], &[&own]), Ok(()));
}

#[test]
fn shapes_that_webpki_refuses_are_accepted() {
    let root = request("Root  CA", &[CA]).self_signed();
    let policies = [
        CA,
        "certificatePolicies=critical,1.2.3.4",
        "policyConstraints=critical,inhibitPolicyMapping:0",
        "inhibitAnyPolicy=critical,0",
    ];
    for extensions in [&policies[..], &["basicConstraints=CA:TRUE,pathlen:300"]] {
        let between = request("between", extensions).by(&root);
        let own = request("a", &[PEER]).by(&between);
        assert_eq!(result(&[&root], &[&own, &between]), Ok(()));
    }
    let own = request("a", &[CA]).by(&root);
    assert_eq!(result(&[&root], &[&own]), Ok(()));
    for again in [
        request("root ca", &[CA]),
        request("Root  CA", &["keyUsage=keyCertSign"]),
    ] {
        let (again, own) = (again.key(&root.key), request("a", &[PEER]).by(&root));
        assert_eq!(result(&[&again.self_signed()], &[&own]), Ok(()));
    }

    let mut chain = vec![root.clone()];
    for level in 0..9 {
        chain.insert(0, request(&format!("level {level}"), &[CA]).by(&chain[0]));
    }
    let own = request("a", &[PEER]).by(&chain[0]);
    let sent: Vec<&Issued> = [&own].into_iter().chain(&chain).collect();
    assert_eq!(result(&[&root], &sent[1..]), Ok(()));
    assert_rejected(differing_result(&[&root], &sent), "too long");

    // A CA's new key, signed by its old one, counts towards no path length.
    let top = request("top", &[CA]).self_signed();
    let old = request("ca", &[NO_CA_BELOW]).by(&top);
    let new = request("ca", &[CA]).by(&old);
    let own = request("a", &[PEER]).by(&new);
    assert_eq!(result(&[&top], &[&own, &new, &old]), Ok(()));
}

#[test]
fn restrictions_of_the_peers_certificate_are_enforced() {
    let root = request("root", &[CA]).self_signed();
    for (extension, words) in [
        ("extendedKeyUsage=anyExtendedKeyUsage", "clientAuth"),
        ("nsCertType=email", "nsCertType"),
        ("keyUsage=DER:0500", "malformed"),
        ("subjectAltName=DER:3003820561", "malformed"),
        ("sbgp-ipAddrBlock=IPv4:10.0.0.0/8", "unsupported extension"),
    ] {
        let own = request("a", &[extension]).by(&root);
        assert_rejected(result(&[&root], &[&own]), words);
    }
}

#[test]
fn listed_algorithms_are_accepted() {
    let pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";
    for (key, padding) in [
        ("EC -pkeyopt ec_paramgen_curve:P-256", ""),
        ("EC -pkeyopt ec_paramgen_curve:P-384", ""),
        ("EC -pkeyopt ec_paramgen_curve:P-521", ""),
        ("RSA -pkeyopt rsa_keygen_bits:2048", ""),
        ("RSA -pkeyopt rsa_keygen_bits:2048", pss),
    ] {
        let key = private_key(&format!("-algorithm {key}"));
        let root = request("root", &[CA]).key(&key).self_signed();
        for digest in ["-sha256", "-sha384", "-sha512"] {
            let own = request("a", &[PEER]).options(&format!("{digest} {padding}"));
            assert_eq!(result(&[&root], &[&own.by(&root)]), Ok(()), "{digest}");
        }
    }
}

#[test]
fn documented_differences_hold() {
    let key = private_key("-algorithm RSA -pkeyopt rsa_keygen_bits:2048");
    let root = request("root", &[CA]).key(&key).self_signed();
    let own = request("a", &[PEER]).options(PSS_LONG_SALT).by(&root);
    assert_rejected(differing_result(&[&root], &[&own]), "unsupported signature");

    let between = request("between", &[CA]).by(&root);
    let own = request("a", &[PEER]).by(&between);
    assert_eq!(differing_result(&[&between], &[&own]), Ok(()));
    let as_root = request("between", &[CA]).key(&between.key).self_signed();
    let sent = [&own, &as_root, &between];
    assert_eq!(differing_result(&[&root], &sent), Ok(()));

    // Only webpki rejects this one.
    let excludes = request("root", &[CA, "nameConstraints=excluded;DNS:old.zones.test"]);
    let excludes = excludes.self_signed();
    let own = request("a", &["subjectAltName=DNS:*.zones.test"]).by(&excludes);
    assert_rejected(differing_result(&[&excludes], &[&own]), "a CA excludes");
}
