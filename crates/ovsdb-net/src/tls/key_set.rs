//! Reads and checks the three TLS files: a private key, its certificate, and the trusted CA certificates.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use ovsdb_util::text::path as name;
use rustls::DistinguishedName;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::tls::certificate::Certificate;
use crate::tls::chain::TrustStore;
use crate::tls::parameters::TlsParameters;
use crate::tls::pem_text::{EMPTY, Section, sections};
use crate::tls::rejection::SUPPORTED_KEYS;

/// The maximum size of a file in bytes. A bundle of many authorities is far smaller.
const MAX_FILE_SIZE: u64 = 4 << 20;
/// The maximum number of authorities that are listed in the log.
pub(crate) const MAX_LISTED_AUTHORITIES: usize = 5;
const NO_CERTIFICATE: &str = "there is no certificate in it";

/// The paths of the files, all in PEM form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Files {
    /// The private key.
    pub key: PathBuf,
    /// The certificate, followed by the intermediate certificates up to its authority, if it has
    /// any.
    pub certificate: PathBuf,
    /// The authorities whose certificates are accepted from peers.
    pub authorities: PathBuf,
    /// The CA certificates that are sent to peers after the own certificate (`--peer-ca-cert`), so
    /// that a peer that bootstraps its authority can take it from there. `None` sends those of
    /// `authorities` that lead up from the own certificate, as OpenSSL does.
    pub peer_authorities: Option<PathBuf>,
    /// Whether a missing `authorities` file is created from the CA certificate that the first
    /// server presents (`--bootstrap-ca-cert`).
    pub bootstrap: bool,
}

/// The purpose of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PemFileRole {
    Key,
    Certificate,
    Authorities,
}

impl fmt::Display for PemFileRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PemFileRole::Key => "the private key",
            PemFileRole::Certificate => "the certificate",
            PemFileRole::Authorities => "the CA certificate",
        })
    }
}

/// The reason why files cannot be used, with advice.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error(
        "{}: {role} cannot be read: {error}; make it readable for this user, or configure another path",
        name(path)
    )]
    Read {
        path: PathBuf,
        /// The expected content.
        role: PemFileRole,
        error: io::Error,
    },
    /// The content of a file was configured in place of its path.
    #[error(
        "{role}: the content of the file is configured in place of its path; write it to a file and configure the path"
    )]
    ContentAsPath {
        /// The expected content.
        role: PemFileRole,
    },
    /// The word with which Open vSwitch turns off the verification of peers was configured in place of a path.
    #[error(
        "the CA certificate `none` is not supported, as peers are always verified; configure the file of the CA that has signed their certificates"
    )]
    NoAuthority,
    /// The file does not have the expected content.
    #[error("{}: is not {role} in PEM form: {why}", name(path))]
    InvalidContent {
        path: PathBuf,
        /// The expected content.
        role: PemFileRole,
        /// The reason why it is invalid.
        why: String,
    },
    /// The private key does not belong to the certificate.
    #[error(
        "{}: is not the key of the certificate in {} (\"{subject}\"); use a key and a certificate that belong together",
        name(key),
        name(certificate)
    )]
    Mismatch {
        /// The file of the private key.
        key: PathBuf,
        /// The file of the certificate.
        certificate: PathBuf,
        subject: String,
    },
    #[error(
        "{}: the certificate \"{subject}\" expired on {end}; renew it",
        name(path)
    )]
    Expired {
        path: PathBuf,
        subject: String,
        end: String,
    },
    #[error(
        "{}: the certificate \"{subject}\" is not valid before {begin}; check this machine's clock, or renew the certificate",
        name(path)
    )]
    NotYetValid {
        path: PathBuf,
        subject: String,
        /// The beginning of its validity.
        begin: String,
    },
}

impl LoadError {
    /// Returns whether the files are in order, apart from a certificate that has expired or is not valid yet.
    pub fn is_date_error(&self) -> bool {
        matches!(
            self,
            LoadError::Expired { .. } | LoadError::NotYetValid { .. }
        )
    }

    fn is_not_found(&self) -> bool {
        matches!(self, LoadError::Read { error, .. } if error.kind() == io::ErrorKind::NotFound)
    }
}

/// The checked content of the files, which belong together.
#[derive(Debug)]
pub struct KeySet {
    pub(crate) certified: Arc<CertifiedKey>,
    pub(crate) trust: Arc<TrustStore>,
    pub(crate) hints: Arc<[DistinguishedName]>,
    pub(crate) provider: Arc<CryptoProvider>,
    /// Whether the configured ciphers are [ignored](TlsParameters::fallback).
    pub(crate) has_fallback_ciphers: bool,
    /// The issuers of the own certificate, from the direct one to the root.
    pub(crate) issuers: Vec<Certificate>,
    certificate: Certificate,
}

