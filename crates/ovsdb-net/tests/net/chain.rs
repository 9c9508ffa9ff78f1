//! The search for a certificate chain.

use ovsdb_fixtures::tls::chains::{CertifiedIssuer, authority, below, check, params, root};
use ovsdb_net::tls::CertificateRejection;
use ovsdb_net::tls::chain::Purpose;
use rcgen::{Issuer, KeyPair};

/// The search must end for any certificates that a peer sends.
#[test]
fn search_ends_with_many_candidates() {
    let top = root(authority("top", None));
    let key = KeyPair::generate().expect("a key");
    // All have the same name, and none leads to a trusted authority.
    let same = authority("same", None);
    let mut candidates = String::new();
    for _ in 0..16 {
        candidates += &same.self_signed(&key).expect("signed").pem();
    }
    let made = CertifiedIssuer {
        pem: String::new(),
        issuer: Issuer::new(same, key),
    };
    let own = below(params("own"), &made);
    let said = check(&top.pem, &candidates, &own.pem, Purpose::Client).expect_err("foreign");
    assert!(
        matches!(
            said,
            CertificateRejection::ChainTooLong { .. }
                | CertificateRejection::UntrustedAuthority { .. }
        ),
        "{said}"
    );
}
