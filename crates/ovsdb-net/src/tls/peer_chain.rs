//! The certificates that a client has sent, as text. With them, another process can tell whether other keys would
//! still admit the client.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;

use super::certificate::Certificate;
use super::chain::Purpose;
use super::key_set::{KeySet, current_time};
use super::rejection::CertificateRejection;

/// Maximum size of all certificates of a peer, in bytes. A longer chain is omitted.
const MAX_CHAIN_SIZE: usize = 8 << 10;

/// Returns the certificates in base64, or none if they are too long.
pub(super) fn encode(chain: &[CertificateDer<'_>]) -> Vec<String> {
    if chain.iter().map(|it| it.len()).sum::<usize>() > MAX_CHAIN_SIZE {
        return Vec::new();
    }
    chain.iter().map(|it| STANDARD.encode(it)).collect()
}

impl KeySet {
    /// Checks the result of [`Stream::peer_chain`](crate::stream::Stream::peer_chain) as a handshake would now. Returns
    /// `None` if it has no certificate.
    pub fn check_client(&self, chain: &[String]) -> Option<Result<(), CertificateRejection>> {
        let parse = |text| Certificate::parse(STANDARD.decode(text).ok()?.into()).ok();
        let (own, others) = chain.split_first()?;
        let others = Vec::from_iter(others.iter().filter_map(parse));
        Some(
            self.trust
                .check(&parse(own)?, &others, current_time(), Purpose::Client),
        )
    }

    /// Returns whether a trusted CA or an issuer of the own certificate has this subject.
    pub fn knows_issuer(&self, subject: &str) -> bool {
        let mut all = self.trust.authorities().iter().chain(&self.issuers);
        all.any(|it| it.subject == subject)
    }
}
