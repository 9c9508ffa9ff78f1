//! Inputs of the fuzzer `certificates`: valid chains below constrained CAs.

use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    NameConstraints, PublicKeyData, SanType,
};

use crate::{Result, Seeds};

fn name(common_name: Option<&str>) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::OrganizationName, "zones");
    if let Some(common_name) = common_name {
        name.push(DnType::CommonName, common_name);
    }
    name
}

fn authority(common_name: &str, permitted: Vec<GeneralSubtree>) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = name(Some(common_name));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    params.key_usages = vec![
        KeyUsagePurpose::KeyCertSign,
        KeyUsagePurpose::DigitalSignature,
    ];
    params.name_constraints = (!permitted.is_empty()).then(|| NameConstraints {
        permitted_subtrees: permitted,
        excluded_subtrees: vec![GeneralSubtree::DnsName("old.zones.test".to_owned())],
    });
    params
}

fn peer(names: Vec<SanType>) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = name(Some("a.zones.test"));
    params.subject_alt_names = names;
    params.use_authority_key_identifier_extension = true;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params
}

/// Issues each certificate by the one before it, with the fuzzer's signatures. The first `trusted` are authorities.
fn input(chain: Vec<CertificateParams>, trusted: u8) -> Result<Vec<u8>> {
    let mut issuer: Option<Issuer<'_, KeyPair>> = None;
    let mut all = Vec::new();
    for params in chain {
        let key = KeyPair::generate()?;
        let (certificate, signer) = match &issuer {
            None => (params.self_signed(&key)?, &key),
            Some(issuer) => (params.signed_by(&key, issuer)?, issuer.key()),
        };
        let mut der = certificate.der().to_vec();
        der.pop();
        der.extend(signer.der_bytes().last());
        all.push([&u16::try_from(der.len())?.to_be_bytes()[..], &der].concat());
        issuer = Some(Issuer::new(params, key));
    }
    all[usize::from(trusted)..].reverse();
    Ok([vec![trusted << 1], all.concat()].concat())
}

pub fn add(seeds: &mut Seeds) -> Result<()> {
    let of_web = vec![
        GeneralSubtree::DnsName("zones.test".to_owned()),
        GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([10, 0, 0, 0], 8)),
    ];
    let of_others = vec![
        GeneralSubtree::Rfc822Name(".zones.test".to_owned()),
        GeneralSubtree::DirectoryName(name(None)),
    ];
    let names = vec![
        SanType::DnsName("a.zones.test".try_into()?),
        SanType::IpAddress([10, 0, 0, 1].into()),
        SanType::Rfc822Name("a@a.zones.test".try_into()?),
        SanType::URI("spiffe://zones.test/a".try_into()?),
    ];
    let plain = |name| authority(name, Vec::new());
    let web = authority("root", of_web);
    let others = authority("between", of_others);
    for (chain, trusted) in [
        (vec![web.clone(), peer(Vec::new())], 1),
        (vec![web.clone(), plain("between"), peer(names.clone())], 2),
        (vec![plain("root"), others, peer(names)], 1),
        (vec![web, plain("root"), plain("peer")], 1),
    ] {
        seeds.add("certificates", None, input(chain, trusted)?);
    }
    Ok(())
}
