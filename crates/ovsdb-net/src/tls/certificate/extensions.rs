//! Parses the extensions that restrict what a certificate may be used for (RFC 5280 section 4.2).

use x509_parser::asn1_rs::{Any, Class, Tag};
use x509_parser::extensions::{self, ParsedExtension, X509Extension};

use super::names::{CanonicalName, GeneralName};
use super::{elements, printable};

const KEY_USAGE: &str = "2.5.29.15";
const SUBJECT_ALT_NAME: &str = "2.5.29.17";
const BASIC_CONSTRAINTS: &str = "2.5.29.19";
const NAME_CONSTRAINTS: &str = "2.5.29.30";
const EXTENDED_KEY_USAGE: &str = "2.5.29.37";
const NETSCAPE_TYPE: &str = "2.16.840.1.113730.1.1";
/// The extensions that may be critical although they have no effect, as in `ovsdb-server`, which
/// asks OpenSSL to check neither policies nor revocation.
const WITHOUT_EFFECT: [&str; 6] = [
    "2.5.29.31",            // cRLDistributionPoints
    "2.5.29.32",            // certificatePolicies
    "2.5.29.33",            // policyMappings
    "2.5.29.36",            // policyConstraints
    "2.5.29.54",            // inhibitAnyPolicy
    "1.3.6.1.5.5.7.48.1.5", // OCSP noCheck
];
/// The extension of a proxy certificate, which OpenSSL rejects even if it is not critical.
const PROXY: &str = "1.3.6.1.5.5.7.1.14";
/// The addresses and AS numbers of RFC 3779.
const RESOURCES: [&str; 2] = ["1.3.6.1.5.5.7.1.7", "1.3.6.1.5.5.7.1.8"];

/// The extensions of a certificate. `None` means that it does not have the extension.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Extensions {
    pub(crate) basic_constraints: Option<BasicConstraints>,
    /// The roles that `keyUsage` permits, and whether it has `keyCertSign`.
    pub(crate) key_usage: Option<(Roles, bool)>,
    pub(crate) extended_key_usage: Option<Roles>,
    pub(crate) netscape_type: Option<Roles>,
    pub(crate) alternative_names: Option<Vec<GeneralName>>,
    pub(crate) name_constraints: Option<NameConstraints>,
    pub(crate) key_id: Option<Vec<u8>>,
    pub(crate) issuer_id: IssuerId,
    /// The identifier of the first extension that must not be ignored, but is not supported.
    pub(crate) unsupported: Option<String>,
    /// The identifier of the first restriction that is malformed or repeated. Ignoring it would
    /// lift the restriction.
    pub(crate) malformed: Option<String>,
    /// The identifier of an extension with resources of RFC 3779.
    pub(crate) resources: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BasicConstraints {
    pub(crate) is_authority: bool,
    /// The maximum number of authorities below this one; `None` for any number.
    pub(crate) path_length: Option<u32>,
}

/// The roles in a connection that an extension permits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Roles {
    pub(crate) client: bool,
    pub(crate) server: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NameConstraints {
    pub(crate) permitted: Vec<GeneralName>,
    pub(crate) excluded: Vec<GeneralName>,
}

/// What `authorityKeyIdentifier` says about the issuer's certificate. Each part is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct IssuerId {
    pub(crate) key_id: Option<Vec<u8>>,
    pub(crate) serial: Option<Vec<u8>>,
    pub(crate) issuer: Option<CanonicalName>,
}

