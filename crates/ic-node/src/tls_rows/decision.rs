//! Decides how the rows change the TLS of a client port.
//!
//! The rows decide the protocol, and keys decide only whether TLS works. Removing rows never opens a running port to
//! plaintext: in `ovsdb-server`, that closes the port. Only a `ptcp:` row does.

use ic_settings::tls_rows::TlsConfig;
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remotes::ServedPort;
use ovsdb_server::remotes::plan::{Listen, PlainClients, PortPlan};

/// The rows and the settings of a client port, and what the rows have done to it so far.
pub(super) struct RowFacts {
    pub plan: PortPlan,
    pub has_ssl_row: bool,
    /// Whether any keys are loaded.
    pub has_keys: bool,
    /// The plaintext policy that the rows have set. `None` if they have not configured TLS.
    pub by_rows: Option<Plaintext>,
}

impl RowFacts {
    /// Combines a port with rows that it may not have yet.
    pub fn new(port: &ServedPort, rows: &TlsConfig, has_keys: bool) -> RowFacts {
        RowFacts {
            plan: port.plan().with_rows(rows.rows()),
            has_ssl_row: rows.has_ssl_row,
            has_keys,
            by_rows: port.row_admission().map(|rules| rules.plaintext),
        }
    }

    /// Returns whether a `ptcp:` row ends the requirement of TLS. A row with an address does so only on a port that has
    /// never had keys, where it undoes a mistake. Otherwise, it may be left over from beside a `pssl:` row.
    fn has_opening_row(&self) -> bool {
        self.plan.has_wildcard_plain_row() || !self.has_keys && self.plan.has_public_plain_row()
    }
}

/// Returns the policy that the port should take from the rows, or `None` if it needs no change.
pub(super) fn wanted(facts: &RowFacts) -> Option<Plaintext> {
    let plan = &facts.plan;
    let is_tls_only = plan.plain_clients() != PlainClients::Everywhere;
    let wanted = match facts.by_rows {
        _ if is_tls_only && plan.plaintext.is_none() => Plaintext::Refuse,
        // With `rows`, a removed row takes its socket with it.
        Some(_) if plan.listen == Listen::Rows || facts.has_opening_row() => Plaintext::Allow,
        None if !plan.has_own_keys && plan.demand().is_some() => Plaintext::Allow,
        _ => return None,
    };
    (facts.by_rows != Some(wanted)).then_some(wanted)
}

/// Returns whether unusable keys keep a standalone server from starting: it would have no client, and its keys can be
/// repaired while it is down. If nothing names any keys, it starts, so that its Unix socket can undo the rows.
pub(super) fn needs_keys_to_start(facts: &RowFacts) -> bool {
    let names_keys = facts.has_ssl_row || facts.plan.has_own_keys;
    names_keys && facts.plan.plain_clients() == PlainClients::Nowhere
}

#[cfg(test)]
impl RowFacts {
    /// Reads the facts of port 1. `words` lists the targets, and the differences from a server that has a row `SSL`,
    /// but neither settings nor TLS.
    pub fn parse(words: &str) -> RowFacts {
        let targets = Vec::from_iter(words.split(' '));
        let has = |word| targets.contains(&word);
        let modes = [("refuses", Plaintext::Refuse), ("allows", Plaintext::Allow)];
        RowFacts {
            plan: PortPlan {
                port: 1,
                listen: if has("listen=rows") {
                    Listen::Rows
                } else {
                    Listen::Unset
                },
                plaintext: has("plaintext").then_some(Plaintext::Allow),
                has_own_keys: has("ssl=true"),
                rows: ovsdb_server::remotes::plan::Rows::parse(&targets),
                ..PortPlan::default()
            },
            has_ssl_row: !has("no-row"),
            has_keys: !has("keyless"),
            by_rows: modes.iter().find(|it| has(it.0)).map(|it| it.1),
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
