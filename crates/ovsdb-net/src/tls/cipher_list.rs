//! Evaluates a list of TLS 1.2 ciphers in the notation of OpenSSL (openssl-ciphers(1)).

use std::collections::BTreeSet;

use rustls::CipherSuite;

/// The supported ciphers, with their names in OpenSSL. The names in the standard are those of the variants.
pub const CIPHERS: [(&str, CipherSuite); 6] = [
    (
        "ECDHE-ECDSA-AES256-GCM-SHA384",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "ECDHE-ECDSA-AES128-GCM-SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "ECDHE-ECDSA-CHACHA20-POLY1305",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    (
        "ECDHE-RSA-AES256-GCM-SHA384",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "ECDHE-RSA-AES128-GCM-SHA256",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "ECDHE-RSA-CHACHA20-POLY1305",
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
];

/// The beginnings that replace a whole list, each with the list that it stands for. The first match counts.
const SUITE_B: [(&str, &str); 4] = [
    ("SUITEB128ONLY", "aECDSA+AES128"),
    ("SUITEB128C2", "aECDSA+AES256"),
    ("SUITEB128", "aECDSA+AESGCM"),
    ("SUITEB192", "aECDSA+AES256"),
];

/// Returns the supported ciphers that a list selects, without its order. Unknown names select nothing.
///
/// OpenSSL rejects a list with stray characters, such as quotes. Here they separate the rules, so that the list still
/// restricts what it was meant to.
pub fn select(list: &str) -> Vec<CipherSuite> {
    let list = list.trim_matches(is_separator);
    let suite_b = SUITE_B.iter().find(|(name, _)| list.starts_with(name));
    let list = suite_b.map_or(list, |(_, replacement)| replacement);
    // This word has a meaning only at the beginning.
    let (mut selected, list) = match list.strip_prefix("DEFAULT") {
        Some(rest) => (matching("ALL"), rest),
        None => (BTreeSet::new(), list),
    };
    let mut forbidden = BTreeSet::new();
    // These two signs need no separator before them.
    let list = list.replace('!', ":!").replace('@', ":@");
    for rule in list.split(is_separator) {
        match rule.split_at_checked(1) {
            // These set the order, which has no effect here, and the security level, which is read separately.
            Some(("+" | "@", _)) => {}
            Some(("!", names)) => forbidden.extend(matching(names)),
            Some(("-", names)) => selected = &selected - &matching(names),
            _ => selected.extend(matching(rule)),
        }
    }
    let remaining = selected.difference(&forbidden);
    remaining.map(|position| CIPHERS[*position].1).collect()
}

fn is_separator(character: char) -> bool {
    !character.is_ascii_alphanumeric() && !"-_.=+!@".contains(character)
}

/// Returns the positions of the ciphers with a name, in a group, or in all of several groups (`ECDHE+AESGCM`).
fn matching(names: &str) -> BTreeSet<usize> {
    let fits = |position: &usize| {
        let (cipher, suite) = CIPHERS[*position];
        names
            .split('+')
            .all(|it| it == cipher || Some(it) == suite.as_str() || is_in_group(cipher, it))
    };
    (0..CIPHERS.len()).filter(fits).collect()
}

/// Some groups have none of our ciphers, although their names suggest it: `RSA` means the key exchange, and `SHA256` and
/// `SHA384` mean a separate MAC, which AEAD ciphers lack.
fn is_in_group(cipher: &str, group: &str) -> bool {
    match group {
        "ALL" | "HIGH" | "TLSv1.2" | "ECDH" | "ECDHE" | "EECDH" | "kECDHE" | "kEECDH" => true,
        "aRSA" => cipher.contains("-RSA-"),
        "aECDSA" | "ECDSA" => cipher.contains("-ECDSA-"),
        "AES" | "AESGCM" | "FIPS" => cipher.contains("-AES"),
        "AES128" | "AES256" | "CHACHA20" => cipher.contains(group),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `tests/system/ovn/tls` compares the lists that OpenSSL 3.0 accepts with its results.
    #[test]
    fn standard_names_and_stray_characters_are_understood() {
        for (list, same) in [
            (
                "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
                "ECDHE-RSA-AES128-GCM-SHA256",
            ),
            ("\u{feff}\"DEFAULT:!aRSA\"\r\n", "aECDSA"),
            ("AES128\tCHACHA20", "AES128:CHACHA20"),
            ("é:!:-:+:@:aRSA", "aRSA"),
        ] {
            assert!(!select(same).is_empty(), "{same}");
            assert_eq!(select(list), select(same), "{list}");
        }
    }
}
