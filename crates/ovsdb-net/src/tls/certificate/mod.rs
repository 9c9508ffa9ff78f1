//! Parses the parts of a certificate that the checks need (RFC 5280 section 4.1).

pub(crate) mod extensions;
pub(crate) mod names;

use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::{Any, FromDer, Tag};
use x509_parser::prelude::X509Certificate;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::{AttributeTypeAndValue, X509Name, X509Version};

use extensions::Extensions;
use names::CanonicalName;

/// The maximum number of characters of a name in messages. Longer names are cut off.
const MAX_NAME_LENGTH: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The whole certificate.
    pub der: CertificateDer<'static>,
    /// The subject, escaped for messages.
    pub subject: String,
    /// The subject's common name, unescaped; `None` if it has none that is text.
    pub common_name: Option<String>,
    /// The issuer, escaped for messages.
    pub issuer: String,
    /// The first second of its validity, in seconds since 1970.
    pub not_before: i64,
    /// The last second of its validity, in seconds since 1970.
    pub not_after: i64,
    /// The last second of its validity, as text.
    pub end: String,
    /// The first second of its validity, as text.
    pub begin: String,
    pub(crate) subject_der: Vec<u8>,
    pub(crate) issuer_der: Vec<u8>,
    pub(crate) subject_name: CanonicalName,
    pub(crate) issuer_name: CanonicalName,
    /// All common names of the subject; `None` if one is not text.
    pub(crate) common_names: Option<Vec<String>>,
    /// The e-mail addresses in the subject; `None` if one is not an `IA5String`.
    pub(crate) email_addresses: Option<Vec<String>>,
    serial: Vec<u8>,
    /// The signed part of the certificate.
    pub(crate) signed: Vec<u8>,
    pub(crate) signature: Vec<u8>,
    /// The content of the signature's `AlgorithmIdentifier`.
    pub(crate) signature_algorithm: Vec<u8>,
    /// The content of the `AlgorithmIdentifier` of the subject's key.
    pub(crate) key_algorithm: Vec<u8>,
    pub(crate) key: Vec<u8>,
    /// The length of an RSA key's modulus in bytes; `None` for other keys.
    pub(crate) rsa_length: Option<usize>,
    /// Whether it is of X.509 version 1, which has no extensions.
    pub(crate) is_version_1: bool,
    pub(crate) extensions: Extensions,
}

/// Returns the common name of the first certificate of a peer's chain, or `None` if there is none.
pub fn common_name_of(chain: Option<&[CertificateDer<'_>]>) -> Option<String> {
    let first = chain?.first()?.clone().into_owned();
    Certificate::parse(first).ok()?.common_name
}

impl Certificate {
    /// Parses a certificate.
    ///
    /// # Errors
    /// Returns the reason why it is invalid.
    pub fn parse(der: CertificateDer<'static>) -> Result<Certificate, String> {
        // The parser's error is not used, as it may quote the data.
        let unreadable = || "it is not a valid X.509 certificate".to_owned();
        let (rest, parsed) = X509Certificate::from_der(&der).map_err(|_| unreadable())?;
        if !rest.is_empty() {
            return Err("something follows the certificate".to_owned());
        }
        let tbs = &parsed.tbs_certificate;
        if tbs.signature != parsed.signature_algorithm {
            return Err("it has two different signature algorithms".to_owned());
        }
        let signature_algorithm = algorithm(&der, 1).ok_or_else(unreadable)?;
        let key_algorithm = algorithm(tbs.subject_pki.raw, 0).ok_or_else(unreadable)?;
        let rsa_length = match tbs.subject_pki.parsed() {
            Ok(PublicKey::RSA(key)) => Some(key.modulus.iter().skip_while(|b| **b == 0).count()),
            _ => None,
        };
        let text = |attribute: &AttributeTypeAndValue<'_>| names::text(attribute.attr_value());
        let address = |attribute: &AttributeTypeAndValue<'_>| {
            text(attribute).filter(|_| attribute.attr_value().tag() == Tag::Ia5String)
        };
        Ok(Certificate {
            subject: printable(&tbs.subject.to_string()),
            common_name: common_name(&tbs.subject),
            issuer: printable(&tbs.issuer.to_string()),
            not_before: tbs.validity.not_before.timestamp(),
            not_after: tbs.validity.not_after.timestamp(),
            begin: printable(&tbs.validity.not_before.to_string()),
            end: printable(&tbs.validity.not_after.to_string()),
            subject_der: tbs.subject.as_raw().to_vec(),
            issuer_der: tbs.issuer.as_raw().to_vec(),
            subject_name: CanonicalName::new(&tbs.subject),
            issuer_name: CanonicalName::new(&tbs.issuer),
            common_names: tbs.subject.iter_common_name().map(text).collect(),
            email_addresses: tbs.subject.iter_email().map(address).collect(),
            serial: tbs.raw_serial().to_vec(),
            signed: tbs.as_ref().to_vec(),
            signature: parsed.signature_value.data.to_vec(),
            signature_algorithm,
            key_algorithm,
            key: tbs.subject_pki.subject_public_key.data.to_vec(),
            rsa_length,
            is_version_1: tbs.version == X509Version::V1,
            extensions: Extensions::parse(tbs.extensions()),
            der: der.clone(),
        })
    }

    /// Returns whether subject and issuer are the same.
    pub(crate) fn is_self_issued(&self) -> bool {
        self.subject_name == self.issuer_name
    }

    /// Returns whether it is valid at a time, in seconds since 1970.
    pub(crate) fn is_valid_at(&self, now: i64) -> bool {
        (self.not_before..=self.not_after).contains(&now)
    }

    /// Returns whether its `authorityKeyIdentifier`, if it has one, agrees with a certificate.
    pub(crate) fn has_issuer_id_of(&self, issuer: &Certificate) -> bool {
        let id = &self.extensions.issuer_id;
        let keys = id.key_id.as_ref().zip(issuer.extensions.key_id.as_ref());
        keys.is_none_or(|(named, actual)| named == actual)
            && id
                .serial
                .as_ref()
                .is_none_or(|named| *named == issuer.serial)
            && id
                .issuer
                .as_ref()
                .is_none_or(|named| *named == issuer.issuer_name)
    }
}

/// Returns the first common name. One with a NUL is ignored, as other programs could take it for a
/// shorter name.
fn common_name(subject: &X509Name<'_>) -> Option<String> {
    let bytes = subject.iter_common_name().next()?.attr_value().data;
    let name = std::str::from_utf8(bytes).ok()?;
    let is_name = !name.is_empty() && !name.contains('\0');
    is_name.then(|| name.to_owned())
}

/// Splits DER into its consecutive values. Returns `None` if it is malformed.
fn elements(mut der: &[u8]) -> Option<Vec<Any<'_>>> {
    let mut found = Vec::new();
    while !der.is_empty() {
        let (rest, element) = Any::from_der(der).ok()?;
        found.push(element);
        der = rest;
    }
    Some(found)
}

/// Returns the content of the `AlgorithmIdentifier` at an index of a DER sequence.
fn algorithm(der: &[u8], index: usize) -> Option<Vec<u8>> {
    let (_, outer) = Any::from_der(der).ok()?;
    Some(elements(outer.data)?.get(index)?.data.to_vec())
}

/// Escapes text of an untrusted certificate for quotation marks in a log line, and limits its
/// length.
pub(crate) fn printable(text: &str) -> String {
    let escaped = ovsdb_util::text::line(text).replace('"', "\\\"");
    ovsdb_util::text::shortened(&escaped, MAX_NAME_LENGTH).into_owned()
}
