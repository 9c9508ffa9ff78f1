//! Detects whether a database's rows request a different TLS configuration than its client port serves.

use ic_observer::reports::tls::TlsMismatch;
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remotes::plan::Listen;

use super::decision::RowFacts;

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
pub(super) struct PortFacts {
    pub rows: RowFacts,
    pub keys: RowKeys,
    /// Whether `ssl_protocols` is ignored.
    pub has_unknown_protocols: bool,
}

/// Returns the most serious difference, or `None` if there is none or the operator has chosen it.
pub(super) fn find(facts: &PortFacts) -> Option<TlsMismatch> {
    let rows = &facts.rows;
    let (asked, has_own_keys) = (rows.plan.demand(), rows.plan.has_own_keys);
    let has_tls_row = rows.plan.rows.has_tls();
    let lacks_keys = matches!(facts.keys, RowKeys::Missing | RowKeys::Unusable);
    // The socket of a `pssl:` row ends with that row, and not at the next start.
    let has_tls_socket = rows.plan.listen != Listen::Rows || asked.is_some();
    let has_tls_by_rows =
        has_tls_socket && rows.by_rows.is_some() && rows.has_keys && !has_own_keys;
    let has_tls = has_own_keys || rows.by_rows.is_some();
    Some(match facts.keys {
        // `OVN_IC_DB_PLAINTEXT` has no effect on the clients that use TLS now.
        keys if has_tls_by_rows && (asked.is_none() || keys == RowKeys::Missing) => {
            TlsMismatch::EndsAtRestart
        }
        RowKeys::Unusable if has_tls_by_rows => TlsMismatch::KeysUnusable,
        _ if rows.plan.plaintext.is_some() => return None,
        _ if asked.is_none() && rows.by_rows == Some(Plaintext::Refuse) && has_own_keys => {
            TlsMismatch::OpensAtRestart
        }
        _ if lacks_keys && !has_own_keys && has_tls_row => TlsMismatch::KeysUnusable,
        RowKeys::Other if has_own_keys => TlsMismatch::OtherKeys,
        _ if facts.has_unknown_protocols && (has_tls || has_tls_row) => {
            TlsMismatch::UnknownProtocols
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use TlsMismatch::*;

    use super::*;

    /// Runs the check for port 1. `words` has those of [`RowFacts::parse`], and the state of the keys.
    fn decide(words: &str) -> Option<TlsMismatch> {
        let has = |word| words.split(' ').any(|it| it == word);
        let keys = [
            ("no-row", RowKeys::Missing),
            ("unusable", RowKeys::Unusable),
            ("other", RowKeys::Other),
        ];
        let rows = RowFacts::parse(words);
        find(&PortFacts {
            keys: keys
                .iter()
                .find(|it| has(it.0))
                .map_or(RowKeys::Usable, |it| it.1),
            rows,
            has_unknown_protocols: has("typo"),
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
            "pssl:1 refuses ssl=true no-row",
            "pssl:1 plaintext",
            "pssl:1 plaintext allows unusable keyless",
            "pssl:1 refuses ssl=true unusable",
            "pssl:1 plaintext ssl=true other",
            "ptcp:1 refuses keyless",
            "ptcp:1 allows keyless no-row",
            "ptcp:1:10.0.0.1 allows listen=rows",
        ] {
            assert_eq!(decide(words), None, "{words}");
        }
    }

    #[test]
    fn each_difference_is_named_with_its_cause() {
        for (words, expected) in [
            (
                "pssl:1 ptcp:1:10.0.0.1 refuses no-row keyless",
                KeysUnusable,
            ),
            ("refuses ssl=true", OpensAtRestart),
            ("refuses", EndsAtRestart),
            ("pssl:1 refuses no-row", EndsAtRestart),
            ("ptcp:1 allows plaintext", EndsAtRestart),
            ("pssl:1 refuses unusable", KeysUnusable),
            ("pssl:1 ptcp:1 allows unusable keyless", KeysUnusable),
            ("pssl:2 ptcp:1 no-row", KeysUnusable),
            ("pssl:1 ptcp:1 unusable", KeysUnusable),
            ("pssl:1 ptcp:1 ssl=true other", OtherKeys),
            ("ssl=true typo", UnknownProtocols),
        ] {
            assert_eq!(decide(words), Some(expected), "{words}");
        }
    }
}