impl KeySet {
    /// Reads and checks the files.
    ///
    /// # Errors
    /// Returns the reason why they cannot be used, with advice.
    pub fn load(files: &Files, parameters: &TlsParameters) -> Result<KeySet, LoadError> {
        KeySet::load_at(files, parameters, current_time())
    }

    /// Like [`KeySet::load`], but checks the validity at another time, in seconds since 1970.
    ///
    /// # Errors
    /// Returns the reason why the files cannot be used at that time.
    pub fn load_at(
        files: &Files,
        parameters: &TlsParameters,
        now: i64,
    ) -> Result<KeySet, LoadError> {
        let keys = KeySet::read(files, parameters, now)?;
        keys.check_dates(files, now)?;
        Ok(keys)
    }

    /// Checks that the own certificate and an authority are valid at a time, in seconds since 1970.
    pub(crate) fn check_dates(&self, files: &Files, now: i64) -> Result<(), LoadError> {
        check_validity(&files.certificate, &self.certificate, now)?;
        // One valid authority suffices: the file may still have expired ones.
        let authorities = self.trust.authorities().iter();
        let results = authorities.map(|it| check_validity(&files.authorities, it, now));
        results.min_by_key(Result::is_err).unwrap_or(Ok(()))
    }

    /// Reads the files, and checks all but the validity periods. `now` selects among an authority's certificates.
    pub(crate) fn read(
        files: &Files,
        parameters: &TlsParameters,
        now: i64,
    ) -> Result<KeySet, LoadError> {
        let mut provider = aws_lc_rs::default_provider();
        let key = private_key(&files.key)?;
        // The library seeds its random generator on first use, which takes seconds on a busy host. During a handshake,
        // that time would make a healthy peer look silent.
        let _ = provider.secure_random.fill(&mut [0]);
        let chain = certificates(&files.certificate, PemFileRole::Certificate)?;
        let authorities = match certificates(&files.authorities, PemFileRole::Authorities) {
            Err(error) if files.bootstrap && error.is_not_found() => Vec::new(),
            authorities => authorities?,
        };
        let key = provider.key_provider.load_private_key(key).map_err(|_| {
            invalid_content(
                &files.key,
                PemFileRole::Key,
                &format!("it is damaged, or of an unsupported type (supported: {SUPPORTED_KEYS})"),
            )
        })?;
        let fallback = parameters.fallback(key.algorithm());
        let parameters = fallback.as_ref().unwrap_or(parameters);
        provider.cipher_suites.retain(|it| parameters.allows(it));
        let Some(certificate) = chain.first().cloned() else {
            return Err(invalid_content(
                &files.certificate,
                PemFileRole::Certificate,
                NO_CERTIFICATE,
            ));
        };
        let public = key.public_key();
        if !public.is_some_and(|public| public.ends_with(&certificate.key)) {
            return Err(LoadError::Mismatch {
                key: files.key.clone(),
                certificate: files.certificate.clone(),
                subject: certificate.subject,
            });
        }
        let hints = authorities
            .iter()
            .map(|authority| DistinguishedName::from(authority.subject_der.clone()));
        let hints = hints.collect();
        let trust = TrustStore::new(authorities, provider.signature_verification_algorithms);
        let roots = chain
            .last()
            .map_or_else(Vec::new, |last| trust.issuers_of(last, now));
        let intermediates = chain.iter().skip(1).cloned();
        let issuers = intermediates.chain(roots.iter().cloned()).collect();
        let sent_authorities = match &files.peer_authorities {
            Some(path) => certificates(path, PemFileRole::Authorities)?,
            None => roots,
        };
        let chain = chain.into_iter().chain(sent_authorities);
        let chain = chain.map(|certificate| certificate.der);
        Ok(KeySet {
            certified: Arc::new(CertifiedKey::new(chain.collect(), key)),
            hints,
            trust: Arc::new(trust),
            provider: Arc::new(provider),
            has_fallback_ciphers: fallback.is_some(),
            issuers,
            certificate,
        })
    }

    /// Returns whether another set has the same certificates. The private key then is the same,
    /// too.
    pub fn has_same_certificates(&self, other: &KeySet) -> bool {
        self.certified.cert == other.certified.cert
            && self.trust.authorities() == other.trust.authorities()
    }

    /// Returns whether there is no authority yet, so that it must be bootstrapped from the first
    /// server to which this program connects.
    pub fn is_awaiting_authority(&self) -> bool {
        self.trust.authorities().is_empty()
    }

    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }
}

impl KeySet {
    /// Describes the own certificate for the log.
    pub(crate) fn describe_certificate(&self) -> String {
        let certificate = &self.certificate;
        format!(
            "certificate \"{}\" of \"{}\", valid until {}",
            certificate.subject, certificate.issuer, certificate.end
        )
    }
}

