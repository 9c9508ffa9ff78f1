//! Checks the signature of one certificate.

use std::ops::RangeInclusive;

use rustls::crypto::WebPkiSupportedAlgorithms;

use crate::tls::certificate::Certificate;
use crate::tls::rejection::CertificateRejection;

/// The supported lengths of an RSA modulus in bytes.
const RSA_LENGTHS: RangeInclusive<usize> = 2048 / 8..=8192 / 8;

/// Checks that signatures of a certificate's key can be verified.
pub(super) fn check_key(
    algorithms: WebPkiSupportedAlgorithms,
    of: &Certificate,
) -> Result<(), CertificateRejection> {
    let mut all = algorithms.all.iter();
    let is_supported = all.any(|one| one.public_key_alg_id().as_ref() == of.key_algorithm)
        && of.rsa_length.is_none_or(|n| RSA_LENGTHS.contains(&n));
    if is_supported {
        Ok(())
    } else {
        Err(CertificateRejection::UnsupportedKey {
            subject: of.subject.clone(),
        })
    }
}

/// Checks a certificate's signature by an issuer's key.
pub(super) fn verify(
    algorithms: WebPkiSupportedAlgorithms,
    issuer: &Certificate,
    of: &Certificate,
) -> Result<(), CertificateRejection> {
    check_key(algorithms, issuer)?;
    let subject = of.subject.clone();
    let mut candidates = algorithms
        .all
        .iter()
        .filter(|algorithm| algorithm.signature_alg_id().as_ref() == of.signature_algorithm);
    if candidates.clone().next().is_none() {
        return Err(CertificateRejection::UnsupportedAlgorithm { subject });
    }
    let is_valid = candidates.any(|algorithm| {
        algorithm.public_key_alg_id().as_ref() == issuer.key_algorithm
            && algorithm
                .verify_signature(&issuer.key, &of.signed, &of.signature)
                .is_ok()
    });
    if is_valid {
        Ok(())
    } else {
        Err(CertificateRejection::BadSignature {
            subject,
            issuer: of.issuer.clone(),
        })
    }
}
