//! Reads and writes one database's [`AddedNodes`], through the Unix socket of this machine's member.

use std::net::IpAddr;

use anyhow::Result;
use ic_client::GlobalExternalIds;
use ic_protocol::added_nodes::{self, AddedNodes};
use ic_protocol::external_ids::IdChanges;
use ic_schemas::IcDatabase;
use ovsdb_net::address::Host;
use ovsdb_net::names;

use super::local_members::LocalMembers;

const COMMAND: &str = "ovn-ic-db cluster";

/// Returns whether this machine's member has a permission for the node. This needs no leader.
pub async fn exists(local: &LocalMembers, database: IcDatabase, host: &str) -> Result<bool> {
    let ids =
        GlobalExternalIds::read_copy(&local.socket(database), database, local.limit()).await?;
    let nodes = AddedNodes::parse(ids.iter().map(|(k, v)| (&**k, &**v)));
    Ok(!removal(&nodes, host).is_empty())
}

/// Lets a node join from these addresses. Returns whether that is a change, and the nodes that were added before.
pub async fn grant(
    local: &LocalMembers,
    database: IcDatabase,
    host: &str,
    addresses: &[IpAddr],
) -> Result<(bool, AddedNodes)> {
    let mut ids =
        GlobalExternalIds::read(&[local.socket(database)], database, local.limit()).await?;
    let nodes = AddedNodes::parse(ids.pairs());
    let is_change = nodes.0.get(host).is_none_or(|it| it != addresses);
    if is_change {
        let pair = (added_nodes::key(host), Some(added_nodes::value(addresses)));
        ids.change(COMMAND, |_| Ok([pair.clone()].into())).await?;
    }
    Ok((is_change, nodes))
}

/// Revokes the permission of the node with this name or address. Returns whether it had one.
pub async fn revoke(local: &LocalMembers, database: IcDatabase, host: &str) -> Result<bool> {
    let mut ids =
        GlobalExternalIds::read(&[local.socket(database)], database, local.limit()).await?;
    let decide = |ids: &GlobalExternalIds| Ok(removal(&AddedNodes::parse(ids.pairs()), host));
    Ok(!ids.change(COMMAND, decide).await?.is_empty())
}

fn removal(nodes: &AddedNodes, host: &str) -> IdChanges {
    let own = Host::parse(host).map_or_else(Vec::new, |host| names::addresses(&host));
    let nodes = nodes.0.iter();
    let nodes = nodes.filter(|(name, all)| *name == host || own.iter().any(|it| all.contains(it)));
    nodes.map(|it| (added_nodes::key(it.0), None)).collect()
}