/// Formats the own certificate and the trusted authorities with their expiry dates, so that the log
/// shows a missing authority.
impl fmt::Display for KeySet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let authorities = self.trust.authorities();
        write!(f, "{}; ", self.describe_certificate())?;
        match authorities.len() {
            0 => write!(f, "no CA yet")?,
            1 => write!(f, "1 CA")?,
            count => write!(f, "{count} CAs")?,
        }
        for authority in authorities.iter().take(MAX_LISTED_AUTHORITIES) {
            write!(f, ", \"{}\" until {}", authority.subject, authority.end)?;
        }
        match authorities.len().saturating_sub(MAX_LISTED_AUTHORITIES) {
            0 => Ok(()),
            rest => write!(f, ", and {rest} more"),
        }
    }
}

/// Returns the current time in seconds since 1970.
pub(crate) fn current_time() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.map_or(0, |now| i64::try_from(now.as_secs()).unwrap_or(i64::MAX))
}

/// Checks that a certificate is valid at a time, in seconds since 1970.
fn check_validity(path: &Path, certificate: &Certificate, now: i64) -> Result<(), LoadError> {
    let (path, subject) = (path.to_owned(), certificate.subject.clone());
    if now > certificate.not_after {
        let end = certificate.end.clone();
        return Err(LoadError::Expired { path, subject, end });
    }
    if now < certificate.not_before {
        let begin = certificate.begin.clone();
        return Err(LoadError::NotYetValid {
            path,
            subject,
            begin,
        });
    }
    Ok(())
}

fn read(path: &Path, role: PemFileRole) -> Result<Vec<u8>, LoadError> {
    let bytes =
        std::fs::File::open(path).and_then(|it| ovsdb_util::read_limited(it, MAX_FILE_SIZE));
    bytes.map_err(|error| {
        if ovsdb_util::text::is_pem_content(&path.to_string_lossy()) {
            LoadError::ContentAsPath { role }
        } else if role == PemFileRole::Authorities && path.ends_with("none") {
            // Callers may have made the word an absolute path.
            LoadError::NoAuthority
        } else {
            LoadError::Read {
                path: path.to_owned(),
                role,
                error,
            }
        }
    })
}

fn invalid_content(path: &Path, role: PemFileRole, why: &str) -> LoadError {
    LoadError::InvalidContent {
        path: path.to_owned(),
        role,
        why: why.to_owned(),
    }
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, LoadError> {
    let invalid = |why| invalid_content(path, PemFileRole::Key, why);
    let sections = sections(&read(path, PemFileRole::Key)?).map_err(invalid)?;
    let has = |label: &str| sections.iter().any(|section| section.label == label);
    let why = if has("ENCRYPTED PRIVATE KEY") || sections.iter().any(|section| section.encrypted) {
        "it is encrypted; store it without a passphrase"
    } else if has("OPENSSH PRIVATE KEY") {
        "it is an OpenSSH key; convert it with `ssh-keygen -p -m PEM -f FILE`"
    } else if has("CERTIFICATE") {
        "it contains a certificate; check whether the key and the certificate are swapped"
    } else {
        "there is no private key in it"
    };
    let key = sections.into_iter().find_map(|section| {
        let Section {
            label,
            encrypted,
            der,
        } = section;
        match label.as_str() {
            _ if encrypted => None,
            "PRIVATE KEY" => Some(PrivateKeyDer::Pkcs8(der.into())),
            "RSA PRIVATE KEY" => Some(PrivateKeyDer::Pkcs1(der.into())),
            "EC PRIVATE KEY" => Some(PrivateKeyDer::Sec1(der.into())),
            _ => None,
        }
    });
    key.ok_or_else(|| invalid(why))
}

fn certificates(path: &Path, role: PemFileRole) -> Result<Vec<Certificate>, LoadError> {
    let invalid = |why: &str| invalid_content(path, role, why);
    let sections = sections(&read(path, role)?).map_err(|why| match why {
        EMPTY => invalid(&format!("{EMPTY}: {NO_CERTIFICATE}")),
        why => invalid(why),
    })?;
    let is_key = |section: &Section| section.label.ends_with("PRIVATE KEY");
    let why = if sections.iter().any(is_key) {
        "it contains a private key; check whether the key and the certificate are swapped"
    } else if sections
        .iter()
        .any(|section| section.label.ends_with("CERTIFICATE REQUEST"))
    {
        "it contains a certificate signing request; have a CA sign it"
    } else {
        NO_CERTIFICATE
    };
    let ders = sections
        .into_iter()
        .filter(|section| section.label == "CERTIFICATE");
    let all = ders.map(|section| Certificate::parse(CertificateDer::from(section.der)));
    let all: Vec<Certificate> = all.collect::<Result<_, _>>().map_err(|why| invalid(&why))?;
    if all.is_empty() {
        Err(invalid(why))
    } else {
        Ok(all)
    }
}
