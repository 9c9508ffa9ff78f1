//! The addresses to which members refer a node that asks to join: their leader's, or those of all members.
//!
//! The leader may have joined after this node's `NODE_IPS` was written, and only the leader can add a server.

use std::collections::BTreeMap;

use ovsdb_net::address::Host;

use crate::nodes::ClusterNodes;

/// Maximum number of members whose replies are kept, and of addresses in each. Further ones are ignored.
const MAX_MEMBERS: usize = 16;

/// The nodes and addresses in the last reply of each member.
#[derive(Debug, Default)]
pub(super) struct Referrals(BTreeMap<Host, Vec<(Host, String)>>);

impl Referrals {
    /// Records a member's reply, and returns whether it differs from the last one.
    pub(super) fn record(
        &mut self,
        member: Host,
        addresses: &[String],
        nodes: &ClusterNodes,
    ) -> bool {
        if self.0.len() >= MAX_MEMBERS && !self.0.contains_key(&member) {
            return false;
        }
        let named: Vec<(Host, String)> = addresses
            .iter()
            .take(MAX_MEMBERS)
            .filter_map(|address| Some((nodes.node_at(address)?, address.clone())))
            .filter(|(node, _)| *node != nodes.own)
            .collect();
        self.0.insert(member, named.clone()) != Some(named)
    }

    /// Returns one address for each node that is not among the `known` ones.
    pub(super) fn besides(&self, known: &[Host]) -> BTreeMap<Host, String> {
        let all = self.0.values().flatten();
        all.filter(|(node, _)| !known.contains(node))
            .cloned()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unknown_nodes_of_the_last_replies_are_followed() {
        let node = |last: u8| Host::V4([10, 0, 0, last].into());
        let address = |last: u8| format!("ssl:10.0.0.{last}:6647");
        let nodes = ClusterNodes {
            own: node(1),
            all: vec![node(1), node(2)],
            leader: None,
        };
        let mut referrals = Referrals::default();
        let mut reply = |member: u8, addresses: &[String]| -> Vec<String> {
            referrals.record(node(member), addresses, &nodes);
            referrals.besides(&nodes.others()).into_values().collect()
        };
        let all = [address(1), address(2), address(4), "unix:socket".to_owned()];
        assert_eq!(reply(2, &all), [address(4)]);
        assert_eq!(reply(2, &[address(5)]), [address(5)]);
        let many: Vec<String> = (10..200).map(address).collect();
        assert_eq!(reply(2, &many).len(), MAX_MEMBERS);
        let counts = (100..200).map(|member| reply(member, &[address(member)]).len());
        assert_eq!(counts.max(), Some(2 * MAX_MEMBERS - 1));
    }
}
