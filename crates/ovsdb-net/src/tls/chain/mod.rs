//! Checks whether a certificate chains to a trusted CA (RFC 5280 section 6.1).
//!
//! `ovsdb-server` and OVN's clients use OpenSSL, so the goal is to reach the same result as OpenSSL. There are three
//! steps:
//!
//! 1. `search` selects the one path that OpenSSL would select.
//! 2. `rules` checks that path. webpki alone would accept too much, as it ignores the root's
//!    validity and path length, all key usage, and constraints on names in the subject.
//! 3. `webpki_verdict` has webpki verify the path. Its refusal is final, unless the path has a
//!    shape that webpki refuses by design, such as a certificate of version 1.
//!
//! No path is accepted without the second step, so all rules also apply to the shapes that webpki refuses.

mod name_constraints;
mod rules;
mod search;
mod signature;
mod webpki_verdict;

use rustls::crypto::WebPkiSupportedAlgorithms;

use crate::tls::certificate::Certificate;
use crate::tls::rejection::CertificateRejection;
use crate::tls::security_level::SecurityLevel;

/// The maximum number of certificates that are parsed per peer, not counting its own. Further ones
/// are ignored.
pub(crate) const MAX_PEER_CERTIFICATES: usize = 16;

/// The role of the peer whose certificate is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The peer has connected to this program.
    Client,
    /// This program has connected to the peer.
    Server,
}

/// The trusted authorities.
#[derive(Debug, Clone)]
pub struct TrustStore {
    authorities: Vec<Certificate>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TrustStore {
    pub fn new(authorities: Vec<Certificate>, algorithms: WebPkiSupportedAlgorithms) -> TrustStore {
        TrustStore {
            authorities,
            algorithms,
        }
    }

    pub fn authorities(&self) -> &[Certificate] {
        &self.authorities
    }

    pub(crate) fn algorithms(&self) -> WebPkiSupportedAlgorithms {
        self.algorithms
    }

    /// Returns the trusted issuers of a certificate, from the direct one to the root.
    pub(crate) fn issuers_of(&self, certificate: &Certificate, now: i64) -> Vec<Certificate> {
        let Ok(path) = search::path_among_authorities(self, certificate, now) else {
            return Vec::new();
        };
        path.signed().iter().skip(1).copied().cloned().collect()
    }

    /// Returns the authorities through which no peer can be accepted at any time, with the reason.
    pub(crate) fn unusable_authorities(
        &self,
    ) -> impl Iterator<Item = (&Certificate, CertificateRejection)> {
        self.authorities.iter().filter_map(|authority| {
            let usable = signature::check_key(self.algorithms, authority)
                .and_then(|()| rules::check_authority(authority));
            Some((authority, usable.err()?))
        })
    }

    /// Checks a peer's certificate with the other certificates that it sent, at a time in seconds
    /// since 1970.
    ///
    /// # Errors
    /// Returns the reason why the certificate is rejected.
    pub fn check(
        &self,
        own: &Certificate,
        others: &[Certificate],
        now: i64,
        purpose: Purpose,
    ) -> Result<(), CertificateRejection> {
        self.check_at_level(own, others, now, purpose, SecurityLevel::default())
    }

    /// Does the same, and also checks that the path meets a security level.
    pub(crate) fn check_at_level(
        &self,
        own: &Certificate,
        others: &[Certificate],
        now: i64,
        purpose: Purpose,
        level: SecurityLevel,
    ) -> Result<(), CertificateRejection> {
        rules::check_peer(own, now, purpose)?;
        let path = search::path_to_authority(self, own, others, now)?;
        rules::check_issuers(&path.certificates, now, purpose)?;
        level.check(&path.certificates)?;
        webpki_verdict::verify(path.signed(), self.algorithms, now, purpose)
    }
}
