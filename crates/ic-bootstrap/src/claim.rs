//! The reason why a node may create the cluster.

use std::cmp::Reverse;

use ovsdb_net::address::Host;

/// The reason why a node may create the cluster, weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// The settings select another node, but this one has [`StandaloneData`].
    Data,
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
            Claim::Data => "data",
            Claim::First => "first",
            Claim::Called => "called",
            Claim::LeaderIp => "leader-ip",
        }
    }

    /// Parses [`Claim::word`].
    pub fn parse(word: &str) -> Option<Claim> {
        let all = [Claim::Data, Claim::First, Claim::Called, Claim::LeaderIp];
        all.into_iter().find(|claim| claim.word() == word)
    }
}

/// What a node's standalone files contain besides generated transit switches, least valuable first. It describes both
/// files, so that one node creates the clusters of both databases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum StandaloneData {
    #[default]
    None,
    /// Only southbound rows. Zones write these to any server that they reach, even to one that was started by mistake.
    Southbound,
    Northbound,
}

impl StandaloneData {
    /// Returns the value of the fact `standalone` in a node's report, or `None` if the report lacks it.
    pub fn word(self) -> Option<&'static str> {
        match self {
            StandaloneData::None => None,
            StandaloneData::Southbound => Some("southbound"),
            StandaloneData::Northbound => Some("northbound"),
        }
    }

    /// Parses [`StandaloneData::word`].
    pub fn parse(word: Option<&str>) -> StandaloneData {
        let all: [StandaloneData; 2] = [StandaloneData::Southbound, StandaloneData::Northbound];
        (all.into_iter().find(|data| data.word() == word)).unwrap_or_default()
    }
}

/// Returns the rank of a node's claim. All nodes compute the same order, so they agree on the highest one. Data comes
/// before the settings, as the other nodes give up their files when they join.
pub(super) fn rank(
    data: StandaloneData,
    claim: Claim,
    node: &Host,
) -> (StandaloneData, Claim, Reverse<Host>) {
    (data, claim, Reverse(node.clone()))
}
