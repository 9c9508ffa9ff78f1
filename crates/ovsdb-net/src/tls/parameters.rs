//! Parses the selection of protocol versions and ciphers of ovsdb-server(1): `--ssl-protocols`,
//! `--ssl-ciphers` (ciphers(1) of OpenSSL) and `--ssl-ciphersuites`.

use rustls::crypto::aws_lc_rs::DEFAULT_CIPHER_SUITES;
use rustls::{CipherSuite, ProtocolVersion, SignatureAlgorithm, SupportedCipherSuite};

use crate::tls::cipher_list;
use crate::tls::security_level::SecurityLevel;

/// The warning that a [fallback](TlsParameters::fallback) is in use.
pub(crate) const FALLBACK_WARNING: &str = "the list of ciphers selects no supported cipher that this server's key can use; using the default ciphers";

/// The selected protocol versions and ciphers. `None` selects all that are supported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsParameters {
    versions: Option<(Version, Version)>,
    /// The ciphers of TLS 1.2.
    ciphers: Option<Vec<CipherSuite>>,
    /// The cipher suites of TLS 1.3.
    suites: Option<Vec<CipherSuite>>,
    /// The level in the list of ciphers, which also applies to TLS 1.3.
    pub(crate) level: SecurityLevel,
    /// Whether the value of `protocols` is invalid.
    pub has_unknown_protocols: bool,
    /// Warnings about invalid values, which are ignored.
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Version {
    V12,
    V13,
}

/// The supported cipher suites of TLS 1.3.
const SUITES: [(&str, CipherSuite); 3] = [
    (
        "TLS_AES_256_GCM_SHA384",
        CipherSuite::TLS13_AES_256_GCM_SHA384,
    ),
    (
        "TLS_AES_128_GCM_SHA256",
        CipherSuite::TLS13_AES_128_GCM_SHA256,
    ),
    (
        "TLS_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
    ),
];

/// The cipher suites of TLS 1.3 that only OpenSSL has.
const UNSUPPORTED_SUITES: [&str; 2] = ["TLS_AES_128_CCM_SHA256", "TLS_AES_128_CCM_8_SHA256"];

impl TlsParameters {
    /// Parses the values of the three options. An empty value selects everything that is supported.
    /// So does an invalid value of `protocols` or `suites`, which also adds a warning. Unknown names of
    /// ciphers and cipher suites are ignored.
    pub fn parse(protocols: &str, ciphers: &str, suites: &str) -> TlsParameters {
        let mut parameters = TlsParameters::default();
        if !protocols.is_empty() {
            parameters.versions = versions(protocols);
            if parameters.versions.is_none() {
                let warning = format!("{protocols}: SSL/TLS protocol not recognized");
                parameters.warnings.push(warning);
                parameters.has_unknown_protocols = true;
            }
        }
        if !ciphers.is_empty() {
            parameters.ciphers = Some(cipher_list::select(ciphers));
            parameters.level = SecurityLevel::of_list(ciphers);
        }
        if !suites.is_empty() {
            parameters.suites = cipher_suites(suites);
            if parameters.suites.is_none() {
                parameters.warnings.push(format!(
                    "TLS 1.3 ciphersuites {suites:?}: no cipher match; using the default ones; separate names by colons"
                ));
            }
        }
        parameters
    }

    /// Returns the same versions with all ciphers if no handshake could succeed with this kind of key, and otherwise
    /// `None`. OpenSSL has more ciphers, and a list that was written for it must not lock all clients out.
    pub(crate) fn fallback(&self, key: SignatureAlgorithm) -> Option<TlsParameters> {
        let mut supported = DEFAULT_CIPHER_SUITES.iter();
        let is_usable =
            supported.any(|it| self.allows(it) && it.usable_for_signature_algorithm(key));
        (!is_usable).then(|| TlsParameters {
            ciphers: None,
            suites: None,
            ..self.clone()
        })
    }

    /// Returns whether a cipher may be used.
    pub(crate) fn allows(&self, suite: &SupportedCipherSuite) -> bool {
        let version = match suite.version().version {
            ProtocolVersion::TLSv1_3 => Version::V13,
            _ => Version::V12,
        };
        let in_range = self
            .versions
            .is_none_or(|(first, last)| (first..=last).contains(&version));
        let list = match version {
            Version::V12 => &self.ciphers,
            Version::V13 => &self.suites,
        };
        in_range
            && self.level.allows(suite.suite())
            && list
                .as_ref()
                .is_none_or(|list| list.contains(&suite.suite()))
    }
}

/// Parses cipher suites as OpenSSL does: only colons separate the names, and spaces around them are ignored.
/// Returns `None` if it has no known name. `ovsdb-server` then logs an error, and keeps its defaults.
fn cipher_suites(text: &str) -> Option<Vec<CipherSuite>> {
    let mut names = text.split(':').map(str::trim_ascii);
    let named = |name: &str| SUITES.iter().find(|(known, _)| *known == name);
    let suites = Vec::from_iter(names.clone().filter_map(named).map(|(_, suite)| *suite));
    let is_valid = !suites.is_empty() || names.any(|it| UNSUPPORTED_SUITES.contains(&it));
    is_valid.then_some(suites)
}

fn version(name: &str) -> Option<Version> {
    match name {
        "TLSv1.2" => Some(Version::V12),
        "TLSv1.3" => Some(Version::V13),
        _ => None,
    }
}

