//! Fuzzes the certificates of a peer and of the trusted CAs: the parser, the path search, and the path rules.
//!
//! The lowest bit of the first byte selects the purpose, and the next two bits give the number of CAs. The certificates
//! follow, each prefixed by a two-byte length: first the CAs, then the peer's own certificate, then those that the peer
//! sends with it.

use ovsdb_net::tls::CertificateRejection;
use ovsdb_net::tls::certificate::Certificate;
use ovsdb_net::tls::chain::{Purpose, TrustStore};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};

/// The time of the check, in seconds since 1970.
const NOW: i64 = 1_800_000_000;
/// The maximum number of certificates of an input.
const MAX_CERTIFICATES: usize = 20;

/// Stands in for ECDSA, as no changed certificate would get past a real signature. A signature is valid if its last
/// byte is that of the key.
#[derive(Debug)]
struct LastByte;

impl SignatureVerificationAlgorithm for LastByte {
    fn verify_signature(
        &self,
        key: &[u8],
        _message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        if key.last() == signature.last() {
            Ok(())
        } else {
            Err(InvalidSignature)
        }
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P256
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_SHA256
    }
}

const ALGORITHMS: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: &[&LastByte],
    mapping: &[],
};

/// Checks a chain.
pub fn run(data: &[u8]) {
    let _ = check(data);
}

/// Checks a chain, and returns the result; `None` if the input has too few certificates that can be parsed.
pub fn check(data: &[u8]) -> Option<Result<(), CertificateRejection>> {
    let (flags, data) = data.split_first()?;
    let purpose = [Purpose::Client, Purpose::Server][usize::from(flags & 1)];
    let all = parse(data);
    let (authorities, sent) = all.split_at_checked(usize::from(flags >> 1 & 3))?;
    let (own, others) = sent.split_first()?;
    let trust = TrustStore::new(authorities.to_vec(), ALGORITHMS);
    let result = trust.check(own, others, NOW, purpose);
    match &result {
        Ok(()) => {
            let is_valid = |one: &Certificate| (one.not_before..=one.not_after).contains(&NOW);
            assert!(is_valid(own), "accepted outside its validity");
            assert!(authorities.iter().any(is_valid), "no valid authority");
            // A peer cannot make itself trusted by sending the authorities.
            let nothing = TrustStore::new(Vec::new(), ALGORITHMS);
            assert!(nothing.check(own, &all, NOW, purpose).is_err());
        }
        Err(rejection) => {
            let line = rejection.to_string();
            assert!(line.len() < 4096, "{line}");
            assert!(!line.contains(char::is_control), "{line:?}");
        }
    }
    Some(result)
}

fn parse(mut data: &[u8]) -> Vec<Certificate> {
    let mut all = Vec::new();
    while let Some((length, rest)) = data.split_first_chunk()
        && all.len() < MAX_CERTIFICATES
    {
        let length = usize::from(u16::from_be_bytes(*length));
        let (der, rest) = rest.split_at(length.min(rest.len()));
        all.extend(Certificate::parse(der.to_vec().into()));
        data = rest;
    }
    all
}
