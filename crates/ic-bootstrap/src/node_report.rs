//! The state that nodes report to each other: facts in the announcement of a hello or of a request to join.
//!
//! | Fact | Values |
//! |---|---|
//! | `standing` | `nothing`; `joining`: knows of a cluster; `member`; `damaged`, `left`: has the file of a cluster and cannot use it |
//! | `founder` | the address of the node that it supports; its own address: it is about to create the cluster |
//! | `claim` | why it may do that: `leader-ip`, `called`, `first` or `data` |
//! | `standalone` | `northbound`: its standalone files have northbound data; `southbound`: they have only zones |
//! | `zones` | `yes`, `no`: whether those files have zones. It accompanies each `standalone` |
//! | `leader-ip` | the address in its `LEADER_IP` |
//! | `contents` | the data of a member's cluster: `own-switches`: only generated transit switches; `data` |
//! | `led` | `no`: the member knows no leader, so that the cluster adds no server |
//! | `connected` | the nodes of the connected members, its own included, while they are a quorum |
//! | `listed` | the nodes in a member's `NODE_IPS`, those of `cluster add`, and the members |
//! | `members` | the nodes of all members, while the member serves clients |
//! | `recovery` | `replaced`: `cluster recover` has replaced the member's cluster; `undone`: `cluster keep-this` here has brought it back |
//!
//! A node is an IP address or a host name. Versions without host names ignore those.
//!
//! The message's head contains the cluster's id. A peer without an announcement runs `ovsdb-server`: if it sends a
//! hello, it is a member; if it asks to be added, it has no cluster.

use std::collections::BTreeSet;

use ovsdb_net::address::Host;
use ovsdb_raft::wire::{Announcement, Body, ClusterId, Message};

use crate::claim::{Claim, StandaloneData};
use crate::nodes::ClusterNodes;

/// Whether a node has a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerState {
    /// It has no cluster, and knows of none.
    Nothing,
    /// It has none, and knows that there is or was one.
    Joining,
    /// Its file is damaged. It can be the last copy of a cluster's data.
    Damaged,
    /// Its file is of a server that left. The same applies.
    Left,
    /// It is a member.
    Member {
        /// The cluster, or `None` if only the node's behaviour shows that there is one.
        cluster: Option<ClusterId>,
        /// What the cluster contains.
        data: ClusterData,
        /// Whether the member knows a leader.
        has_leader: bool,
        /// The nodes of the connected members. Empty if they are no quorum, or if the member does not report them.
        connected: BTreeSet<Host>,
    },
}

/// What a cluster contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterData {
    /// Nothing but transit switches that this program generates.
    GeneratedSwitches,
    /// Other rows.
    Other,
}

/// What a node reports about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeReport {
    /// Whether it has a cluster.
    pub state: PeerState,
    /// The node that it supports as the one to create the cluster.
    pub supports: Option<Host>,
    /// Why it may create the cluster, if it is about to.
    pub claim: Option<Claim>,
    /// The address in its `LEADER_IP`.
    pub leader: Option<Host>,
    /// What its standalone files contain, if it has no cluster.
    pub standalone: StandaloneData,
    /// The nodes that a member lets join again after a removal. `None` if it does not report them.
    pub listed: Option<BTreeSet<Host>>,
    /// The nodes of all members of its cluster. `None` if it does not serve clients, or does not report them.
    pub members: Option<BTreeSet<Host>>,
    /// Whether it runs this program, which waits for the consent of other nodes and gives its own.
    pub is_ovn_ic_db: bool,
}

impl NodeReport {
    /// Returns the report of a member that runs this program.
    pub fn member(
        cluster: ClusterId,
        data: ClusterData,
        has_leader: bool,
        connected: BTreeSet<Host>,
    ) -> NodeReport {
        let state = PeerState::Member {
            cluster: Some(cluster),
            data,
            has_leader,
            connected,
        };
        NodeReport {
            is_ovn_ic_db: true,
            ..NodeReport::of_ovsdb_server(state)
        }
    }

