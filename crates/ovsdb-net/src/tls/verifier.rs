//! Applies the rules of [`chain`](crate::tls::chain) in rustls, for one connection.

use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved,
    SignatureScheme,
};

use crate::tls::certificate::Certificate;
use crate::tls::chain::{MAX_PEER_CERTIFICATES, Purpose, TrustStore};
use crate::tls::key_set::KeySet;
use crate::tls::rejection::CertificateRejection;
use crate::tls::security_level::SecurityLevel;

/// Checks the peer of one connection, and records the reason for a rejection.
#[derive(Debug)]
pub(crate) struct PeerCheck {
    trust: Arc<TrustStore>,
    hints: Arc<[DistinguishedName]>,
    level: SecurityLevel,
    rejection: OnceLock<CertificateRejection>,
    /// The authority that the peer has presented, if it is to be bootstrapped from this peer.
    bootstrapped_authority: OnceLock<Certificate>,
}

impl PeerCheck {
    pub(crate) fn new(keys: &KeySet, level: SecurityLevel) -> PeerCheck {
        PeerCheck {
            trust: Arc::clone(&keys.trust),
            hints: Arc::clone(&keys.hints),
            level,
            rejection: OnceLock::new(),
            bootstrapped_authority: OnceLock::new(),
        }
    }

    /// Returns the authority that the peer has presented, if it is to be bootstrapped from this
    /// peer.
    pub(crate) fn bootstrapped_authority(&self) -> Option<&Certificate> {
        self.bootstrapped_authority.get()
    }

    /// Returns the reason why the peer was rejected; `None` if it was not.
    pub(crate) fn rejection(&self) -> Option<&CertificateRejection> {
        self.rejection.get()
    }

    fn check(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), Error> {
        self.check_chain(own, others, now, purpose)
            .map_err(|rejection| {
                let error = rejection.to_tls();
                let _ = self.rejection.set(rejection);
                Error::InvalidCertificate(error)
            })
    }

    fn check_chain(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), CertificateRejection> {
        let own = Certificate::parse(own.clone().into_owned())
            .map_err(CertificateRejection::Unreadable)?;
        // Certificates that cannot be parsed cannot be part of a chain, so they are ignored.
        let last = others.last();
        let others: Vec<Certificate> = others
            .iter()
            .take(MAX_PEER_CERTIFICATES)
            .filter_map(|der| Certificate::parse(der.clone().into_owned()).ok())
            .collect();
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if !self.trust.authorities().is_empty() {
            return self
                .trust
                .check_at_level(&own, &others, now, purpose, self.level);
        }
        match purpose {
            Purpose::Client => Err(CertificateRejection::NotBootstrapped {
                subject: own.subject,
            }),
            Purpose::Server => {
                let authority = presented_authority(&own, &others, last, now, &self.trust)?;
                let _ = self.bootstrapped_authority.set(authority);
                Ok(())
            }
        }
    }

    /// Checks the handshake signature, which proves that the peer has the certificate's key.
    /// `only_first` restricts the algorithms to the first one of the scheme, as TLS 1.3 ties a
    /// scheme to one curve.
    fn verify_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
        only_first: bool,
    ) -> Result<HandshakeSignatureValid, Error> {
        let certificate = Certificate::parse(certificate.clone().into_owned())
            .map_err(|_| Error::InvalidCertificate(CertificateError::BadEncoding))?;
        let mapping = self.trust.algorithms().mapping;
        let of_scheme = mapping.iter().find(|(s, _)| *s == signature.scheme);
        let algorithms = of_scheme.map_or(&[][..], |(_, algorithms)| algorithms);
        let count = if only_first { 1 } else { algorithms.len() };
        let mut matching = algorithms.iter().take(count).filter(|algorithm| {
            algorithm.public_key_alg_id().as_ref() == certificate.key_algorithm
        });
        let is_valid = matching.any(|algorithm| {
            algorithm
                .verify_signature(&certificate.key, message, signature.signature())
                .is_ok()
        });
        if is_valid {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(Error::InvalidCertificate(CertificateError::BadSignature))
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // RFC 8446 section 4.4.3 forbids these schemes.
        if matches!(
            signature.scheme,
            SignatureScheme::RSA_PKCS1_SHA1
                | SignatureScheme::RSA_PKCS1_SHA256
                | SignatureScheme::RSA_PKCS1_SHA384
                | SignatureScheme::RSA_PKCS1_SHA512
        ) {
            return Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
        }
        self.verify_signature(message, certificate, signature, true)
    }

    fn schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms().supported_schemes()
    }
}

/// Returns the authority that a server presents: the last of its certificates, if that is
/// self-signed and leads to the server's own.
///
/// # Errors
/// Returns the reason why there is no such authority. Trusting another one would reject all peers.
fn presented_authority(
    own: &Certificate,
    others: &[Certificate],
    last: Option<&CertificateDer<'_>>,
    now: i64,
    trust: &TrustStore,
) -> Result<Certificate, CertificateRejection> {
    let authority = match last {
        Some(der) => Certificate::parse(der.clone().into_owned())
            .map_err(CertificateRejection::Unreadable)?,
        None => own.clone(),
    };
    if !authority.is_self_issued() {
        return Err(CertificateRejection::NoCaCertificate {
            subject: authority.subject,
            issuer: authority.issuer,
            is_only_one: last.is_none(),
        });
    }
    let only = TrustStore::new(vec![authority.clone()], trust.algorithms());
    only.check(own, others, now, Purpose::Server)?;
    Ok(authority)
}

impl ClientCertVerifier for PeerCheck {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(own, others, now, Purpose::Client)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, certificate, signature, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes()
    }
}

impl ServerCertVerifier for PeerCheck {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(own, others, now, Purpose::Server)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, certificate, signature, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes()
    }
}
