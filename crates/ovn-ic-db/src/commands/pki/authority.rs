//! Creates keys and certificates in memory.

use rcgen::{
    BasicConstraints, CertificateParams, DnType, Error, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose,
};
use time::{Duration, OffsetDateTime};

/// How long before their creation certificates become valid, as clocks of other machines may be slow.
const CLOCK_TOLERANCE: Duration = Duration::hours(24);

/// A self-signed CA, like that of `ovs-pki init`.
pub struct Authority {
    certificate: String,
    key: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A private key and its certificate, in PEM format.
pub struct KeyPairPem {
    pub key: String,
    pub certificate: String,
}

impl Authority {
    /// Creates a CA whose certificate is valid for `days`.
    pub fn new(days: u32) -> Result<Authority, Error> {
        // The default is ECDSA with P-256, which all supported versions of OpenSSL accept.
        let key = KeyPair::generate()?;
        let now = OffsetDateTime::now_utc();
        let name = format!("ovn-ic-db test authority {}", now.unix_timestamp());
        let mut params = params(&name, days);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key)?;
        Ok(Authority {
            certificate: certificate.pem(),
            key: key.serialize_pem(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Creates a key and a certificate that are valid for servers and clients.
    pub fn issue(&self, name: &str, days: u32) -> Result<KeyPairPem, Error> {
        let key = KeyPair::generate()?;
        let mut params = params(name, days);
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        let certificate = params.signed_by(&key, &self.issuer)?;
        Ok(KeyPairPem {
            key: key.serialize_pem(),
            certificate: certificate.pem(),
        })
    }

    /// Returns the CA's certificate in PEM format.
    pub fn certificate_pem(&self) -> String {
        self.certificate.clone()
    }

    /// Returns the CA's private key in PEM format.
    pub fn key_pem(&self) -> String {
        self.key.clone()
    }
}

fn params(name: &str, days: u32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "ovn-ic-db");
    params.distinguished_name.push(DnType::CommonName, name);
    let now = OffsetDateTime::now_utc();
    params.not_before = now - CLOCK_TOLERANCE;
    params.not_after = now + Duration::days(days.into());
    params
}
