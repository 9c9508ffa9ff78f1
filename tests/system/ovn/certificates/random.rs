//! Random chains that combine the rules. `PROPTEST_CASES` and `PROPTEST_RNG_SEED` select others.

use ovsdb_net::tls::chain::Purpose;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::FileFailurePersistence;

use super::check_with_openssl;
use super::pki::{CA, Issued, PEER, Request, VERSION_1, request};

const OF_AUTHORITIES: &[&[&str]] = &[
    &[VERSION_1],
    &[PEER],
    &["keyUsage=keyCertSign"],
    &["basicConstraints=CA:TRUE,pathlen:0"],
    &["basicConstraints=CA:TRUE,pathlen:1"],
    &[CA, "keyUsage=digitalSignature"],
    &[CA, "extendedKeyUsage=clientAuth"],
    &[CA, "certificatePolicies=critical,1.2.3.4"],
    &[CA, "1.2.3.4=critical,DER:0500"],
    &[CA, "subjectAltName=DNS:ca.web.test"],
    &[CA, "nameConstraints=critical,permitted;DNS:zones.test"],
    &[CA, "nameConstraints=excluded;DNS:.web.test"],
    &[CA, "nameConstraints=permitted;IP:10.0.0.0/255.0.0.0"],
    &[CA, "nameConstraints=permitted;email:zones.test"],
    &[CA, "nameConstraints=permitted;dirName:base\n[base]\nO=a"],
    &[CA, "nameConstraints=excluded;dirName:base\n[base]\nO=b"],
];
const OF_PEERS: &[&[&str]] = &[
    &[VERSION_1],
    &[PEER],
    &[CA],
    &["extendedKeyUsage=clientAuth"],
    &["subjectAltName=DNS:a.zones.test,IP:10.0.0.1"],
    &["subjectAltName=DNS:a.web.test"],
    &[CA, "subjectAltName=IP:192.0.2.1"],
    &["subjectAltName=email:a@web.test"],
];
const PEER_NAMES: &[&str] = &[
    "/O=a/CN=a",
    "/O=a/CN=a.zones.test",
    "/O=a/CN=a.web.test",
    "/O=b/CN=a/emailAddress=a@web.test",
];

/// The extensions of a CA's certificate, and whether it has expired.
type Version = (&'static [&'static str], bool);

fn version() -> impl Strategy<Value = Version> {
    let extensions = prop_oneof![Just(&[CA][..]), select(OF_AUTHORITIES)];
    (extensions, prop::bool::weighted(0.1))
}

/// Returns the certificates of one CA, and for each whether the peer sends it.
fn authority() -> impl Strategy<Value = Vec<(Version, bool)>> {
    prop::collection::vec((version(), any::<bool>()), 1..3)
}

fn describe(level: usize, (extensions, has_expired): Version) -> Request {
    let request = request(&format!("/O=a/CN=level {level}"), extensions);
    if has_expired {
        request.expired()
    } else {
        request
    }
}

fn config() -> ProptestConfig {
    let mut config = ProptestConfig {
        failure_persistence: Some(Box::new(FileFailurePersistence::WithSource("regressions"))),
        ..ProptestConfig::default()
    };
    if std::env::var_os("PROPTEST_CASES").is_none() {
        config.cases = 24;
    }
    config
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn result_is_that_of_openssl(
        authorities in prop::collection::vec(authority(), 1..4),
        name in select(PEER_NAMES),
        extensions in select(OF_PEERS),
        purpose in select(&[Purpose::Client, Purpose::Server][..]),
    ) {
        let (mut trusted, mut sent) = (String::new(), String::new());
        let mut issuer: Option<Issued> = None;
        // The CAs above a trusted one are trusted, too: OpenSSL requires that.
        let mut may_trust = true;
        for (level, versions) in authorities.iter().enumerate() {
            let mut first: Option<Issued> = None;
            let mut is_any_trusted = false;
            for (version, is_sent) in versions {
                let mut request = describe(level, *version);
                if let Some(first) = &first {
                    request = request.key(&first.key);
                }
                let issued = match &issuer {
                    None => request.self_signed(),
                    Some(issuer) => request.by(issuer),
                };
                if level == 0 || may_trust && !is_sent {
                    trusted += &issued.pem;
                    is_any_trusted = true;
                } else {
                    sent += &issued.pem;
                }
                first.get_or_insert(issued);
            }
            (issuer, may_trust) = (first, is_any_trusted);
        }
        let own = request(name, extensions).by(&issuer.expect("a CA"));
        // It asserts that both agree.
        let _ = check_with_openssl(&trusted, &sent, &own.pem, purpose);
    }
}
