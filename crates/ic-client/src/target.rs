//! Selects the *target* of a command on a node: the servers that its changes go to. It must read from the same ones.
//!
//! The settings name the node's cluster, but the running server may be standalone, and a listed host may serve other
//! data by now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::join_all;
use ic_schemas::IcDatabase;
use ovsdb_daemon::program;
use ovsdb_net::address::Address;
use ovsdb_net::client::Client;
use serde_json::Value;
use tokio::time::timeout;

use crate::ServerAddresses;

/// Time to wait for this node's server. A hanging one then counts as stopped.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to wait for the other nodes, so that one that is down delays a command only briefly.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(1);

/// The hosts that [`name_other_node`] has printed.
static NAMED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Whose data a server has.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Data {
    /// It has none, or does not answer.
    Unknown,
    Standalone,
    Cluster {
        id: String,
        has_quorum: bool,
    },
}

impl ServerAddresses {
    /// Leaves out the servers that a change must not go to. Does nothing unless the addresses are those of this node
    /// and of its cluster.
    ///
    /// # Errors
    /// If this node takes no writes, and the others do not agree on a cluster.
    pub(super) async fn keep_target(&mut self, limit: Duration) -> Result<()> {
        let [local @ Address::Unix(_), others @ ..] = &self.southbound[..] else {
            return Ok(());
        };
        let are_nodes = others.iter().all(|it| it.host().is_some());
        if others.is_empty() || !are_nodes || self.northbound.len() != self.southbound.len() {
            return Ok(());
        }
        let mut all = vec![data_of(local, limit.min(LOCAL_TIMEOUT)).await];
        match all[0] {
            Data::Cluster {
                has_quorum: true, ..
            } => return Ok(()),
            Data::Standalone => all.resize(self.southbound.len(), Data::Unknown),
            _ => {
                self.prefers_other_nodes = true;
                all.extend(join_all(others.iter().map(|it| data_of(it, OTHERS_TIMEOUT))).await);
            }
        }
        let kept = select(&all).context(
            "nothing was changed: the nodes of NODE_IPS serve different data; run the command on a member of the \
             right cluster, or name one with --host",
        )?;
        for list in [&mut self.northbound, &mut self.southbound] {
            let mut kept = kept.iter();
            list.retain(|_| kept.next() == Some(&true));
        }
        Ok(())
    }
}

/// Returns for each node whether it belongs to the target, or `None` if that cannot be decided. This node is the first.
fn select(all: &[Data]) -> Option<Vec<bool>> {
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    for data in all {
        if let Data::Cluster { id, .. } = data {
            *sizes.entry(id).or_default() += 1;
        }
    }
    let standalone = all.iter().filter(|it| **it == Data::Standalone).count();
    let wanted = match all.first()? {
        Data::Standalone => return Some((0..all.len()).map(|it| it == 0).collect()),
        Data::Cluster { id, .. } => id,
        Data::Unknown if sizes.len() + standalone <= 1 => return Some(vec![true; all.len()]),
        Data::Unknown => *sizes.iter().find(|(_, size)| **size * 2 > all.len())?.0,
    };
    let is_kept = |data: &Data| match data {
        Data::Unknown => true,
        Data::Standalone => false,
        Data::Cluster { id, .. } => id == wanted,
    };
    Some(all.iter().map(is_kept).collect())
}

async fn data_of(server: &Address, limit: Duration) -> Data {
    let ask = async {
        let mut client = Client::connect(server).await.ok()?;
        let (name, columns) = (
            IcDatabase::Southbound.database(),
            ["model", "connected", "schema", "cid"],
        );
        ic_protocol::membership_query::server_row(&mut client, name, &columns)
            .await
            .ok()
    };
    let row: Value = timeout(limit, ask).await.ok().flatten().unwrap_or_default();
    match row["cid"][1].as_str() {
        _ if !row["schema"].is_string() => Data::Unknown,
        _ if row["model"] == "standalone" => Data::Standalone,
        Some(id) => Data::Cluster {
            id: id.to_owned(),
            has_quorum: row["connected"] == true,
        },
        None => Data::Unknown,
    }
}

/// Says once that a command uses the server of another node, if `remotes` begin with this node's own.
pub(super) fn name_other_node(remotes: &[Address], used: &Address) {
    let (Some(Address::Unix(_)), Some(host)) = (remotes.first(), used.host()) else {
        return;
    };
    let mut named = NAMED.lock().unwrap_or_else(PoisonError::into_inner);
    if named.insert(host.to_string()) {
        program::notice(&format!(
            "using the server on {host}, as this node has no server that reaches a leader"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes a letter for each node: `-` for no data, `s` for standalone, or its cluster. Returns those that are kept.
    fn kept(nodes: &str) -> Option<String> {
        let data = |letter: char| match letter {
            '-' => Data::Unknown,
            's' => Data::Standalone,
            id => Data::Cluster {
                id: id.to_string(),
                has_quorum: false,
            },
        };
        let kept = select(&Vec::from_iter(nodes.chars().map(data)))?;
        Some(
            nodes
                .chars()
                .zip(kept)
                .filter(|it| it.1)
                .map(|it| it.0)
                .collect(),
        )
    }

    #[test]
    fn target_is_the_data_of_this_node_or_else_that_of_a_majority() {
        for (nodes, expected) in [
            ("saa", Some("s")),
            ("abb", Some("a")),
            ("as-", Some("a-")),
            ("-aa", Some("-aa")),
            ("-s-", Some("-s-")),
            ("---", Some("---")),
            ("-baaa", Some("-aaa")),
            ("-ab", None),
            ("-sa", None),
        ] {
            assert_eq!(kept(nodes).as_deref(), expected, "{nodes}");
        }
    }
}
