//! Picks one spelling for each node in the view. The settings, the two databases' members and other nodes' reports may
//! each refer to a node by name or by IP address.

use std::collections::BTreeSet;

use ic_observer::reports::member::MemberReport;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_raft::status::{MemberStatus, ServerStatus};

use super::raft_report::is_running;

/// The spellings of the nodes.
#[derive(Debug, Default)]
pub struct HostAliases {
    /// The known hosts. The first spelling of a node is the one that is shown.
    hosts: Vec<Host>,
    /// The hosts of members that run at the same time, although they seem to share an address. A name server gives
    /// such answers for a while after one node has got the former address of another.
    distinct: Vec<Host>,
}

impl HostAliases {
    /// Collects the hosts from this server's own one, its members' lists and `NODE_IPS`.
    pub fn new(own: &str, members: &[MemberStatus], nodes: &BTreeSet<String>) -> HostAliases {
        let host_of = |server: &ServerStatus| Host::of_address(&server.address);
        let (mut hosts, mut distinct) = (Vec::from_iter(Host::parse(own)), Vec::new());
        for member in members {
            let running = member.servers.iter().filter(|it| is_running(member, it));
            let running: Vec<Host> = running.filter_map(host_of).collect();
            let has_twin = |host: &&Host| {
                let mut others = running.iter().filter(|it| it != host);
                others.any(|it| names::is_same_host(it, host))
            };
            distinct.extend(running.iter().filter(has_twin).cloned());
            // A rebuilt node is shown under the name of its current server.
            hosts.extend(running);
        }
        let servers = members.iter().flat_map(|it| &it.servers);
        let changes = members.iter().flat_map(|it| &it.changes);
        hosts.extend(servers.chain(changes).filter_map(host_of));
        hosts.extend(nodes.iter().filter_map(|it| Host::parse(it)));
        HostAliases { hosts, distinct }
    }

    /// Returns all spellings of all nodes.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// Returns the canonical spelling of a host.
    pub fn canonical(&self, text: &str) -> String {
        let first = |host: Host| {
            let distinct = self.distinct.iter().find(|it| **it == host);
            distinct.or_else(|| self.hosts.iter().find(|it| names::is_same_host(it, &host)))
        };
        let first = Host::parse(text).and_then(first);
        first.map_or_else(|| text.to_owned(), Host::to_string)
    }

    /// Returns whether a request to the host `asked` has reached a different member, which calls itself `answering`.
    pub fn is_other_member(&self, asked: &str, answering: &str) -> bool {
        let distinct = |text| Host::parse(text).filter(|it| self.distinct.contains(it));
        let both = distinct(asked).zip(distinct(answering));
        both.is_some_and(|(asked, answering)| asked != answering)
    }

    /// Returns the host name that is shown for the node with an IP address, or `None` if there is none.
    pub fn name_of(&self, address: &str) -> Option<String> {
        let address = address.parse().ok()?;
        let node = self
            .hosts
            .iter()
            .find(|it| names::has_address(it, address))?;
        node.is_name().then(|| node.to_string())
    }

    /// Rewrites the nodes in a report to their canonical spellings.
    pub fn apply(&self, report: &mut MemberReport) {
        for failure in report.clients.iter_mut().flat_map(|it| &mut it.failures) {
            failure.node_name = self.name_of(&failure.host);
        }
        let waits = report
            .databases
            .iter_mut()
            .filter_map(|it| it.waiting.as_mut());
        for host in waits.flat_map(|wait| &mut wait.unreachable) {
            *host = self.canonical(host);
        }
        let clusters = report
            .databases
            .iter_mut()
            .filter_map(|it| it.raft.as_mut());
        for raft in clusters {
            let members = raft.members.iter_mut().map(|member| &mut member.host);
            for host in members.chain(&mut raft.leader) {
                *host = self.canonical(host);
            }
            // An earlier version lists a node once for each of its names. The first entry represents the node.
            raft.members.sort_by_key(|it| it.disconnected);
            raft.members.sort_by(|a, b| a.host.cmp(&b.host));
        }
        for host in &mut report.nodes {
            *host = self.canonical(host);
        }
    }
}

#[cfg(test)]
mod tests {
    use ovsdb_raft::entry::ServerId;
    use ovsdb_raft::status::{ConnectionStatus, Phase};

    use super::*;

    #[tokio::test]
    async fn spellings_of_one_address_are_one_node_unless_both_run() {
        let (name, address) = ("localhost", "127.0.0.1");
        let host = Host::parse(name).expect("a name");
        names::resolve(&host).await.expect("an address");
        let id = ServerId::from_u128;
        let mut member = MemberStatus::joining("D", id(9), "tcp:10.0.0.9:6647".to_owned());
        for (number, host) in [(1, name), (2, address)] {
            let address = format!("tcp:{host}:6647");
            let server = ServerStatus::new(id(number), &address, Phase::Stable);
            member.servers.push(server);
        }
        for (running, shown) in [(2, address), (1, name)] {
            member.connections.push(ConnectionStatus {
                server: Some(id(running)),
                address: String::new(),
                peer_address: None,
                dialled: false,
                connected: true,
                waiting: 0,
            });
            let members = std::slice::from_ref(&member);
            let aliases = HostAliases::new("10.0.0.9", members, &BTreeSet::new());
            assert_eq!(aliases.canonical(name), shown);
            assert_eq!(aliases.canonical(address), address);
            assert_eq!(aliases.is_other_member(name, address), shown == name);
        }
    }
}
