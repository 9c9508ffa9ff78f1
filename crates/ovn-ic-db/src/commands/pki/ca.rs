//! Creates and renews keys and certificates in memory.

use anyhow::{Context, anyhow, ensure};
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData,
    SubjectPublicKeyInfo,
};
use time::{Duration, OffsetDateTime};
use x509_parser::oid_registry::{OID_X509_EXT_EXTENDED_KEY_USAGE, OID_X509_EXT_SUBJECT_ALT_NAME};
use x509_parser::prelude::{FromDer, X509Certificate};

/// How long before their creation certificates become valid, as clocks of other machines may be slow.
const CLOCK_TOLERANCE: Duration = Duration::hours(24);
/// How much longer a new or renewed CA is valid than the certificates that are made with it.
const EXTRA_CA_VALIDITY: Duration = Duration::days(3653);

/// A self-signed CA, like that of `ovs-pki init`.
pub struct Ca {
    key: KeyPair,
    /// Its certificate in DER format.
    certificate: Vec<u8>,
    /// The certificates of other CAs in the same file, which peers trust during a change of the CA.
    others: Vec<pem::Pem>,
    /// The end of its validity.
    pub expiry: OffsetDateTime,
}

/// A private key and its certificate, in PEM format.
pub struct KeyPairPem {
    pub key: String,
    pub certificate: String,
}

/// What a certificate is valid for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    /// Clients do not check a server's name, so only this keeps the key of one zone from posing as the server.
    Client,
    ServerAndClient,
}

impl Ca {
    /// Creates a CA that outlives certificates that are valid until `expiry`.
    pub fn new(expiry: OffsetDateTime) -> anyhow::Result<Ca> {
        // The default is ECDSA with P-256, which all supported versions of OpenSSL accept.
        let key = KeyPair::generate()?;
        let now = OffsetDateTime::now_utc().unix_timestamp();
        let subject = subject_with(&format!("ovn-ic-db CA {now}"));
        Ca::self_signed(key, subject, expiry, Vec::new())
    }

    /// Reads a CA from its key, and from certificates among which its own is.
    pub fn parse(key: &[u8], certificates: &[u8]) -> anyhow::Result<Ca> {
        // The errors of the parsers may quote the text.
        let key = KeyPair::from_pem(&String::from_utf8_lossy(key));
        let key = key.map_err(|_| anyhow!("cakey is not an unencrypted key in PEM form"))?;
        let all = pem::parse_many(certificates);
        let all = all.map_err(|_| anyhow!("cacert is not in PEM form"))?;
        let public_key = key.subject_public_key_info();
        let own_expiry = |section: &pem::Pem| {
            let parsed = parse(section.contents()).ok()?;
            (parsed.public_key().raw == public_key).then(|| parsed.validity.not_after.to_datetime())
        };
        let own = all.iter().filter_map(|it| Some((own_expiry(it)?, it)));
        let (expiry, own) = own
            .max_by_key(|(expiry, _)| *expiry)
            .context("cakey is not the key of a certificate in cacert")?;
        let others = all.iter().filter(|it| own_expiry(it).is_none());
        Ok(Ca {
            certificate: own.contents().to_vec(),
            others: others.cloned().collect(),
            expiry,
            key,
        })
    }

    /// Returns the CA with a certificate that outlives certificates that are valid until `expiry`. Its name and key
    /// stay, so the old certificate and the new one verify the same peers.
    pub fn renewed(self, expiry: OffsetDateTime) -> anyhow::Result<Ca> {
        let subject = subject_of(&parse(&self.certificate)?)?;
        let expiry = expiry.max(self.expiry - EXTRA_CA_VALIDITY);
        Ca::self_signed(self.key, subject, expiry, self.others)
    }

    fn self_signed(
        key: KeyPair,
        subject: DistinguishedName,
        expiry: OffsetDateTime,
        others: Vec<pem::Pem>,
    ) -> anyhow::Result<Ca> {
        let mut params = params(subject, expiry + EXTRA_CA_VALIDITY);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(Ca {
            certificate: params.self_signed(&key)?.der().to_vec(),
            expiry: params.not_after,
            key,
            others,
        })
    }

