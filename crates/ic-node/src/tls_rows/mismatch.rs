//! Detects whether a database's rows request a different TLS configuration than its client port serves.

use ic_observer::reports::tls::TlsMismatch;
use ic_settings::RowAuthority;
use ic_settings::tls_rows::demand::{self, PlainClients};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remote::NetworkTarget;

/// The state of the keys named in the `SSL` row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RowKeys {
    /// There is no such row.
    Missing,
    Unusable,
    Usable,
    /// They are usable, but others are in use.
    Other,
}

/// The rows, the settings and the state of a client port.
pub(super) struct PortFacts<'a> {
    pub port: u16,
    /// The targets of the `Connection` rows.
    pub targets: &'a [&'a str],
    pub keys: RowKeys,
    /// Whether `ssl_protocols` is ignored.
    pub has_unknown_protocols: bool,
    pub authority: RowAuthority,
    /// Whether the settings name the keys.
    pub has_own_keys: bool,
    /// The plaintext policy that the rows set at startup. `None` if they did not turn TLS on.
    pub by_rows: Option<Plaintext>,
    /// Whether any keys are loaded.
    pub has_keys: bool,
}

/// Returns the most serious difference, or `None` if there is none or the operator has chosen it.
pub(super) fn find(facts: &PortFacts) -> Option<TlsMismatch> {
    let asked = demand::of(facts.targets.iter().copied(), facts.port);
    let tls_ports: Vec<_> = facts
        .targets
        .iter()
        .filter_map(|it| NetworkTarget::parse(it).filter(|it| it.is_tls))
        .map(|it| it.port.unwrap_or(facts.port))
        .collect();
    let lacks_keys = matches!(facts.keys, RowKeys::Missing | RowKeys::Unusable);
    let is_chosen = matches!(
        facts.authority,
        RowAuthority::Keys
            | RowAuthority::Nothing {
                is_plaintext_set: true
            }
    );
    let has_setting = matches!(facts.authority, RowAuthority::Nothing { .. });
    let is_open = asked.is_some_and(|it| it != PlainClients::Everywhere)
        && facts.by_rows != Some(Plaintext::Refuse);
    let has_tls_by_rows = facts.by_rows.is_some() && facts.has_keys;
    let has_tls = facts.has_own_keys || facts.by_rows.is_some();
    Some(match facts.keys {
        _ if is_open && !is_chosen => match facts.keys {
            _ if has_setting => TlsMismatch::OpenBySetting,
            RowKeys::Missing => TlsMismatch::OpenWithoutKeys,
            _ if tls_ports.contains(&facts.port) => TlsMismatch::OpenUntilRestart,
            _ => TlsMismatch::ClosesAtRestart,
        },
        // `OVN_IC_DB_PLAINTEXT` has no effect on the clients that use TLS now.
        keys if has_tls_by_rows && (asked.is_none() || keys == RowKeys::Missing) => {
            TlsMismatch::EndsAtRestart
        }
        RowKeys::Unusable if has_tls_by_rows => TlsMismatch::KeysUnusable,
        _ if is_chosen => return None,
        _ if lacks_keys && !facts.has_own_keys && !tls_ports.is_empty() => {
            TlsMismatch::KeysUnusable
        }
        _ if asked.is_some() && !has_tls && has_setting => TlsMismatch::OffBySetting,
        _ if asked.is_some() && !has_tls => TlsMismatch::OffUntilRestart,
        RowKeys::Other if facts.has_own_keys => TlsMismatch::OtherKeys,
        _ if facts.has_unknown_protocols && (has_tls || !tls_ports.is_empty()) => {
            TlsMismatch::UnknownProtocols
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use TlsMismatch::*;

    use super::*;

    /// Runs the check for port 1. `words` lists the targets, and the differences from a server without settings or TLS.
    fn decide(words: &str) -> Option<TlsMismatch> {
        let words: Vec<_> = words.split(' ').collect();
        let has = |word| words.contains(&word);
        let keys = [
            ("no-row", RowKeys::Missing),
            ("unusable", RowKeys::Unusable),
            ("other", RowKeys::Other),
        ];
        let modes = [("refuses", Plaintext::Refuse), ("allows", Plaintext::Allow)];
        find(&PortFacts {
            port: 1,
            targets: &words,
            keys: keys
                .iter()
                .find(|it| has(it.0))
                .map_or(RowKeys::Usable, |it| it.1),
            has_unknown_protocols: has("typo"),
            authority: match (has("ssl=true") || has("ssl=false"), has("plaintext")) {
                (true, is_plaintext_set) => RowAuthority::Nothing { is_plaintext_set },
                (false, true) => RowAuthority::Keys,
                (false, false) => RowAuthority::Full,
            },
            has_own_keys: has("ssl=true"),
            by_rows: modes.iter().find(|it| has(it.0)).map(|it| it.1),
            has_keys: !has("keyless"),
        })
    }

    #[test]
    fn port_that_serves_what_was_asked_or_chosen_has_no_mismatch() {
        for words in [
            "no-row",
            "unusable typo",
            "ptcp:1 ssl=true no-row",
            "pssl:1 refuses",
            "pssl:1 refuses other",
            "pssl:2 refuses",
            "pssl:1 ptcp:1 refuses",
            "pssl:1 ptcp:1 allows",
            "pssl:1 ptcp:1 ssl=true no-row",
            "pssl:2 ptcp:1",
            "pssl:2 ptcp:1 ssl=false",
            "pssl:1 plaintext",
            "pssl:1 plaintext allows unusable keyless",
            "pssl:1 plaintext ssl=false",
            "pssl:1 plaintext ssl=true other",
            "ptcp:1 refuses keyless",
        ] {
            assert_eq!(decide(words), None, "{words}");
        }
    }

    #[test]
    fn each_difference_is_named_with_its_cause() {
        for (words, expected) in [
            ("pssl:1", OpenUntilRestart),
            ("pssl:1:db1.test", OpenUntilRestart),
            ("pssl:x", OpenUntilRestart),
            ("pssl:1 allows", OpenUntilRestart),
            ("pssl:1 ptcp:1:127.0.0.1", OpenUntilRestart),
            ("pssl:2", ClosesAtRestart),
            ("pssl:2 unusable", ClosesAtRestart),
            ("pssl:1 ssl=true", OpenBySetting),
            ("pssl:2 ssl=false", OpenBySetting),
            ("pssl:1 no-row", OpenWithoutKeys),
            ("refuses", EndsAtRestart),
            ("pssl:1 refuses no-row", EndsAtRestart),
            ("ptcp:1 allows plaintext", EndsAtRestart),
            ("pssl:1 refuses unusable", KeysUnusable),
            ("pssl:1 ptcp:1 allows unusable keyless", KeysUnusable),
            ("pssl:2 ptcp:1 no-row", KeysUnusable),
            ("pssl:1 ptcp:1", OffUntilRestart),
            ("pssl:1 ptcp:1 ssl=false", OffBySetting),
            ("pssl:1 ptcp:1 ssl=true other", OtherKeys),
            ("ssl=true typo", UnknownProtocols),
        ] {
            assert_eq!(decide(words), Some(expected), "{words}");
        }
    }
}