    /// Returns the report for a node that sent no announcement.
    pub(super) fn of_ovsdb_server(state: PeerState) -> NodeReport {
        NodeReport {
            state,
            supports: None,
            claim: None,
            leader: None,
            standalone: StandaloneData::None,
            listed: None,
            members: None,
            is_ovn_ic_db: false,
        }
    }

    /// Adds the facts to an announcement. The cluster's id is not one of them.
    pub fn announce(&self, announcement: Announcement) -> Announcement {
        let state = match self.state {
            PeerState::Nothing => "nothing",
            PeerState::Joining => "joining",
            PeerState::Damaged => "damaged",
            PeerState::Left => "left",
            PeerState::Member { .. } => "member",
        };
        let mut announcement = announcement.with_fact("standing", state);
        if let PeerState::Member {
            data,
            has_leader,
            connected,
            ..
        } = &self.state
        {
            announcement = announcement.with_fact("contents", data.word());
            if !has_leader {
                announcement = announcement.with_fact("led", "no");
            }
            if !connected.is_empty() {
                let nodes: Vec<_> = connected.iter().map(Host::to_string).collect();
                announcement = announcement.with_fact(CONNECTED, &nodes.join(","));
            }
        }
        let zones = if self.standalone.has_zones() {
            "yes"
        } else {
            "no"
        };
        let facts = [
            ("founder", self.supports.as_ref().map(Host::to_string)),
            ("claim", self.claim.map(|claim| claim.word().to_owned())),
            ("leader-ip", self.leader.as_ref().map(Host::to_string)),
            ("standalone", self.standalone.word().map(str::to_owned)),
            ("zones", self.standalone.word().map(|_| zones.to_owned())),
            (LISTED_FACT, self.listed.as_ref().map(listed_text)),
            (MEMBERS, self.members.as_ref().and_then(members_text)),
        ];
        for (name, value) in facts {
            if let Some(value) = value {
                announcement = announcement.with_fact(name, &value);
            }
        }
        announcement
    }

    /// Parses an announcement that came with a cluster's id, or without one.
    pub fn parse(announcement: &Announcement, cluster: Option<ClusterId>) -> NodeReport {
        let fact = |name| announcement.fact(name);
        let node = |name| Host::parse(fact(name)?);
        NodeReport {
            state: match fact("standing") {
                Some("nothing") => PeerState::Nothing,
                Some("joining") => PeerState::Joining,
                Some("damaged") => PeerState::Damaged,
                Some("left") => PeerState::Left,
                // A server that does not report its state and knows its cluster's id is a member.
                Some("member") => member(cluster, announcement),
                _ if cluster.is_some() => member(cluster, announcement),
                _ => PeerState::Nothing,
            },
            supports: node("founder"),
            claim: fact("claim").and_then(Claim::parse),
            leader: node("leader-ip"),
            standalone: StandaloneData::parse(fact("standalone"), fact("zones")),
            listed: fact(LISTED_FACT).map(parse_nodes),
            members: member_nodes(announcement),
            is_ovn_ic_db: true,
        }
    }

    /// Returns the sender's address, if the message contains it, and the sender's state. Returns `None` for messages
    /// that do not show the state.
    pub fn from_message(message: &Message) -> Option<(Option<Host>, NodeReport)> {
        let member = PeerState::member_without_report(message.head.cluster);
        let (address, state) = match &message.body {
            Body::HelloRequest(hello) => (Some(&hello.address), member),
            Body::AddServerReply(_) => (None, member),
            Body::AddServerRequest(request) => {
                let state = match message.head.cluster {
                    Some(_) => PeerState::Joining,
                    None => PeerState::Nothing,
                };
                (Some(&request.address), state)
            }
            _ => return None,
        };
        let host = address.and_then(|address| Host::of_address(address));
        let comment = message.head.comment.as_deref();
        let report = match comment.and_then(Announcement::parse) {
            Some(announcement) => NodeReport::parse(&announcement, message.head.cluster),
            None => NodeReport::of_ovsdb_server(state),
        };
        Some((host, report))
    }

