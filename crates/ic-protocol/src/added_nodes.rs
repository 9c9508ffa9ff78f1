//! The nodes that `cluster add` has allowed to join, stored as keys in `external_ids` of each database's global row.
//! This is a persistent format: every later version must be able to read it.
//!
//! The keys do not begin with `guard.`, because version 0.1.0 would report them as invalid rules. The value contains
//! the node's addresses, so that the guard need not resolve a name when it accepts a connection.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ic_guard::judge::global_table;
use ovsdb::Datum;
use ovsdb_engine::Version;
use ovsdb_net::address::Host;
use ovsdb_net::names;

/// The start of each key. The rest is the node's host, as `NODE_IPS` has it.
pub const KEY_PREFIX: &str = "cluster.node.";

/// Maximum number of nodes that are listed. Clients can write any keys.
const MAX_LISTED: usize = 64;
/// Maximum number of characters of a listed host, as in DNS.
const MAX_HOST_LENGTH: usize = 253;

/// The addresses of the added nodes, by host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddedNodes(pub BTreeMap<String, Vec<IpAddr>>);

impl AddedNodes {
    /// Reads the nodes among the pairs of `external_ids`. What is not an address in a value grants nothing.
    pub fn parse<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> AddedNodes {
        let nodes = pairs.into_iter().filter_map(|(key, value)| {
            let host = key.strip_prefix(KEY_PREFIX)?.to_owned();
            let addresses = value.split(',').filter_map(|it| it.parse::<IpAddr>().ok());
            Some((host, addresses.map(|it| it.to_canonical()).collect()))
        });
        AddedNodes(nodes.collect())
    }

    /// Returns the nodes in a version of a database.
    pub fn of(version: &Version) -> AddedNodes {
        let keys = global_table(version.schema()).and_then(|table| {
            let column = version.schema().table(table).find("external_ids")?;
            Some(version.table(table).rows().next()?.get(column))
        });
        let Some(Datum::Map(pairs)) = keys else {
            return AddedNodes::default();
        };
        AddedNodes::parse(pairs.iter().filter_map(|(k, v)| k.as_str().zip(v.as_str())))
    }

    /// Lists the nodes that are none of `members`, by name or by address.
    pub fn other_than(&self, members: &[Host]) -> Vec<String> {
        let known: Vec<_> = members.iter().flat_map(names::addresses).collect();
        let others = self.0.iter().filter(|(host, addresses)| {
            !Host::parse(host).is_some_and(|host| members.contains(&host))
                && !addresses.iter().any(|ip| known.contains(ip))
        });
        let hosts = others.map(|(host, _)| host.chars().take(MAX_HOST_LENGTH).collect());
        hosts.take(MAX_LISTED).collect()
    }

    /// Returns the addresses of all nodes.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.0.values().flatten().copied()
    }
}

/// Returns the key of a node.
pub fn key(host: &str) -> String {
    format!("{KEY_PREFIX}{host}")
}

/// Returns the value of a node with these addresses.
pub fn value(addresses: &[IpAddr]) -> String {
    let texts: Vec<String> = addresses.iter().map(IpAddr::to_string).collect();
    texts.join(",")
}

#[cfg(test)]
mod tests {
    use ic_guard::rules::Rules;

    use super::*;

    #[test]
    fn stored_form_is_read_and_is_no_rule() {
        let pairs = [
            ("cluster.node.10.0.0.4", "10.0.0.4"),
            ("cluster.node.db5.example", "::ffff:10.0.0.5,fd00::5"),
            ("cluster.node.wide", "10.0.0.0/8,,any"),
            ("other", "10.0.0.6"),
        ];
        let addresses = Vec::from_iter(AddedNodes::parse(pairs).addresses());
        assert_eq!(value(&addresses), "10.0.0.4,10.0.0.5,fd00::5");
        let members = [Host::V4([10, 0, 0, 5].into())];
        assert_eq!(
            AddedNodes::parse(pairs).other_than(&members),
            ["10.0.0.4", "wide"]
        );
        assert_eq!(key("10.0.0.4"), pairs[0].0);
        assert_eq!(Rules::parse(pairs), Rules::default());
    }
}
