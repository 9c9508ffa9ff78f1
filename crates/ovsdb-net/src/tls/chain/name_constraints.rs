//! Applies a CA's name constraints to the certificates below it (RFC 5280 section 4.2.1.10).
//!
//! webpki compares only the DNS names and addresses of `subjectAltName`. OpenSSL also compares the
//! subject, its e-mail addresses, URIs, and a common name that looks like a DNS name. Roles
//! identify a client by its common name, and a certificate of version 1 has only its subject.

use std::net::IpAddr;

use crate::tls::certificate::extensions::NameConstraints;
use crate::tls::certificate::names::GeneralName;
use crate::tls::certificate::names::GeneralName::{Directory, Dns, Email, Ip, Other, Uri};
use crate::tls::certificate::{Certificate, printable};
use crate::tls::rejection::CertificateRejection;

/// The maximum number of comparisons of one certificate's names with one CA's constraints. A
/// certificate that needs more is rejected.
const MAX_COMPARISONS: usize = 1 << 18;
/// The type of an `otherName` with an internationalized e-mail address (RFC 9598).
const UTF8_MAILBOX: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 8, 9];

/// Checks the certificates below an authority, of which the first is the peer's own.
pub(super) fn check(
    authority: &Certificate,
    below: &[&Certificate],
) -> Result<(), CertificateRejection> {
    let Some(constraints) = &authority.extensions.name_constraints else {
        return Ok(());
    };
    for (index, certificate) in below.iter().enumerate() {
        let is_peer = index == 0;
        if (is_peer || !certificate.is_self_issued())
            && let Some(name) = find_violation(certificate, is_peer, constraints)
        {
            return Err(CertificateRejection::NameNotPermitted {
                subject: certificate.subject.clone(),
                authority: authority.subject.clone(),
                name,
            });
        }
    }
    Ok(())
}

/// Describes the first name that violates the constraints; `None` if there is none.
fn find_violation(
    certificate: &Certificate,
    is_peer: bool,
    constraints: &NameConstraints,
) -> Option<String> {
    let Some(names) = constrained_names(certificate, is_peer) else {
        return Some("a malformed subject".to_owned());
    };
    let bases = constraints.permitted.len() + constraints.excluded.len();
    if names.len().saturating_mul(bases) > MAX_COMPARISONS {
        return Some("too many names".to_owned());
    }
    let violation = names.iter().find(|name| !is_permitted(name, constraints));
    violation.map(describe)
}

/// Returns the names to which constraints apply; `None` if the subject has a malformed one.
fn constrained_names(certificate: &Certificate, is_peer: bool) -> Option<Vec<GeneralName>> {
    let alternative_names = certificate.extensions.alternative_names.clone();
    let mut names = alternative_names.unwrap_or_default();
    if is_peer && !names.iter().any(|name| matches!(name, Dns(_))) {
        for name in certificate.common_names.as_ref()? {
            let name = name.trim_end_matches('\0');
            if name.contains('\0') {
                return None;
            }
            names.extend(is_dns_name(name).then(|| Dns(name.into())));
        }
    }
    let addresses = certificate.email_addresses.as_ref()?.iter();
    names.extend(addresses.map(|address| Email(address.as_str().into())));
    if !certificate.subject_name.is_empty() {
        names.push(Directory(certificate.subject_name.clone()));
    }
    Some(names)
}

/// Returns whether a common name counts as a DNS name. As in OpenSSL, a single label does not.
fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.chars().all(is_allowed)
    };
    name.contains('.') && name.split('.').all(is_label)
}

/// Returns whether a name meets the constraints of its form. One that cannot be compared with
/// them does not.
fn is_permitted(name: &GeneralName, constraints: &NameConstraints) -> bool {
    let compare = |bases: &[GeneralName]| -> Option<Vec<bool>> {
        let of_form = bases.iter().filter(|base| has_form_of(name, base));
        of_form.map(|base| is_within(name, base)).collect()
    };
    let permitted = compare(&constraints.permitted);
    let excluded = compare(&constraints.excluded);
    permitted.is_some_and(|within| within.is_empty() || within.contains(&true))
        && excluded.is_some_and(|within| !within.contains(&true))
}

