//! The reasons for which a peer's certificate is rejected.

use rustls::CertificateError;

/// The supported types of keys, for messages.
pub(crate) const SUPPORTED_KEYS: &str =
    "RSA of 2048 to 8192 bits, ECDSA P-256, P-384 and P-521, Ed25519";

/// The reason why a peer's certificate is rejected. In the log, its text follows the peer's
/// address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateRejection {
    /// The certificate cannot be parsed.
    #[error("its certificate cannot be parsed: {0}")]
    Unreadable(String),
    #[error("the certificate \"{subject}\" expired on {end}")]
    Expired { subject: String, end: String },
    #[error(
        "the certificate \"{subject}\" is not valid before {begin}; check this machine's clock"
    )]
    NotYetValid {
        subject: String,
        /// The beginning of its validity.
        begin: String,
    },
    /// No trusted authority has issued the certificate.
    #[error("the certificate \"{subject}\" is of a CA that is not trusted here: \"{issuer}\"")]
    UntrustedAuthority {
        subject: String,
        /// The issuer that the certificate names.
        issuer: String,
    },
    /// The certificate names a trusted authority, but that has not signed it.
    #[error(
        "the certificate \"{subject}\" has a wrong signature: its CA \"{issuer}\" has the name of one that is trusted here, but another key"
    )]
    BadSignature {
        subject: String,
        /// The issuer that the certificate names.
        issuer: String,
    },
    /// The type or size of the certificate's key is not supported.
    #[error("the certificate \"{subject}\" has an unsupported key (supported: {SUPPORTED_KEYS})")]
    UnsupportedKey { subject: String },
    /// The type of the signature is not supported.
    #[error(
        "the certificate \"{subject}\" has an unsupported signature algorithm (supported: SHA-256, -384 and -512, and Ed25519; RSA-PSS only with a salt of the digest's length)"
    )]
    UnsupportedAlgorithm { subject: String },
    /// The certificate does not meet the security level in the list of ciphers.
    #[error("the certificate \"{subject}\" has a {what} that is too weak for @SECLEVEL={level}")]
    TooWeak {
        subject: String,
        /// The weak part.
        what: &'static str,
        level: u8,
    },
    /// The certificate must not be used for this purpose.
    #[error("the certificate \"{subject}\" must not be used for this purpose: {what}")]
    WrongPurpose {
        subject: String,
        /// The violated rule.
        what: &'static str,
    },
    /// A name of the certificate violates the name constraints of an authority above it.
    #[error(
        "the certificate \"{subject}\" violates the name constraints of \"{authority}\" with {name}"
    )]
    NameNotPermitted {
        subject: String,
        /// The subject of the authority.
        authority: String,
        /// A description of the name.
        name: String,
    },
    /// An extension that restricts the certificate cannot be parsed, or is repeated.
    #[error("the certificate \"{subject}\" has a malformed or repeated extension {extension}")]
    MalformedExtension {
        subject: String,
        /// The object identifier of the extension.
        extension: String,
    },
    /// webpki rejects the chain, although it meets the rules of OpenSSL.
    #[error("the chain of the certificate \"{subject}\" is invalid: {why}")]
    InvalidChain {
        subject: String,
        /// The violated rule.
        why: &'static str,
    },
    /// The certificate has an extension that this program neither supports nor may ignore.
    #[error("the certificate \"{subject}\" has the unsupported extension {extension}")]
    UnsupportedExtension {
        subject: String,
        /// The name or object identifier of the extension.
        extension: String,
    },
    /// The authority is to be bootstrapped from this server, but it presents no CA certificate.
    #[error(
        "could not bootstrap CA cert: the last certificate that it shows, \"{subject}\" of \"{issuer}\", is not self-signed{}",
        if *.is_only_one { "; it shows no other, so it is probably not configured to send its CA certificate" } else { "" }
    )]
    NoCaCertificate {
        subject: String,
        /// The issuer that the certificate names.
        issuer: String,
        /// Whether the server has presented no other certificate than its own.
        is_only_one: bool,
    },
    /// A client has connected before the authority was bootstrapped.
    #[error(
        "the certificate \"{subject}\" cannot be checked: this program has not bootstrapped its CA certificate yet"
    )]
    NotBootstrapped { subject: String },
    /// The chain is too long, or has too many candidates for its issuers.
    #[error("the chain of the certificate \"{subject}\" is too long")]
    ChainTooLong { subject: String },
}

impl CertificateRejection {
    /// Returns the corresponding error of rustls, which determines the TLS alert that the peer
    /// receives.
    pub(crate) fn to_tls(&self) -> CertificateError {
        match self {
            CertificateRejection::Unreadable(_)
            | CertificateRejection::MalformedExtension { .. } => CertificateError::BadEncoding,
            CertificateRejection::Expired { .. } => CertificateError::Expired,
            CertificateRejection::NotYetValid { .. } => CertificateError::NotValidYet,
            CertificateRejection::UntrustedAuthority { .. }
            | CertificateRejection::ChainTooLong { .. }
            | CertificateRejection::NameNotPermitted { .. }
            | CertificateRejection::InvalidChain { .. }
            | CertificateRejection::NoCaCertificate { .. }
            | CertificateRejection::NotBootstrapped { .. } => CertificateError::UnknownIssuer,
            CertificateRejection::BadSignature { .. } => CertificateError::BadSignature,
            CertificateRejection::UnsupportedAlgorithm { .. }
            | CertificateRejection::UnsupportedKey { .. }
            | CertificateRejection::TooWeak { .. }
            | CertificateRejection::WrongPurpose { .. } => CertificateError::InvalidPurpose,
            CertificateRejection::UnsupportedExtension { .. } => {
                CertificateError::UnhandledCriticalExtension
            }
        }
    }
}
