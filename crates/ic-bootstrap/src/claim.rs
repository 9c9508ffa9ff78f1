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

/// What a node's standalone files contain besides generated transit switches. It describes both files, so that one node
/// creates the clusters of both databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StandaloneData {
    None,
    /// Only zones. They register at any server that they reach, even at one that was started by mistake.
    Zones,
    /// Only northbound rows, which may be left from a first try.
    Northbound,
    Both,
}

impl StandaloneData {
    pub fn new(has_northbound: bool, has_zones: bool) -> StandaloneData {
        match (has_northbound, has_zones) {
            (false, false) => StandaloneData::None,
            (false, true) => StandaloneData::Zones,
            (true, false) => StandaloneData::Northbound,
            (true, true) => StandaloneData::Both,
        }
    }

    pub(super) fn has_zones(self) -> bool {
        matches!(self, StandaloneData::Zones | StandaloneData::Both)
    }

    /// Returns the value of the fact `standalone` in a node's report, or `None` if the report lacks it. Other nodes
    /// would take any other word for a node without data.
    pub(super) fn word(self) -> Option<&'static str> {
        match self {
            StandaloneData::None => None,
            StandaloneData::Zones => Some("southbound"),
            StandaloneData::Northbound | StandaloneData::Both => Some("northbound"),
        }
    }

    /// Parses the facts `standalone` and `zones`.
    pub(super) fn parse(word: Option<&str>, zones: Option<&str>) -> StandaloneData {
        let has_zones = word == Some("southbound") || zones == Some("yes");
        StandaloneData::new(word == Some("northbound"), has_zones)
    }
}

/// What the client ports of another node have shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StandaloneServer {
    /// The first query has not ended yet.
    Pending,
    /// A server does not admit this node. It has rules or keys, so it is not new.
    Closed,
    /// The data of its standalone server when that last answered.
    Has(StandaloneData),
}

impl StandaloneServer {
    /// Returns whether the server on `node` may outrank the node `own` after its restart.
    pub(super) fn may_outrank(self, node: &Host, own: &Candidate) -> bool {
        let data = match self {
            StandaloneServer::Has(data) => data,
            // Its data is unknown, and a wait costs less than displacing a server that is in use.
            StandaloneServer::Closed | StandaloneServer::Pending => StandaloneData::Both,
        };
        // If the settings select that node, this one waits for it anyway.
        let (claim, node) = (Claim::Data, node.clone());
        Candidate { data, claim, node }.rank() > own.rank()
    }
}

/// A node that may create the cluster.
pub(super) struct Candidate {
    pub(super) data: StandaloneData,
    pub(super) claim: Claim,
    pub(super) node: Host,
}

impl Candidate {
    /// Returns the node's rank. Data comes before the settings, as the other nodes give up their files when they join.
    /// If the settings select neither of two equals, the one with zones is more likely to be in use.
    ///
    /// The order is part of the protocol: nodes that used different orders would wait for each other forever.
    pub(super) fn rank(&self) -> (u8, Claim, bool, Reverse<Host>) {
        let value = match self.data {
            StandaloneData::None => 0,
            StandaloneData::Zones | StandaloneData::Northbound => 1,
            StandaloneData::Both => 2,
        };
        (
            value,
            self.claim,
            self.data.has_zones(),
            Reverse(self.node.clone()),
        )
    }
}