    /// Returns the report with its nodes as the settings spell them.
    pub(super) fn listed_in(mut self, nodes: &ClusterNodes) -> NodeReport {
        for node in self.supports.iter_mut().chain(&mut self.leader) {
            *node = nodes.listed(node);
        }
        let connected: Option<&mut BTreeSet<Host>> = match &mut self.state {
            PeerState::Member { connected, .. } => Some(connected),
            _ => None,
        };
        for set in connected
            .into_iter()
            .chain(&mut self.listed)
            .chain(&mut self.members)
        {
            *set = set.iter().map(|node| nodes.listed(node)).collect();
        }
        self
    }

    /// Returns whether the node is a member of a cluster.
    pub fn is_member(&self) -> bool {
        matches!(self.state, PeerState::Member { .. })
    }
}

fn member(cluster: Option<ClusterId>, announcement: &Announcement) -> PeerState {
    let data = announcement.fact("contents");
    PeerState::Member {
        cluster,
        data: data.map_or(ClusterData::Other, ClusterData::parse),
        has_leader: announcement.fact("led") != Some("no"),
        connected: connected_nodes(announcement).unwrap_or_default(),
    }
}

/// The fact with the nodes of the connected members.
const CONNECTED: &str = "connected";

/// Returns the nodes of the connected members in a member's announcement, or `None` if a quorum is missing or the
/// member's version does not report them.
pub fn connected_nodes(announcement: &Announcement) -> Option<BTreeSet<Host>> {
    announcement.fact(CONNECTED).map(parse_nodes)
}

/// The fact with [`NodeReport::members`].
const MEMBERS: &str = "members";
/// Maximum length of that fact in bytes. A longer one is omitted, as a part of it would make members look removed.
const MAX_MEMBERS_BYTES: usize = 700;

/// Returns [`NodeReport::members`] of an announcement.
pub fn member_nodes(announcement: &Announcement) -> Option<BTreeSet<Host>> {
    announcement.fact(MEMBERS).map(parse_nodes)
}

fn members_text(nodes: &BTreeSet<Host>) -> Option<String> {
    Some(listed_text(nodes)).filter(|text| (1..=MAX_MEMBERS_BYTES).contains(&text.len()))
}

fn parse_nodes(text: &str) -> BTreeSet<Host> {
    text.split(',').filter_map(Host::parse).collect()
}

/// The fact with [`NodeReport::listed`].
pub const LISTED_FACT: &str = "listed";
/// Maximum length of that fact in bytes, as a long announcement is not read at all. Further nodes are left out.
const MAX_LISTED_BYTES: usize = 2_000;

fn listed_text(nodes: &BTreeSet<Host>) -> String {
    let mut length: usize = 0;
    let fitting = nodes.iter().map(Host::to_string).take_while(|node| {
        length += node.len() + 1;
        length <= MAX_LISTED_BYTES
    });
    fitting.collect::<Vec<_>>().join(",")
}

impl PeerState {
    /// Returns the state of a member that has reported nothing: it counts as one with data and a leader.
    pub(super) fn member_without_report(cluster: Option<ClusterId>) -> PeerState {
        PeerState::Member {
            cluster,
            data: ClusterData::Other,
            has_leader: true,
            connected: BTreeSet::new(),
        }
    }
}

