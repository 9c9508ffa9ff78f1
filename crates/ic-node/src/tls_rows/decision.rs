//! Decides how the rows change the TLS of a client port.
//!
//! Removing rows never opens a running port to plaintext: in `ovsdb-server`, that closes the port. Only a `ptcp:` row
//! does.

use ic_settings::RowAuthority;
use ic_settings::tls_rows::demand::{self, PlainClients};
use ovsdb_server::admission::Plaintext;

/// The rows and the settings of a client port, and what the rows have done to it so far.
pub(super) struct RowFacts<'a> {
    pub port: u16,
    /// The targets of the `Connection` rows.
    pub targets: Vec<&'a str>,
    pub has_ssl_row: bool,
    pub authority: RowAuthority,
    /// The plaintext policy that the rows have set. `None` if they have not configured TLS.
    pub by_rows: Option<Plaintext>,
}

impl RowFacts<'_> {
    pub fn demand(&self) -> Option<PlainClients> {
        demand::of(self.targets.iter().copied(), self.port)
    }

    fn plain_clients(&self, has_ssl_row: bool) -> PlainClients {
        let targets = self.targets.iter().copied();
        demand::plain_clients(self.authority, has_ssl_row, targets, self.port)
    }
}

/// What a server does if the rows ask for TLS, but the keys are unusable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WithoutKeys {
    Exit,
    /// Keep running, because a member that exits could break the quorum. The port opens when the reconciler has loaded
    /// the keys.
    ClosePort,
    /// Leave the port as it is, because a mistyped path must not cut off the zones of a running server.
    KeepServing,
}

/// Returns the policy that the port should take from the rows once it has keys, or `None` if it needs no change.
pub(super) fn wanted(facts: &RowFacts) -> Option<Plaintext> {
    let targets = facts.targets.iter().copied();
    // The row `SSL` may be written after the rows of `Connection`. Until then, the keys count as unusable.
    let is_tls_only = facts.plain_clients(true) != PlainClients::Everywhere;
    let wanted = match facts.by_rows {
        _ if is_tls_only && facts.authority.plaintext.is_none() => Plaintext::Refuse,
        Some(_) if demand::has_wildcard_plain_row(targets, facts.port) => Plaintext::Allow,
        None if !facts.authority.has_own_keys && facts.demand().is_some() => Plaintext::Allow,
        _ => return None,
    };
    (facts.by_rows != Some(wanted)).then_some(wanted)
}

/// Returns what to do if the keys for the `wanted` policy are unusable, or `None` if the port takes it all the same.
/// `strictest` is what the server does at this point if it would be left without any client.
pub(super) fn without_keys(
    facts: &RowFacts,
    wanted: Plaintext,
    strictest: WithoutKeys,
) -> Option<WithoutKeys> {
    let names_keys = facts.has_ssl_row || facts.authority.has_own_keys;
    match strictest {
        _ if wanted == Plaintext::Allow && facts.by_rows.is_some() => None,
        _ if !names_keys => Some(WithoutKeys::KeepServing),
        WithoutKeys::KeepServing => Some(strictest),
        _ => (facts.plain_clients(facts.has_ssl_row) == PlainClients::Nowhere).then_some(strictest),
    }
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
            authority: RowAuthority {
                plaintext: has("plaintext").then_some(Plaintext::Allow),
                has_own_keys: has("ssl=true"),
            },
            by_rows: modes.iter().find(|it| has(it.0)).map(|it| it.1),
            targets,
        }
    }
}

#[cfg(test)]
mod tests {
    use Plaintext::{Allow, Refuse};
    use WithoutKeys::{ClosePort, Exit, KeepServing};

    use super::*;

    #[test]
    fn tls_rows_close_the_port_and_only_a_plain_row_opens_it() {
        for (words, expected) in [
            ("ptcp:1", None),
            ("pssl:1", Some(Refuse)),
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
            ("ptcp:1 refuses", Some(Allow)),
            ("ptcp:1 refuses ssl=true", Some(Allow)),
        ] {
            assert_eq!(wanted(&RowFacts::parse(words)), expected, "{words}");
        }
    }

    #[test]
    fn unusable_keys_close_only_a_port_that_is_starting() {
        for (words, policy, strictest, expected) in [
            ("pssl:1", Refuse, Exit, Some(Exit)),
            ("pssl:1", Refuse, ClosePort, Some(ClosePort)),
            ("pssl:1", Refuse, KeepServing, Some(KeepServing)),
            ("pssl:1 no-row", Refuse, Exit, Some(KeepServing)),
            ("pssl:1 ptcp:1:10.0.0.1", Refuse, Exit, None),
            (
                "pssl:1 ptcp:1:10.0.0.1",
                Refuse,
                KeepServing,
                Some(KeepServing),
            ),
            ("pssl:1 plaintext", Allow, Exit, None),
            ("ptcp:1 no-row refuses", Allow, KeepServing, None),
        ] {
            let found = without_keys(&RowFacts::parse(words), policy, strictest);
            assert_eq!(found, expected, "{words} {strictest:?}");
        }
    }
}