/// Parses `V`, `V,W` and `V W` (all versions from the lowest to the highest), `V-W`, and `V+` (`V`
/// and later).
fn versions(text: &str) -> Option<(Version, Version)> {
    if let Some(first) = text.strip_suffix('+') {
        return Some((version(first)?, Version::V13));
    }
    if let Some((one, other)) = text.split_once('-') {
        let (one, other) = (version(one)?, version(other)?);
        return Some((one.min(other), one.max(other)));
    }
    let names = text.split([',', ' ', '\t']).filter(|name| !name.is_empty());
    let all: Vec<Version> = names.map(version).collect::<Option<_>>()?;
    Some((*all.iter().min()?, *all.iter().max()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowed(protocols: &str, ciphers: &str, suites: &str) -> Vec<String> {
        let parameters = TlsParameters::parse(protocols, ciphers, suites);
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let all = provider.cipher_suites.iter();
        let allowed = all.filter(|suite| parameters.allows(suite));
        allowed
            .map(|suite| format!("{:?}", suite.suite()))
            .collect()
    }

    #[test]
    fn empty_values_select_everything() {
        assert_eq!(allowed("", "", "").len(), 9);
        let all = allowed("TLSv1.3,TLSv1.2", "HIGH:!aNULL:!MD5", "");
        assert_eq!(all.len(), 9);
        assert_eq!(allowed("TLSv1.2+", "DEFAULT:@SECLEVEL=2", "").len(), 9);
        assert_eq!(allowed("", "DEFAULT:@SECLEVEL=4", "").len(), 6);
    }

    #[test]
    fn versions_are_a_range() {
        for text in ["TLSv1.3", "TLSv1.3+", "TLSv1.3-TLSv1.3"] {
            assert_eq!(allowed(text, "", "").len(), 3, "{text}");
        }
        assert_eq!(allowed("TLSv1.2", "", "").len(), 6);
        assert_eq!(allowed("TLSv1.3-TLSv1.2", "", "").len(), 9);
        for text in ["TLSv1.1", "TLSv1.2-TLSv1.3,TLSv1.3+", "TLSv1.2+TLSv1.3"] {
            let parameters = TlsParameters::parse(text, "", "");
            let warning = format!("{text}: SSL/TLS protocol not recognized");
            assert_eq!(parameters.warnings, [warning]);
            assert_eq!(parameters.versions, None);
            assert!(parameters.has_unknown_protocols);
        }
    }

    #[test]
    fn ciphers_are_selected_and_excluded_by_name_and_group() {
        let one = "ECDHE-ECDSA-AES256-GCM-SHA384";
        let count_for_tls12 = |ciphers: &str| allowed("TLSv1.2", ciphers, "").len();
        assert_eq!(count_for_tls12(one), 1);
        assert_eq!(count_for_tls12(&format!("DEFAULT:!{one}")), 5);
        assert_eq!(count_for_tls12(&format!("!{one}:ALL")), 5);
        assert_eq!(count_for_tls12("ALL:-aRSA"), 3);
        assert_eq!(count_for_tls12("ECDHE+AESGCM:aRSA+CHACHA20"), 5);
        assert_eq!(count_for_tls12("RC4"), 0);
        let suites = allowed("TLSv1.3", "", "TLS_AES_128_GCM_SHA256:TLS_NONE");
        assert_eq!(suites, ["TLS13_AES_128_GCM_SHA256"]);
    }

    /// The counts are those of `ovsdb-server` 3.5.
    #[test]
    fn list_without_a_known_suite_keeps_the_defaults_and_warns() {
        let [a, b, c] = SUITES.map(|(name, _)| name);
        for (suites, count, is_invalid) in [
            (format!(" {a} : {b} "), 2, false),
            (format!("{a}\r"), 1, false),
            (format!("{a},{b}:{c}"), 1, false),
            ("TLS_AES_128_CCM_8_SHA256:X".to_owned(), 0, false),
            (format!("{a},{b}"), 3, true),
            (format!("{a} {b}"), 3, true),
            (format!("{a}, {b}"), 3, true),
            (a.to_lowercase(), 3, true),
            (" ".to_owned(), 3, true),
        ] {
            assert_eq!(allowed("TLSv1.3", "", &suites).len(), count, "{suites}");
            let parameters = TlsParameters::parse("", "", &suites);
            assert_eq!(
                parameters.warnings.len(),
                usize::from(is_invalid),
                "{suites}"
            );
            assert!(!parameters.has_unknown_protocols);
        }
    }

    #[test]
    fn ciphers_are_dropped_only_if_none_is_left_for_the_key() {
        use SignatureAlgorithm::{ECDSA, ED25519, RSA};
        for (protocols, ciphers, suites, key, is_dropped) in [
            ("TLSv1.2", "DHE-RSA-AES256-SHA", "", RSA, true),
            ("TLSv1.2", "aECDSA", "", RSA, true),
            ("TLSv1.2", "aRSA", "", RSA, false),
            ("TLSv1.2", "aRSA", "", ECDSA, true),
            ("TLSv1.2", "aECDSA", "", ECDSA, false),
            ("TLSv1.2", "aRSA", "", ED25519, true),
            ("TLSv1.2", "aECDSA", "", ED25519, false),
            ("TLSv1.3", "", "TLS_AES_128_CCM_SHA256", RSA, true),
            ("", "aECDSA", "TLS_AES_128_CCM_SHA256", RSA, true),
            ("", "DHE-RSA-AES256-SHA", "", RSA, false),
        ] {
            let found = TlsParameters::parse(protocols, ciphers, suites).fallback(key);
            let expected = is_dropped.then(|| TlsParameters::parse(protocols, "", ""));
            assert_eq!(found, expected, "{protocols} {ciphers} {suites} {key:?}");
        }
    }
}