impl ClusterData {
    fn word(self) -> &'static str {
        match self {
            ClusterData::GeneratedSwitches => "own-switches",
            ClusterData::Other => "data",
        }
    }

    /// Parses the fact `contents`. Unknown words count as data.
    pub fn parse(word: &str) -> ClusterData {
        match word {
            "own-switches" => ClusterData::GeneratedSwitches,
            _ => ClusterData::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use ovsdb_raft::wire::Head;
    use ovsdb_raft::wire::message::{AddServerRequest, BecomeLeader, HelloRequest};
    use uuid::Uuid;

    use super::*;

    fn message(cluster: Option<u128>, comment: Option<String>, body: Body) -> Message {
        Message {
            head: Head {
                cluster: cluster.map(Uuid::from_u128),
                from: Uuid::from_u128(1),
                to: None,
                comment,
            },
            body,
        }
    }

    fn request() -> Body {
        Body::AddServerRequest(AddServerRequest {
            address: "tcp:[fd00::2]:6647".into(),
        })
    }

    fn hello() -> Body {
        Body::HelloRequest(HelloRequest {
            address: "tcp:[10.0.0.2]:6647".into(),
        })
    }

    #[test]
    fn announced_report_parses_as_same() {
        let cluster = Uuid::from_u128(9);
        let plain = NodeReport {
            state: PeerState::Nothing,
            supports: Host::parse("fd00::1"),
            claim: Some(Claim::Called),
            leader: Host::parse("db1.test"),
            standalone: StandaloneData::Both,
            listed: Some(BTreeSet::from_iter(Host::parse("db2.test"))),
            members: Some(BTreeSet::from_iter(Host::parse("db3.test"))),
            is_ovn_ic_db: true,
        };
        let states = [
            PeerState::Nothing,
            PeerState::Joining,
            PeerState::Damaged,
            PeerState::Left,
        ];
        let reports = states.map(|state| NodeReport {
            state,
            ..plain.clone()
        });
        let node = |text: &str| Host::parse(text).expect("an address");
        let three = [node("fd00::1"), node("10.0.0.1"), node("db2.test")];
        let members = [
            (ClusterData::GeneratedSwitches, true, BTreeSet::from(three)),
            (ClusterData::Other, false, BTreeSet::new()),
        ];
        let members = members
            .map(|(data, has_leader, nodes)| NodeReport::member(cluster, data, has_leader, nodes));
        for report in reports.into_iter().chain(members) {
            let text = report.announce(Announcement::new([])).to_string();
            let read = Announcement::parse(&text).expect("an announcement");
            let named = report.is_member().then_some(cluster);
            assert_eq!(NodeReport::parse(&read, named), report, "{text}");
        }
    }

    #[test]
    fn ovsdb_server_messages_show_its_state() {
        let state = |cluster, body| {
            let (node, report) = NodeReport::from_message(&message(cluster, None, body))?;
            assert!(!report.is_ovn_ic_db);
            Some((node.map(|node| node.to_string()), report.state))
        };
        let member = PeerState::member_without_report(Some(Uuid::from_u128(9)));
        assert_eq!(
            state(Some(9), hello()),
            Some((Some("10.0.0.2".into()), member))
        );
        let six = Some("fd00::2".to_owned());
        assert_eq!(
            state(None, request()),
            Some((six.clone(), PeerState::Nothing))
        );
        // Its request has a cluster's id, so there is a cluster.
        assert_eq!(state(Some(9), request()), Some((six, PeerState::Joining)));
        let other = Body::BecomeLeader(BecomeLeader { term: 1 });
        assert_eq!(state(Some(9), other), None);
    }

    #[test]
    fn unknown_facts_and_words_are_ignored() {
        let read = |text: &str, cluster| {
            let message = message(cluster, Some(format!("ovn-ic-db/2 {text}")), hello());
            NodeReport::from_message(&message).map(|(_, report)| report.state)
        };
        let member = PeerState::member_without_report(Some(Uuid::from_u128(9)));
        assert_eq!(read("", Some(9)), Some(member.clone()));
        assert_eq!(
            read("standing=what founder=who claim=why", Some(9)),
            Some(member)
        );
        assert_eq!(
            read("standing=what contents=what", None),
            Some(PeerState::Nothing)
        );
    }
}
