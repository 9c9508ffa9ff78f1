//! The reason why a node may create the cluster.

use std::cmp::Reverse;

use ovsdb_net::address::Host;

/// The reason why a node may create the cluster, weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// The node is the first of `NODE_IPS`, and has no `LEADER_IP`.
    First,
    /// The node has no `LEADER_IP`, and that of a connected peer names it.
    Called,
    /// The node's own `LEADER_IP` names itself.
    LeaderIp,
}

impl Claim {
    /// Returns the value of the fact `claim` in a node's report.
    pub fn word(self) -> &'static str {
        match self {
            Claim::First => "first",
            Claim::Called => "called",
            Claim::LeaderIp => "leader-ip",
        }
    }

    /// Parses [`Claim::word`].
    pub fn parse(word: &str) -> Option<Claim> {
        let all = [Claim::First, Claim::Called, Claim::LeaderIp];
        all.into_iter().find(|claim| claim.word() == word)
    }
}

/// Returns the rank of a node's claim. All nodes compute the same order, so they agree on the highest one.
pub(super) fn rank(claim: Claim, node: &Host) -> (Claim, Reverse<Host>) {
    (claim, Reverse(node.clone()))
}