impl Extensions {
    /// Parses extensions. Their faults are recorded, so that a file of authorities stays usable if
    /// one of them has a fault.
    pub(super) fn parse(all: &[X509Extension<'_>]) -> Extensions {
        let mut parsed = Extensions::default();
        for extension in all {
            let id = printable(&extension.oid.to_id_string());
            if parsed.add(&id, extension).is_none() {
                parsed.malformed.get_or_insert(id);
            }
        }
        parsed
    }

    /// Stores an extension. Returns `None` if it is a malformed or repeated restriction.
    fn add(&mut self, id: &str, extension: &X509Extension<'_>) -> Option<()> {
        match (id, extension.parsed_extension()) {
            (_, ParsedExtension::BasicConstraints(constraints)) => {
                let constraints = BasicConstraints {
                    is_authority: constraints.ca,
                    path_length: constraints.path_len_constraint,
                };
                return set_once(&mut self.basic_constraints, constraints);
            }
            (_, ParsedExtension::KeyUsage(usage)) => {
                let client = usage.digital_signature() || usage.key_agreement();
                let server = client || usage.key_encipherment();
                let usage = (Roles { client, server }, usage.key_cert_sign());
                return set_once(&mut self.key_usage, usage);
            }
            // `anyExtendedKeyUsage` permits neither role, in OpenSSL as in webpki.
            (_, ParsedExtension::ExtendedKeyUsage(usage)) => {
                let (client, server) = (usage.client_auth, usage.server_auth);
                return set_once(&mut self.extended_key_usage, Roles { client, server });
            }
            (_, ParsedExtension::NSCertType(kind)) => {
                let (client, server) = (kind.ssl_client(), kind.ssl_server());
                return set_once(&mut self.netscape_type, Roles { client, server });
            }
            (BASIC_CONSTRAINTS | KEY_USAGE | EXTENDED_KEY_USAGE | NETSCAPE_TYPE, _) => return None,
            // x509-parser skips the parts of these two that it cannot parse.
            (SUBJECT_ALT_NAME, _) => {
                let names = sequence(extension.value)?;
                let names = names.iter().map(GeneralName::parse);
                return set_once(&mut self.alternative_names, names.collect::<Option<_>>()?);
            }
            (NAME_CONSTRAINTS, _) => {
                let constraints = name_constraints(extension.value)?;
                return set_once(&mut self.name_constraints, constraints);
            }
            (_, ParsedExtension::SubjectKeyIdentifier(key)) => self.key_id = Some(key.0.to_vec()),
            (_, ParsedExtension::AuthorityKeyIdentifier(key)) => self.issuer_id = issuer_id(key),
            _ if RESOURCES.contains(&id) => self.resources = Some(id.to_owned()),
            _ => {}
        }
        if id == PROXY || extension.critical && !WITHOUT_EFFECT.contains(&id) {
            self.unsupported.get_or_insert_with(|| id.to_owned());
        }
        Some(())
    }
}

fn set_once<T>(place: &mut Option<T>, value: T) -> Option<()> {
    place.replace(value).is_none().then_some(())
}

/// Returns the elements of a DER sequence, after which nothing may follow.
fn sequence(der: &[u8]) -> Option<Vec<Any<'_>>> {
    match &elements(der)?[..] {
        [sequence] if sequence.tag() == Tag::Sequence => elements(sequence.data),
        _ => None,
    }
}

fn name_constraints(der: &[u8]) -> Option<NameConstraints> {
    let mut constraints = NameConstraints::default();
    for subtrees in sequence(der)? {
        let bases = match (subtrees.class(), subtrees.tag().0) {
            (Class::ContextSpecific, 0) => &mut constraints.permitted,
            (Class::ContextSpecific, 1) => &mut constraints.excluded,
            _ => return None,
        };
        for subtree in elements(subtrees.data)? {
            match &elements(subtree.data)?[..] {
                [base] => bases.push(GeneralName::parse(base)?),
                // RFC 5280 forbids a minimum and a maximum.
                _ => return None,
            }
        }
    }
    Some(constraints)
}

fn issuer_id(key: &extensions::AuthorityKeyIdentifier<'_>) -> IssuerId {
    let mut issuers = key.authority_cert_issuer.iter().flatten();
    IssuerId {
        key_id: key.key_identifier.as_ref().map(|id| id.0.to_vec()),
        serial: key.authority_cert_serial.map(<[u8]>::to_vec),
        issuer: issuers.find_map(|name| match name {
            extensions::GeneralName::DirectoryName(name) => Some(CanonicalName::new(name)),
            _ => None,
        }),
    }
}