fn has_form_of(name: &GeneralName, base: &GeneralName) -> bool {
    match (name, base) {
        (Other { .. }, Other { .. }) => name == base,
        (Other { oid, .. }, Email(_)) => oid == UTF8_MAILBOX,
        _ => std::mem::discriminant(name) == std::mem::discriminant(base),
    }
}

/// Returns whether a name is in the subtree of a base; `None` if they cannot be compared.
fn is_within(name: &GeneralName, base: &GeneralName) -> Option<bool> {
    match (name, base) {
        (Directory(name), Directory(base)) => Some(name.starts_with(base)),
        (Dns(name), Dns(base)) => Some(strip_suffix(name, base).is_some_and(|labels| {
            labels.is_empty() || labels.ends_with(b".") || matches!(base[..], [] | [b'.', ..])
        })),
        (Email(name), Email(base)) => {
            let (user, host) = split_address(name)?;
            Some(match split_address(base) {
                Some((only, base)) => {
                    (only.is_empty() || only == user) && host.eq_ignore_ascii_case(base)
                }
                None => is_host_within(host, base),
            })
        }
        (Uri(name), Uri(base)) => Some(is_host_within(host_of_uri(name)?, base)),
        (Ip(address), Ip(base)) => {
            if !matches!((address.len(), base.len()), (4 | 16, 8 | 32)) {
                return None;
            }
            let (network, mask) = base.split_at(base.len() / 2);
            let mut bytes = address.iter().zip(network).zip(mask);
            Some(address.len() == network.len() && bytes.all(|((a, n), mask)| (a ^ n) & mask == 0))
        }
        _ => None,
    }
}

/// Compares the host of an e-mail address or a URI: `a.example` is that host alone, and
/// `.a.example` is every host below it.
fn is_host_within(host: &[u8], base: &[u8]) -> bool {
    strip_suffix(host, base).is_some_and(|labels| labels.is_empty() != base.starts_with(b"."))
}

/// Removes a suffix in any ASCII case.
fn strip_suffix<'a>(name: &'a [u8], suffix: &[u8]) -> Option<&'a [u8]> {
    let (rest, end) = name.split_at(name.len().checked_sub(suffix.len())?);
    end.eq_ignore_ascii_case(suffix).then_some(rest)
}

/// Splits an e-mail address into its user and its host.
fn split_address(address: &[u8]) -> Option<(&[u8], &[u8])> {
    let at = address.iter().rposition(|byte| *byte == b'@')?;
    Some((&address[..at], &address[at + 1..]))
}

/// Returns the host of `SCHEME://HOST[:PORT][/PATH]`. Returns `None` for other forms, such as one
/// with a user, about whose host parsers disagree.
fn host_of_uri(uri: &[u8]) -> Option<&[u8]> {
    let colon = uri.iter().position(|byte| *byte == b':')?;
    let rest = uri[colon..].strip_prefix(b"://")?;
    let host_and_port = rest.split(|byte| *byte == b'/').next()?;
    let host = host_and_port.split(|byte| *byte == b':').next()?;
    let is_plain = !host_and_port.iter().any(|byte| b"@[?#".contains(byte));
    (is_plain && !host.is_empty()).then_some(host)
}

fn describe(name: &GeneralName) -> String {
    let quoted = |form: &str, name: &[u8]| {
        let name = printable(&String::from_utf8_lossy(name));
        format!("the {form} \"{name}\"")
    };
    match name {
        Dns(name) => quoted("DNS name", name),
        Email(name) => quoted("e-mail address", name),
        Uri(name) => quoted("URI", name),
        Ip(bytes) => {
            let v4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
            match v4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)) {
                Ok(address) => format!("the address {address}"),
                Err(_) => "a malformed address".to_owned(),
            }
        }
        Directory(_) => "its subject or a directory name".to_owned(),
        Other { .. } => "a name of an unsupported form".to_owned(),
    }
}
