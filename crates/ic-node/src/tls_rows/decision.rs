//! Decides how the rows change the TLS of a client port.
//!
//! The rows decide the protocol, and keys decide only whether TLS works. Removing rows never opens a running port to
//! plaintext: in `ovsdb-server`, that closes the port. Only a `ptcp:` row does.

use ic_settings::RowAuthority;
use ic_settings::tls_rows::demand::{self, PlainClients};
use ovsdb_server::admission::Plaintext;

/// The rows and the settings of a client port, and what the rows have done to it so far.
pub(super) struct RowFacts<'a> {
    pub port: u16,
    /// The targets of the `Connection` rows.
    pub targets: Vec<&'a str>,
    pub has_ssl_row: bool,
    /// Whether any keys are loaded.
    pub has_keys: bool,
    pub authority: RowAuthority,
    /// Whether the server listens only where a row says, so that a removed row takes its socket with it.
    pub is_opened_by_rows: bool,
    /// The plaintext policy that the rows have set. `None` if they have not configured TLS.
    pub by_rows: Option<Plaintext>,
}

impl RowFacts<'_> {
    pub fn demand(&self) -> Option<PlainClients> {
        demand::of(self.targets.iter().copied(), self.port)
    }

    fn plain_clients(&self) -> PlainClients {
        demand::plain_clients(self.authority, self.targets.iter().copied(), self.port)
    }

    /// Returns whether a `ptcp:` row ends the requirement of TLS. A row with an address does so only on a port that has
    /// never had keys, where it undoes a mistake. Otherwise, it may be left over from beside a `pssl:` row.
    fn has_opening_row(&self) -> bool {
        let targets = || self.targets.iter().copied();
        demand::has_wildcard_plain_row(targets(), self.port)
            || !self.has_keys && demand::has_public_plain_row(targets(), self.port)
    }
}

/// Returns the policy that the port should take from the rows, or `None` if it needs no change.
pub(super) fn wanted(facts: &RowFacts) -> Option<Plaintext> {
    let is_tls_only = facts.plain_clients() != PlainClients::Everywhere;
    let wanted = match facts.by_rows {
        _ if is_tls_only && facts.authority.plaintext.is_none() => Plaintext::Refuse,
        Some(_) if facts.is_opened_by_rows || facts.has_opening_row() => Plaintext::Allow,
        None if !facts.authority.has_own_keys && facts.demand().is_some() => Plaintext::Allow,
        _ => return None,
    };
    (facts.by_rows != Some(wanted)).then_some(wanted)
}

/// Returns whether unusable keys keep a standalone server from starting: it would have no client, and its keys can be
/// repaired while it is down. If nothing names any keys, it starts, so that its Unix socket can undo the rows.
pub(super) fn needs_keys_to_start(facts: &RowFacts) -> bool {
    let names_keys = facts.has_ssl_row || facts.authority.has_own_keys;
    names_keys && facts.plain_clients() == PlainClients::Nowhere
}

#[cfg(test)]
impl RowFacts<'_> {
    /// Reads the facts of port 1. `words` lists the targets, and the differences from a server that has a row `SSL`,
    /// but neither settings nor TLS.
    pub fn parse(words: &str) -> RowFacts<'_> {
        let targets = Vec::from_iter(words.split(' '));
        let has = |word| targets.contains(&word);
        let modes = [("refuses", Plaintext::Refuse), ("allows", Plaintext::Allow)];
        RowFacts {
            port: 1,
            has_ssl_row: !has("no-row"),
            has_keys: !has("keyless"),
            authority: RowAuthority {
                plaintext: has("plaintext").then_some(Plaintext::Allow),
                has_own_keys: has("ssl=true"),
            },
            is_opened_by_rows: has("listen=rows"),
            by_rows: modes.iter().find(|it| has(it.0)).map(|it| it.1),
            targets,
        }
    }
}

#[cfg(test)]
mod tests {
    use Plaintext::{Allow, Refuse};

    use super::*;

    #[test]
    fn tls_rows_close_the_port_and_only_a_plain_row_opens_it() {
        for (words, expected) in [
            ("ptcp:1", None),
            ("pssl:1", Some(Refuse)),
            ("pssl:1 no-row keyless", Some(Refuse)),
            ("pssl:1 plaintext no-row keyless", Some(Allow)),
            ("refuses keyless", None),
            ("ptcp:1:127.0.0.1 refuses keyless", None),
            ("pssl:1 ptcp:1:10.0.0.1 refuses keyless", None),
            ("ptcp:1:10.0.0.1 refuses keyless", Some(Allow)),
            ("pssl:2", Some(Refuse)),
            ("pssl:1 ssl=true no-row", Some(Refuse)),
            ("pssl:1 ptcp:1:10.0.0.1 allows", Some(Refuse)),
            ("pssl:1 refuses", None),
            ("pssl:1 ptcp:1", Some(Allow)),
            ("pssl:1 ptcp:1 ssl=true", None),
            ("pssl:1 plaintext", Some(Allow)),
            ("pssl:1 plaintext ssl=true", None),
            ("refuses", None),
            ("ptcp:1:10.0.0.1 refuses", None),
            ("ptcp:1:10.0.0.1 refuses listen=rows", Some(Allow)),
            ("ptcp:1 refuses", Some(Allow)),
            ("ptcp:1 refuses ssl=true", Some(Allow)),
        ] {
            assert_eq!(wanted(&RowFacts::parse(words)), expected, "{words}");
        }
    }

    #[test]
    fn start_needs_only_keys_that_are_named_and_that_all_clients_need() {
        for (words, expected) in [
            ("pssl:1", true),
            ("pssl:1 no-row ssl=true", true),
            ("pssl:1 no-row", false),
            ("pssl:1 ptcp:1:10.0.0.1", false),
            ("pssl:1 plaintext", false),
        ] {
            let found = needs_keys_to_start(&RowFacts::parse(words));
            assert_eq!(found, expected, "{words}");
        }
    }
}
