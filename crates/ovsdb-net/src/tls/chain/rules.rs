//! The rules that OpenSSL applies to each certificate of a path, including the root.
//!
//! A certificate without extensions may be used for any purpose, and a root needs no
//! `basicConstraints` if it is of version 1 or has a `keyUsage`.

use super::{Purpose, name_constraints};
use crate::tls::certificate::Certificate;
use crate::tls::certificate::extensions::Roles;
use crate::tls::rejection::CertificateRejection;

/// Checks a peer's own certificate, at a time in seconds since 1970.
pub(super) fn check_peer(
    own: &Certificate,
    now: i64,
    purpose: Purpose,
) -> Result<(), CertificateRejection> {
    check_validity(own, now)?;
    check_peer_extensions(own, purpose)
}

/// Checks the issuers in a path, which begins with the peer's own certificate.
pub(super) fn check_issuers(
    path: &[&Certificate],
    now: i64,
    purpose: Purpose,
) -> Result<(), CertificateRejection> {
    // A certificate by which a CA signs its own new key counts towards no path length.
    let mut authorities_below = 0;
    for (index, issuer) in path.iter().enumerate().skip(1) {
        check_validity(issuer, now)?;
        check_extensions(issuer, purpose)?;
        check_may_issue(issuer, index + 1 == path.len(), authorities_below)?;
        name_constraints::check(issuer, &path[..index])?;
        authorities_below += u32::from(!issuer.is_self_issued());
    }
    Ok(())
}

/// Checks that a trusted certificate can end some path: as an issuer, or as a peer's own
/// self-signed certificate.
pub(super) fn check_authority(authority: &Certificate) -> Result<(), CertificateRejection> {
    let check = |purpose| {
        if authority.is_self_issued() && check_peer_extensions(authority, purpose).is_ok() {
            return Ok(());
        }
        check_extensions(authority, purpose)?;
        check_may_issue(authority, true, 0)
    };
    check(Purpose::Server).or_else(|_| check(Purpose::Client))
}

fn check_validity(certificate: &Certificate, now: i64) -> Result<(), CertificateRejection> {
    let subject = certificate.subject.clone();
    if now > certificate.not_after {
        let end = certificate.end.clone();
        return Err(CertificateRejection::Expired { subject, end });
    }
    if now < certificate.not_before {
        let begin = certificate.begin.clone();
        return Err(CertificateRejection::NotYetValid { subject, begin });
    }
    Ok(())
}

/// Checks the extensions that apply to peers and issuers alike.
fn check_extensions(
    certificate: &Certificate,
    purpose: Purpose,
) -> Result<(), CertificateRejection> {
    let (subject, extensions) = (certificate.subject.clone(), &certificate.extensions);
    if let Some(extension) = extensions.malformed.clone() {
        return Err(CertificateRejection::MalformedExtension { subject, extension });
    }
    if let Some(extension) = extensions.unsupported.clone() {
        return Err(CertificateRejection::UnsupportedExtension { subject, extension });
    }
    let what = match purpose {
        Purpose::Client => "its extendedKeyUsage has no clientAuth",
        Purpose::Server => "its extendedKeyUsage has no serverAuth",
    };
    let is_permitted = permits(extensions.extended_key_usage, purpose);
    require(is_permitted, certificate, what)
}

fn check_peer_extensions(own: &Certificate, purpose: Purpose) -> Result<(), CertificateRejection> {
    check_extensions(own, purpose)?;
    // OpenSSL checks that the issuers have these resources, too. Nothing here does.
    if let Some(extension) = own.extensions.resources.clone() {
        let subject = own.subject.clone();
        return Err(CertificateRejection::UnsupportedExtension { subject, extension });
    }
    let key_usage = own.extensions.key_usage.map(|(roles, _)| roles);
    let is_permitted = permits(key_usage, purpose);
    require(is_permitted, own, "its keyUsage does not allow it")?;
    let is_permitted = permits(own.extensions.netscape_type, purpose);
    require(is_permitted, own, "its nsCertType does not allow it")
}

/// Checks whether a certificate may issue others, with `below` authorities between it and the
/// peer's certificate. `is_last` is whether it ends the path.
fn check_may_issue(
    issuer: &Certificate,
    is_last: bool,
    below: u32,
) -> Result<(), CertificateRejection> {
    let (constraints, usage) = (
        issuer.extensions.basic_constraints,
        issuer.extensions.key_usage,
    );
    let is_authority = match constraints {
        Some(constraints) => constraints.is_authority,
        None => is_last && issuer.is_self_issued() && (issuer.is_version_1 || usage.is_some()),
    };
    let what = "it is not a CA (basicConstraints)";
    require(is_authority, issuer, what)?;
    let signs_certificates = usage.is_none_or(|(_, signs_certificates)| signs_certificates);
    let what = "its keyUsage has no keyCertSign";
    require(signs_certificates, issuer, what)?;
    let path_length = constraints.and_then(|constraints| constraints.path_length);
    let what = "there are too many CAs below it";
    require(path_length.is_none_or(|max| below <= max), issuer, what)
}

/// Returns whether an extension permits a purpose, which a missing one does.
fn permits(roles: Option<Roles>, purpose: Purpose) -> bool {
    roles.is_none_or(|roles| match purpose {
        Purpose::Client => roles.client,
        Purpose::Server => roles.server,
    })
}

fn require(
    is_met: bool,
    certificate: &Certificate,
    what: &'static str,
) -> Result<(), CertificateRejection> {
    if is_met {
        Ok(())
    } else {
        Err(CertificateRejection::WrongPurpose {
            subject: certificate.subject.clone(),
            what,
        })
    }
}
