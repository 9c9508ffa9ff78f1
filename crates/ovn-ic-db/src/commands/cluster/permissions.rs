//! Reads and writes one database's [`AddedNodes`], through the Unix socket of this machine's member.

use std::net::IpAddr;

use anyhow::Result;
use ic_client::GlobalExternalIds;
use ic_protocol::added_nodes::{self, AddedNodes};
use ic_protocol::external_ids::IdChanges;
use ic_schemas::IcDatabase;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_raft::status::MemberStatus;

use super::local_members::LocalMembers;

const COMMAND: &str = "ovn-ic-db cluster";

/// Returns whether this machine's member has a permission for the node. This needs no leader.
pub async fn exists(local: &LocalMembers, database: IcDatabase, host: &str) -> Result<bool> {
    let ids =
        GlobalExternalIds::read_copy(&local.socket(database), database, local.limit()).await?;
    let nodes = AddedNodes::parse(ids.iter().map(|(k, v)| (&**k, &**v)));
    let status = local.status(database).await?;
    Ok(!removal(&nodes, host, &status).is_empty())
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
    let status = local.status(database).await?;
    let decide =
        |ids: &GlobalExternalIds| Ok(removal(&AddedNodes::parse(ids.pairs()), host, &status));
    Ok(!ids.change(COMMAND, decide).await?.is_empty())
}

fn removal(nodes: &AddedNodes, host: &str, status: &MemberStatus) -> IdChanges {
    let parsed = Host::parse(host);
    let own = parsed.as_ref().map_or_else(Vec::new, names::addresses);
    // A member with another name is not removed, so it keeps its permission, whatever addresses that lists.
    let members = status
        .servers
        .iter()
        .filter_map(|it| Host::of_address(&it.address));
    let is_other = |member: &Host| {
        parsed
            .as_ref()
            .is_some_and(|it| names::are_different_names(it, member))
    };
    let others: Vec<String> = members.filter(is_other).map(|it| it.to_string()).collect();
    let nodes = nodes.0.iter().filter(|(name, _)| !others.contains(name));
    let nodes = nodes.filter(|(name, all)| *name == host || own.iter().any(|it| all.contains(it)));
    nodes.map(|it| (added_nodes::key(it.0), None)).collect()
}
