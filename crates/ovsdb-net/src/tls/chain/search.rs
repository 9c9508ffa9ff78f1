//! Selects the path from a certificate to a trusted CA.
//!
//! Several paths may exist, because a CA can have more than one certificate. Only the first path in OpenSSL's order is
//! checked. If the search continued after a rule was violated, a peer could evade an expired or constrained certificate
//! in the CA file by sending another certificate of the same CA.

use super::{TrustStore, signature};
use crate::tls::certificate::Certificate;
use crate::tls::rejection::CertificateRejection;

/// The maximum number of certificates that the peer sends between its own and an authority.
const MAX_INTERMEDIATES: usize = 8;
/// The maximum number of signatures that a search checks, as a malicious peer could send many
/// certificates with the same names. At the limit the peer is rejected.
const MAX_SIGNATURE_CHECKS: u32 = 48;

/// A certificate and its issuers, up to the highest trusted one.
pub(super) struct Path<'a> {
    pub(super) certificates: Vec<&'a Certificate>,
    /// The number of certificates at the beginning that verified signatures link.
    signed: usize,
}

impl<'a> Path<'a> {
    /// Returns the part that verified signatures link. Only authorities can follow it.
    pub(super) fn signed(&self) -> &[&'a Certificate] {
        &self.certificates[..self.signed]
    }
}

/// Returns the path of a peer's certificate, which has sent `others` with it.
pub(super) fn path_to_authority<'a>(
    trust: &'a TrustStore,
    own: &'a Certificate,
    others: &'a [Certificate],
    now: i64,
) -> Result<Path<'a>, CertificateRejection> {
    let mut search = Search::new(trust, own, now);
    let is_trusted = own.is_self_issued() && trust.authorities.contains(own);
    if is_trusted || search.reach_authority(own, others)? {
        return search.finish();
    }
    let untrusted = || CertificateRejection::UntrustedAuthority {
        subject: own.subject.clone(),
        issuer: own.issuer.clone(),
    };
    Err(search.reason.unwrap_or_else(untrusted))
}

/// Returns a certificate and the authorities above it, of which there may be none.
pub(super) fn path_among_authorities<'a>(
    trust: &'a TrustStore,
    first: &'a Certificate,
    now: i64,
) -> Result<Path<'a>, CertificateRejection> {
    Search::new(trust, first, now).finish()
}

/// A possible issuer.
struct Candidate<'a> {
    certificate: &'a Certificate,
    is_trusted: bool,
}

/// The state of a search. Its methods fail if it has checked too many signatures.
struct Search<'a> {
    trust: &'a TrustStore,
    now: i64,
    /// The path so far. It is never empty.
    path: Vec<&'a Certificate>,
    signatures_left: u32,
    /// The first problem with an issuer whose name matched; `None` if there was none.
    reason: Option<CertificateRejection>,
}

impl<'a> Search<'a> {
    fn new(trust: &'a TrustStore, first: &'a Certificate, now: i64) -> Search<'a> {
        Search {
            trust,
            now,
            path: vec![first],
            signatures_left: MAX_SIGNATURE_CHECKS,
            reason: None,
        }
    }

    /// Extends the path from its certificate `last` to the first authority. Returns whether there
    /// is one.
    fn reach_authority(
        &mut self,
        last: &'a Certificate,
        others: &'a [Certificate],
    ) -> Result<bool, CertificateRejection> {
        for candidate in self.candidates(last, others) {
            let issuer = candidate.certificate;
            if !candidate.is_trusted && self.path.len() > MAX_INTERMEDIATES {
                let too_long = self.too_long();
                self.reason.get_or_insert(too_long);
                continue;
            }
            self.count_signature()?;
            if let Err(reason) = signature::verify(self.trust.algorithms, issuer, last) {
                self.reason.get_or_insert(reason);
                continue;
            }
            self.path.push(issuer);
            if candidate.is_trusted
                || !self.is_self_signed(issuer)? && self.reach_authority(issuer, others)?
            {
                return Ok(true);
            }
            self.path.pop();
        }
        Ok(false)
    }

    /// Adds the authorities above the path's last certificate, as their validity and constraints
    /// apply, too.
    fn finish(mut self) -> Result<Path<'a>, CertificateRejection> {
        let mut signed = None;
        while let Some(&last) = self.path.last()
            && !self.is_self_signed(last)?
        {
            let candidates = self.candidates(last, &[]);
            let mut candidates = candidates.iter().map(|one| one.certificate);
            if let Some(issuer) = self.find_signer(candidates.clone(), last)? {
                self.path.push(issuer);
                continue;
            }
            // An authority is trusted whatever its signature. But an algorithm that is not
            // supported here must not free it from the rules of the root above it.
            match candidates.find(|issuer| last.has_issuer_id_of(issuer)) {
                Some(issuer) if !last.is_self_issued() => {
                    signed.get_or_insert(self.path.len());
                    self.path.push(issuer);
                }
                _ => break,
            }
        }
        Ok(Path {
            signed: signed.unwrap_or(self.path.len()),
            certificates: self.path,
        })
    }

    /// Returns the certificates with the name of a certificate's issuer that are not in the path
    /// yet, in the order of preference.
    fn candidates(&self, of: &Certificate, others: &'a [Certificate]) -> Vec<Candidate<'a>> {
        let trusted = self.trust.authorities.iter().map(|one| (one, true));
        let all = trusted.chain(others.iter().map(|one| (one, false)));
        let mut candidates: Vec<Candidate<'a>> = all
            .filter(|(one, _)| one.subject_name == of.issuer_name && !self.path.contains(one))
            .map(|(certificate, is_trusted)| Candidate {
                certificate,
                is_trusted,
            })
            .collect();
        // The sort is stable: among equals, the order of the file or of the peer decides.
        candidates.sort_by_key(|one| {
            (
                !of.has_issuer_id_of(one.certificate),
                !one.is_trusted,
                !one.certificate.is_valid_at(self.now),
            )
        });
        candidates
    }

    /// Returns the first of the candidates whose key has signed a certificate.
    fn find_signer(
        &mut self,
        candidates: impl IntoIterator<Item = &'a Certificate>,
        of: &Certificate,
    ) -> Result<Option<&'a Certificate>, CertificateRejection> {
        for issuer in candidates {
            self.count_signature()?;
            if signature::verify(self.trust.algorithms, issuer, of).is_ok() {
                return Ok(Some(issuer));
            }
        }
        Ok(None)
    }

    /// Returns whether a certificate is a root. A CA's new key that its old key has signed is not.
    fn is_self_signed(&mut self, one: &'a Certificate) -> Result<bool, CertificateRejection> {
        Ok(one.is_self_issued() && self.find_signer([one], one)?.is_some())
    }

    fn count_signature(&mut self) -> Result<(), CertificateRejection> {
        let left = self.signatures_left.checked_sub(1);
        self.signatures_left = left.ok_or_else(|| self.too_long())?;
        Ok(())
    }

    fn too_long(&self) -> CertificateRejection {
        let subject = self.path[0].subject.clone();
        CertificateRejection::ChainTooLong { subject }
    }
}
