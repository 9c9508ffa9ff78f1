//! `ovn-ic-db cluster add`: lets a node join the clusters of both databases, and prints its settings.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use ic_protocol::added_nodes::AddedNodes;
use ic_schemas::IcDatabase;
use ic_view::view::RefusalKind;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::peer::client_host;
use ovsdb_raft::status::{ConnectionStatus, MemberStatus};
use serde_json::{Value, json};

use super::local_members::{LocalMembers, Standalone, check_has_leader, find_member};
use super::{permissions, print_step};
use crate::command_line::AddNodeFlags;

/// Time to wait for a node that the guard has turned away. It tries again every 4 s.
const RECONNECT_TIME: Duration = Duration::from_secs(6);

/// Runs the command. Returns the result for JSON output.
pub async fn add(local: &LocalMembers, flags: &AddNodeFlags) -> anyhow::Result<Value> {
    let host = &flags.host;
    let all = local.all(flags.local.only).await;
    let all = all.map_err(|error| if error.is::<Standalone>() { anyhow!(
        "this node is standalone, not in a cluster. Restart it with NODE_IPS (its own address first, then \
         {host} and the other new nodes) and LOCAL_IP: it keeps its data, and those nodes join without this \
         command. See docs/user/nodes.md"
    ) } else { error })?;
    // A member must not be listed twice, by its name and by its address.
    local.resolve(host, &all).await;
    let member = all.iter().find_map(|(_, it)| find_member(it, host).ok());
    let host = &member.map_or_else(|| host.clone(), |it| client_host(&it.address));
    let (mut members, mut is_member) = (Vec::new(), true);
    for (database, status) in &all {
        check_has_leader(status).context(database.database())?;
        let hosts = status.servers.iter().map(|it| client_host(&it.address));
        let hosts: Vec<String> = hosts.collect();
        is_member &= hosts.contains(host);
        members.extend(hosts);
    }
    let addresses = addresses_of(host)?;
    check_addresses(host, &addresses, &members)?;
    let (mut added, mut has_changed) = (AddedNodes::default(), false);
    for (database, _) in &all {
        let (is_change, nodes) = permissions::grant(local, *database, host, &addresses).await?;
        has_changed |= is_change;
        added.0.extend(nodes.0);
    }
    let mut connections = Vec::from_iter(all.iter().flat_map(|(_, it)| it.connections.clone()));
    if has_changed && incoming(&connections, &addresses).next().is_none() {
        connections.extend(after_reconnection(local, &all, &addresses).await);
    }
    // An address that NAT has translated needs the permission, but is not a node.
    added
        .0
        .retain(|name, its| node_behind(&connections, name, its).is_none());
    let behind = node_behind(&connections, host, &addresses).filter(|_| !is_member);
    if let Some(node) = &behind {
        let text = format!("{} connects from {host}.\n", node.escape_debug());
        print_step(&flags.local, &text);
        is_member = members.contains(node);
    }
    let node = behind.as_ref().unwrap_or(host);
    let settings = NewSettings::of(node, members, &added);
    print_step(&flags.local, &settings.text(node, is_member));
    if has_changed {
        let event = format!("allowed node {host} to join");
        local.announce(&event, |_| true).await;
    }
    Ok(json!({
        "added": host,
        "is_member": is_member,
        "databases": Vec::from_iter(all.iter().map(|(database, _)| database.database())),
        "node_ips": settings.nodes,
        "not_joined": settings.not_joined,
    }))
}

/// Returns the hosts that the servers which connect from these addresses name as their own.
fn incoming<'a>(
    connections: &'a [ConnectionStatus],
    addresses: &'a [IpAddr],
) -> impl Iterator<Item = Host> + 'a {
    let accepted = connections.iter().filter(|it| !it.dialled);
    accepted.filter_map(|connection| {
        let source = Host::of_address(&connection.address)?.ip()?.to_canonical();
        let own = Host::of_address(connection.peer_address.as_ref()?)?;
        addresses.contains(&source).then_some(own)
    })
}

/// Returns the node that connects from the addresses of `host` under another address or name, as it does behind NAT.
fn node_behind(
    connections: &[ConnectionStatus],
    host: &str,
    addresses: &[IpAddr],
) -> Option<String> {
    let nodes = Vec::from_iter(incoming(connections, addresses).map(|it| it.to_string()));
    if nodes.iter().any(|it| it == host) {
        return None;
    }
    // Of several nodes behind one address, the one that waits to join has connected last.
    nodes.last().cloned()
}

/// Returns the member's connections once a node that the guard has turned away is back, or none if there is no such node.
async fn after_reconnection(
    local: &LocalMembers,
    members: &[(IcDatabase, MemberStatus)],
    addresses: &[IpAddr],
) -> Vec<ConnectionStatus> {
    let guard = local
        .query()
        .view(None)
        .await
        .ok()
        .and_then(|it| it.view.guard);
    let mut refusals = guard.iter().flat_map(|it| &it.refusals);
    let was_refused = refusals.any(|refusal| {
        let is_source = refusal.host.parse().is_ok_and(|it| addresses.contains(&it));
        refusal.kind == RefusalKind::Raft && is_source
    });
    let Some((database, _)) = members.first().filter(|_| was_refused) else {
        return Vec::new();
    };
    let is_back = |it: &MemberStatus| incoming(&it.connections, addresses).next().is_some();
    let waiting = local.wait(*database, "the node has not connected", is_back);
    match tokio::time::timeout(RECONNECT_TIME, waiting).await {
        Ok(Ok(status)) => status.connections,
        _ => Vec::new(),
    }
}