    /// Creates a key and a certificate.
    pub fn issue(
        &self,
        name: &str,
        usage: Usage,
        expiry: OffsetDateTime,
    ) -> anyhow::Result<KeyPairPem> {
        let key = KeyPair::generate()?;
        let mut params = params(subject_with(name), expiry);
        let usages = &mut params.extended_key_usages;
        if usage == Usage::ServerAndClient {
            usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        Ok(KeyPairPem {
            certificate: self.sign(params, &key)?,
            key: key.serialize_pem(),
        })
    }

    /// Returns a new certificate with the key, subject, alternative names and usage of one that this CA has issued.
    pub fn renew(&self, old: &[u8], expiry: OffsetDateTime) -> anyhow::Result<String> {
        let old = pem::parse(old).map_err(|_| anyhow!("it is not in PEM form"))?;
        let old = parse(old.contents())?;
        let own = parse(&self.certificate)?;
        ensure!(
            !old.is_ca() && old.verify_signature(Some(own.public_key())).is_ok(),
            "it is not a certificate that this CA has issued to a server or a client"
        );
        let mut params = params(subject_of(&old)?, expiry);
        for kept in [
            OID_X509_EXT_SUBJECT_ALT_NAME,
            OID_X509_EXT_EXTENDED_KEY_USAGE,
        ] {
            let Some(extension) = old.get_extension_unique(&kept)? else {
                continue;
            };
            let oid: Vec<_> = kept.iter().into_iter().flatten().collect();
            let mut copy = CustomExtension::from_oid_content(&oid, extension.value.to_vec());
            copy.set_criticality(extension.critical);
            params.custom_extensions.push(copy);
        }
        self.sign(
            params,
            &SubjectPublicKeyInfo::from_der(old.public_key().raw)?,
        )
    }

    /// Returns a certificate in PEM format, which expires with the CA at the latest.
    fn sign(
        &self,
        mut params: CertificateParams,
        key: &impl PublicKeyData,
    ) -> anyhow::Result<String> {
        params.not_after = params.not_after.min(self.expiry);
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let issuer = Issuer::from_ca_cert_der(&self.certificate.as_slice().into(), &self.key)?;
        Ok(params.signed_by(key, &issuer)?.pem())
    }

    /// Returns the CA's certificate and those of the other CAs in PEM format.
    pub fn certificates_pem(&self) -> String {
        let own = pem::Pem::new("CERTIFICATE", self.certificate.clone());
        let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
        let all = [&own].into_iter().chain(&self.others);
        all.map(|it| pem::encode_config(it, config)).collect()
    }

    /// Returns the CA's private key in PEM format.
    pub fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }
}

/// Checks that one of the CAs in `authorities` has issued a certificate that serves for `usage`. Both are in PEM format.
/// Returns the end of its validity.
pub fn check_issued(
    certificate: &[u8],
    authorities: &[u8],
    usage: Usage,
) -> anyhow::Result<OffsetDateTime> {
    let certificate = pem::parse(certificate).map_err(|_| anyhow!("it is not in PEM form"))?;
    let certificate = parse(certificate.contents())?;
    let all = pem::parse_many(authorities).map_err(|_| anyhow!("cacert is not in PEM form"))?;
    let mut all = all.iter().filter_map(|it| parse(it.contents()).ok());
    ensure!(
        all.any(|ca| certificate.verify_signature(Some(ca.public_key())).is_ok()),
        "it is from another CA than those in cacert"
    );
    let is_for_servers = certificate
        .extended_key_usage()?
        .is_none_or(|it| it.value.server_auth);
    ensure!(
        is_for_servers || usage == Usage::Client,
        "it is not valid for a server"
    );
    Ok(certificate.validity.not_after.to_datetime())
}

fn parse(der: &[u8]) -> anyhow::Result<X509Certificate<'_>> {
    let parsed = X509Certificate::from_der(der).map(|(_, certificate)| certificate);
    parsed.map_err(|_| anyhow!("it is not a valid X.509 certificate"))
}

fn subject_with(common_name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::OrganizationName, "ovn-ic-db");
    subject.push(DnType::CommonName, common_name);
    subject
}

fn subject_of(certificate: &X509Certificate<'_>) -> anyhow::Result<DistinguishedName> {
    let mut subject = DistinguishedName::new();
    for attribute in certificate.subject().iter_attributes() {
        let oid: Vec<_> = attribute.attr_type().iter().into_iter().flatten().collect();
        let kind = DnType::from_oid(&oid);
        // `push` would replace the first value.
        let is_first = subject.get(&kind).is_none();
        let value = attribute.as_str().ok().filter(|_| is_first);
        subject.push(kind, value.context("its subject cannot be copied")?);
    }
    Ok(subject)
}

fn params(subject: DistinguishedName, expiry: OffsetDateTime) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = subject;
    // The default is a hash of the key, which a renewed certificate would share with the old one.
    params.serial_number = Some(uuid::Uuid::new_v4().as_bytes().to_vec().into());
    params.not_before = OffsetDateTime::now_utc() - CLOCK_TOLERANCE;
    params.not_after = expiry;
    params
}
