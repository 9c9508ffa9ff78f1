//! Picks one spelling for each node in the view. The settings, the two databases' members and other nodes' reports may
//! each refer to a node by name or by IP address.

use ic_observer::reports::member::MemberReport;
use ovsdb_net::address::Host;
use ovsdb_net::names;

/// The known hosts. The first spelling of a node is the one that is shown.
#[derive(Debug, Default)]
pub struct HostAliases(pub Vec<Host>);

impl HostAliases {
    /// Returns the canonical spelling of a host.
    pub fn canonical(&self, text: &str) -> String {
        let first = |host: Host| self.0.iter().find(|it| names::is_same_host(it, &host));
        let first = Host::parse(text).and_then(first);
        first.map_or_else(|| text.to_owned(), Host::to_string)
    }

    /// Returns the host name that is shown for the node with an IP address, or `None` if there is none.
    pub fn name_of(&self, address: &str) -> Option<String> {
        let address = address.parse().ok()?;
        let node = self.0.iter().find(|it| names::has_address(it, address))?;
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
        let members = clusters.flat_map(|raft| {
            let members = raft.members.iter_mut().map(|member| &mut member.host);
            members.chain(&mut raft.leader)
        });
        for host in members.chain(&mut report.nodes) {
            *host = self.canonical(host);
        }
    }
}
