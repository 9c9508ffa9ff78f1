//! Verifies a path with webpki, and lists the shapes that webpki refuses by design.

use std::time::Duration;

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, Error, KeyUsage, anchor_from_trusted_cert};

use super::Purpose;
use crate::tls::certificate::Certificate;
use crate::tls::certificate::names::GeneralName;
use crate::tls::rejection::CertificateRejection;

/// Verifies a path from a peer's certificate to an authority. Its signatures and the rules of
/// OpenSSL must have been checked, as these alone decide about a shape that webpki refuses.
pub(super) fn verify(
    path: &[&Certificate],
    algorithms: WebPkiSupportedAlgorithms,
    now: i64,
    purpose: Purpose,
) -> Result<(), CertificateRejection> {
    // A single certificate is in the file of authorities itself, and has no issuer to verify.
    let [own, intermediates @ .., root] = path else {
        return Ok(());
    };
    let verify = || {
        let anchors = [anchor_from_trusted_cert(&root.der)?];
        let ders = intermediates.iter().map(|one| one.der[..].into());
        let ders: Vec<CertificateDer<'_>> = ders.collect();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now.try_into().unwrap_or(0)));
        let usage = match purpose {
            Purpose::Client => KeyUsage::client_auth(),
            Purpose::Server => KeyUsage::server_auth(),
        };
        EndEntityCert::try_from(&own.der)?
            .verify_for_usage(algorithms.all, &anchors, &ders, now, usage, None, None)
            .map(drop)
    };
    match verify() {
        Err(error) if !is_refused_by_design(&error, path, intermediates) => {
            Err(CertificateRejection::InvalidChain {
                subject: own.subject.clone(),
                why: describe(&error),
            })
        }
        _ => Ok(()),
    }
}

/// Returns whether an error is due to a shape that is of no use on the web, but that OpenSSL
/// accepts and private CAs create.
fn is_refused_by_design(
    error: &Error,
    path: &[&Certificate],
    intermediates: &[&Certificate],
) -> bool {
    // A CA has signed its new key with its old one. webpki counts that certificate towards path
    // lengths and constrains its name. It also tries both keys, and reports the wrong one first.
    let has_new_key = intermediates.iter().any(|one| one.is_self_issued());
    match error {
        // Older versions of `ovs-pki` create version 1.
        Error::UnsupportedCertVersion => true,
        // `openssl req -x509` marks every certificate as a CA.
        Error::CaUsedAsEndEntity => true,
        // The extensions about policies: the rules have rejected all others.
        Error::UnsupportedCriticalExtension => true,
        // More than six intermediate CAs.
        Error::MaximumPathDepthExceeded => true,
        // Unique identifiers, path lengths above 255, dates before 1970, or encoded defaults.
        Error::BadDer | Error::BadDerTime | Error::TrailingData(_) => true,
        // `ovs-pki` takes any name as a DNS name.
        Error::MalformedDnsIdentifier | Error::MalformedNameConstraint => true,
        // webpki compares the bytes of names.
        Error::UnknownIssuer => path
            .windows(2)
            .any(|pair| pair[0].issuer_der != pair[1].subject_der),
        Error::NameConstraintViolation => {
            has_new_key || path.iter().any(|one| has_other_constraints(one))
        }
        Error::PathLenConstraintViolated
        | Error::InvalidSignatureForPublicKey
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => has_new_key,
        _ => false,
    }
}

/// Returns whether a CA constrains other names than DNS names and addresses. webpki takes every
/// name of such a form for a violation.
fn has_other_constraints(authority: &Certificate) -> bool {
    let constraints = authority.extensions.name_constraints.iter();
    let mut bases = constraints.flat_map(|all| all.permitted.iter().chain(&all.excluded));
    bases.any(|base| !matches!(base, GeneralName::Dns(_) | GeneralName::Ip(_)))
}

fn describe(error: &Error) -> &'static str {
    match error {
        Error::NameConstraintViolation => "a name may match one that a CA excludes",
        Error::InvalidNetworkMaskConstraint => "a name constraint has an invalid network mask",
        Error::MaximumNameConstraintComparisonsExceeded => "it has too many names",
        Error::ExtensionValueInvalid | Error::MalformedExtensions => "an extension is malformed",
        Error::CertDistrusted => "a CA is publicly distrusted",
        _ => "it does not meet RFC 5280",
    }
}