/// Returns the addresses of a host that was looked up, sorted.
fn addresses_of(host: &str) -> anyhow::Result<Vec<IpAddr>> {
    let found = Host::parse(host).map_or_else(Vec::new, |host| names::addresses(&host));
    ensure!(
        !found.is_empty(),
        "{host} was not added: the name does not resolve"
    );
    let addresses: BTreeSet<_> = found.iter().map(IpAddr::to_canonical).collect();
    Ok(Vec::from_iter(addresses))
}

/// Checks that the members can connect to a node with these addresses.
fn check_addresses(host: &str, addresses: &[IpAddr], members: &[String]) -> anyhow::Result<()> {
    let is_elsewhere = |member: &String| member.parse::<IpAddr>().is_ok_and(|it| !it.is_loopback());
    for address in addresses {
        let kind = match address {
            _ if address.is_unspecified() => "the address of no host",
            _ if address.is_multicast() => "a multicast address",
            _ if address.is_loopback() && members.iter().any(is_elsewhere) => "a loopback address",
            IpAddr::V4(ip) if ip.is_broadcast() => "the broadcast address",
            IpAddr::V6(ip) if ip.is_unicast_link_local() => "a link-local address",
            _ => continue,
        };
        bail!(
            "{host} was not added: {address} is {kind}; give the address at which the members reach the new node"
        );
    }
    Ok(())
}

/// What a new node is started with.
#[derive(Debug)]
struct NewSettings {
    /// Its `NODE_IPS`.
    nodes: Vec<String>,
    /// The other nodes that were added and are not members.
    not_joined: Vec<String>,
}

impl NewSettings {
    /// The members come first and the new node last: only the first node of `NODE_IPS` creates a cluster when it reaches
    /// no other. Nodes that have not joined are listed, as one of them may be the leader by the time this one starts.
    fn of(host: &str, mut members: Vec<String>, added: &AddedNodes) -> NewSettings {
        members.retain(|member| member != host);
        members.sort_by_key(|member| (member.parse::<IpAddr>().ok(), member.clone()));
        members.dedup();
        let others = added.0.iter().filter(|(name, addresses)| {
            let mut names = addresses
                .iter()
                .map(IpAddr::to_string)
                .chain([(*name).clone()]);
            !names.any(|name| name == host || members.contains(&name))
        });
        let not_joined: Vec<String> = others.map(|(name, _)| name.clone()).collect();
        NewSettings {
            nodes: [members, not_joined.clone(), vec![host.to_owned()]].concat(),
            not_joined,
        }
    }

    fn text(&self, host: &str, is_member: bool) -> String {
        let state = if is_member {
            "is a member already. After a lost disk, start it with"
        } else {
            "may join. Start it with"
        };
        let nodes = self.nodes.join(",");
        let mut text = format!("{host} {state}:\n    NODE_IPS={nodes} LOCAL_IP={host}\n");
        for other in &self.not_joined {
            let other = other.escape_debug();
            text += &format!(
                "{other} was added too, and has not joined. To take that back: ovn-ic-db cluster remove {other}\n"
            );
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(list: &str) -> Vec<String> {
        list.split(',').map(str::to_owned).collect()
    }

    #[test]
    fn new_node_is_never_the_first_of_its_list() {
        let members = hosts("10.0.0.10,10.0.0.9,10.0.0.10,10.0.0.9");
        let added = AddedNodes::parse([
            ("cluster.node.10.0.0.1", "10.0.0.1"),
            ("cluster.node.10.0.0.2", "10.0.0.2"),
            ("cluster.node.nine", "10.0.0.9"),
        ]);
        let settings = NewSettings::of("10.0.0.1", members.clone(), &added);
        assert_eq!(
            settings.nodes,
            hosts("10.0.0.9,10.0.0.10,10.0.0.2,10.0.0.1")
        );
        assert_eq!(settings.not_joined, ["10.0.0.2"]);
        let again = NewSettings::of("10.0.0.9", members, &AddedNodes::default());
        assert_eq!(again.nodes, hosts("10.0.0.10,10.0.0.9"));
    }

    #[test]
    fn translated_address_stands_for_the_node_that_connects_from_it() {
        let connection = |source: &str, own: &str| ConnectionStatus {
            server: None,
            address: format!("tcp:{source}:40000"),
            peer_address: Some(format!("tcp:{own}:6647")),
            dialled: false,
            connected: true,
            waiting: 0,
        };
        let connections = [
            connection("192.0.2.1", "10.0.0.4"),
            connection("[::ffff:192.0.2.2]", "node-5"),
            connection("192.0.2.3", "192.0.2.3"),
            connection("192.0.2.3", "10.0.0.6"),
        ];
        for (host, node) in [
            ("192.0.2.1", Some("10.0.0.4")),
            ("192.0.2.2", Some("node-5")),
            ("192.0.2.3", None),
            ("192.0.2.4", None),
        ] {
            let addresses = [host.parse().expect("an address")];
            let found = node_behind(&connections, host, &addresses);
            assert_eq!(found.as_deref(), node, "{host}");
        }
    }

    #[test]
    fn addresses_that_no_node_can_have_are_refused() {
        let check = |address: &str, members| {
            let addresses = [address.parse().expect("an address")];
            check_addresses(address, &addresses, &hosts(members))
        };
        for address in hosts("0.0.0.0,::,224.0.0.1,ff02::1,255.255.255.255,fe80::1,127.0.0.1,::1") {
            assert!(check(&address, "10.0.0.1").is_err(), "{address}");
        }
        assert!(check("fd00::4", "fd00::1").is_ok() && check("127.0.0.2", "127.0.0.1").is_ok());
    }
}
