//! The names in certificates, in the forms in which they are compared (RFC 5280 sections 4.2.1.6
//! and 7.1).

use x509_parser::asn1_rs::{Any, Class, FromDer, Tag};
use x509_parser::x509::X509Name;

use super::elements;

/// A distinguished name. As in OpenSSL, names are equal if they differ only in string types, ASCII
/// case and repeated spaces: a CA that is issued again by another tool keeps its certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CanonicalName(Vec<Vec<Attribute>>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Attribute {
    oid: Vec<u8>,
    /// The tag of a value that is not text; `None` for text.
    tag: Option<u32>,
    value: Vec<u8>,
}

impl CanonicalName {
    pub(super) fn new(name: &X509Name<'_>) -> CanonicalName {
        let parts = name.iter_rdn().map(|part| {
            let attributes = part.iter().map(|attribute| {
                let value = attribute.attr_value();
                let (tag, value) = match text(value) {
                    Some(text) => (None, fold(&text)),
                    None => (Some(value.tag().0), value.data.to_vec()),
                };
                let oid = attribute.attr_type().as_bytes().to_vec();
                Attribute { oid, tag, value }
            });
            let mut attributes: Vec<Attribute> = attributes.collect();
            attributes.sort();
            attributes
        });
        CanonicalName(parts.collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether this name is `base`, or below it.
    pub(crate) fn starts_with(&self, base: &CanonicalName) -> bool {
        self.0.starts_with(&base.0)
    }
}

/// Decodes a string of any type that names use. Returns `None` for other or invalid values.
pub(super) fn text(value: &Any<'_>) -> Option<String> {
    let width = match value.tag() {
        Tag::Utf8String => return String::from_utf8(value.data.to_vec()).ok(),
        Tag::PrintableString | Tag::Ia5String | Tag::TeletexString | Tag::VisibleString => 1,
        Tag::BmpString => 2,
        Tag::UniversalString => 4,
        _ => return None,
    };
    let decode = |unit: &[u8]| {
        let code = unit
            .iter()
            .fold(0, |code, byte| code << 8 | u32::from(*byte));
        char::from_u32(code).filter(|_| unit.len() == width)
    };
    value.data.chunks(width).map(decode).collect()
}

/// Converts to lower case, and leaves one space between words.
fn fold(text: &str) -> Vec<u8> {
    let words = text.split([' ', '\t', '\n', '\x0b', '\x0c', '\r']);
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    words.join(" ").to_ascii_lowercase().into_bytes()
}

/// A name of a subject, or the base of a name constraint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum GeneralName {
    Dns(Vec<u8>),
    Email(Vec<u8>),
    Uri(Vec<u8>),
    /// An address. In a constraint, its mask follows.
    Ip(Vec<u8>),
    Directory(CanonicalName),
    /// A form for which no comparison is defined.
    Other {
        tag: u32,
        /// The type of an `otherName`; empty for other forms.
        oid: Vec<u8>,
    },
}

impl GeneralName {
    /// Parses a name. Returns `None` if it is malformed.
    pub(super) fn parse(name: &Any<'_>) -> Option<GeneralName> {
        let tag = name.tag().0;
        // A string in the constructed encoding would be compared together with its inner headers.
        let is_constructed = matches!(tag, 0 | 3 | 4 | 5);
        if name.class() != Class::ContextSpecific || name.header.is_constructed() != is_constructed
        {
            return None;
        }
        let bytes = name.data.to_vec();
        Some(match tag {
            0 => GeneralName::Other {
                tag,
                oid: elements(name.data)?.first()?.data.to_vec(),
            },
            1 => GeneralName::Email(bytes),
            2 => GeneralName::Dns(bytes),
            4 => {
                let (_, name) = X509Name::from_der(name.data).ok()?;
                GeneralName::Directory(CanonicalName::new(&name))
            }
            6 => GeneralName::Uri(bytes),
            7 => GeneralName::Ip(bytes),
            3 | 5 | 8 => GeneralName::Other {
                tag,
                oid: Vec::new(),
            },
            _ => return None,
        })
    }
}
