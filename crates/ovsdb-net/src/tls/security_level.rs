//! The security levels of OpenSSL (`@SECLEVEL`), which set the minimum strength of keys, signatures and ciphers.

use rustls::CipherSuite;
use rustls::pki_types::alg_id;

use crate::tls::certificate::Certificate;
use crate::tls::rejection::CertificateRejection;

/// A level from 0 to 5. All that this program supports meets level 2, so the lower ones change nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SecurityLevel(u8);

impl SecurityLevel {
    /// Returns the last level in a list of ciphers.
    pub(crate) fn of_list(list: &str) -> SecurityLevel {
        let values = list.split("@SECLEVEL=").skip(1);
        let levels = values.filter_map(|it| it.get(..1)?.parse().ok());
        levels.last().map(SecurityLevel).unwrap_or_default()
    }

    pub(crate) fn allows(self, suite: CipherSuite) -> bool {
        self.0 <= 3 || suite.as_str().is_some_and(|it| !it.contains("AES_128"))
    }

    /// Checks the keys and signatures of a path, which ends with its root. Nothing depends on the root's own signature.
    pub(crate) fn check(self, path: &[&Certificate]) -> Result<(), CertificateRejection> {
        for (index, certificate) in path.iter().enumerate() {
            let what = if level_of_key(certificate) < self.0 {
                "key"
            } else if index + 1 < path.len() && level_of_signature(certificate) < self.0 {
                "signature"
            } else {
                continue;
            };
            return Err(CertificateRejection::TooWeak {
                subject: certificate.subject.clone(),
                what,
                level: self.0,
            });
        }
        Ok(())
    }
}

/// Returns the highest level that a certificate's key meets.
fn level_of_key(certificate: &Certificate) -> u8 {
    let is = |id: alg_id::AlgorithmIdentifier| *id == *certificate.key_algorithm;
    match certificate.rsa_length.map(|bytes| bytes * 8) {
        Some(7680..) => 4,
        Some(3072..) => 3,
        None if is(alg_id::ECDSA_P521) => 5,
        None if is(alg_id::ECDSA_P384) => 4,
        None if is(alg_id::ECDSA_P256) || is(alg_id::ED25519) => 3,
        _ => 2,
    }
}

/// Returns the highest level that the digest of a certificate's signature meets. None is weaker than SHA-256.
fn level_of_signature(certificate: &Certificate) -> u8 {
    use alg_id::{
        ECDSA_SHA384, ECDSA_SHA512, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RSA_PSS_SHA384,
        RSA_PSS_SHA512,
    };
    let is_one_of = |ids: [alg_id::AlgorithmIdentifier; 3]| {
        ids.iter()
            .any(|id| **id == *certificate.signature_algorithm)
    };
    if is_one_of([ECDSA_SHA512, RSA_PKCS1_SHA512, RSA_PSS_SHA512]) {
        5
    } else if is_one_of([ECDSA_SHA384, RSA_PKCS1_SHA384, RSA_PSS_SHA384]) {
        4
    } else {
        3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_level_of_a_list_counts() {
        for (list, level) in [
            ("HIGH", 0),
            ("DEFAULT@SECLEVEL=3", 3),
            ("@SECLEVEL=4:ALL:@SECLEVEL=1", 1),
            ("\"ALL:@SECLEVEL=3\"\r", 3),
            ("@SECLEVEL=3:@SECLEVEL=é:@SECLEVEL=", 3),
        ] {
            assert_eq!(SecurityLevel::of_list(list), SecurityLevel(level), "{list}");
        }
    }
}
