//! The view: what the terminal, JSON, metrics and the page show.
//!
//! Times are milliseconds since 1970, UTC. Readers ignore unknown JSON members, and later versions may add members, so
//! every field has a default.

mod evidence;
mod excerpt;
mod findings;
mod first_steps;
mod guard;
mod impairment;
mod later_versions;
mod other_gateways;
mod platform;
mod role;
mod selection;
mod source_routers;
mod trace;
mod tunnels;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::format::sentence_list;
use crate::text::{Text, text};
pub use evidence::Evidence;
pub use excerpt::{Excerpt, Totals};
pub use findings::{Acceptance, Command, Ending, Finding, FindingKind, Subject};
pub use findings::{IC_NBCTL, IC_SBCTL};
pub use first_steps::{FirstStep, MARK_GATEWAY, ServerAddresses};
pub use guard::{
    GuardMode, GuardView, GuardedZone, Refusal, RefusalKind, RuleHosts, ShownRule, WithheldReason,
    WithheldRoute,
};
pub use impairment::Impairment;
pub use later_versions::KindName;
pub use other_gateways::{OtherGateway, Reach, ReachCounts};
pub use platform::Platform;
pub use role::Role;
pub use selection::Selection;
pub use source_routers::{RouterTraces, SourceRouter};
pub use trace::{Answer, Check, Leg, Link, LinkKind, Trace, Way};
pub use tunnels::{
    Figures, MIN_PACKET, PathCounts, PathEnd, PathPair, PathState, TunnelPath, Tunnels, ZoneTunnels,
};

/// Milliseconds since 1970, UTC.
pub type Timestamp = u64;

/// The interconnection at one time, as one server sees it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct View {
    /// The address or host name of the server.
    pub server: String,
    /// Where zones can connect. `None` if that is unknown, or if a zone is registered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_addresses: Option<ServerAddresses>,
    /// When the view was made.
    pub time: Timestamp,
    /// The one sentence that matters most.
    pub verdict: Verdict,
    /// Northbound, then southbound.
    pub databases: Vec<Database>,
    /// The servers, by address. A standalone server is the only one.
    pub members: Vec<Member>,
    /// The nodes that `cluster add` has allowed to join, and that are not members.
    pub not_joined: Vec<String>,
    /// The transit switches and routers, by name.
    pub switches: Vec<Switch>,
    /// The transit switches and routers that the zones have had, and that the northbound database lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_switches: Vec<String>,
    /// Those of them on which a zone has a port, or that a held zone shows. While there is one, an `ovn-ic` that
    /// restarts is held back too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost_switches: Vec<String>,
    /// The held hosts that have seen other data and run OVN 26.03 or later, which does not show its switches.
    #[serde(rename = "silent_hosts", skip_serializing_if = "Vec::is_empty")]
    pub opaque_hosts: Vec<String>,
    /// Whether there are signs of zones that know data that a new northbound database may lack. They precede a finding.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_zones: bool,
    /// The zones, by name.
    pub zones: Vec<Arc<Zone>>,
    /// When the certificates of the connected `ovn-ic` expire, by common name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub zone_certificates: BTreeMap<String, Timestamp>,
    /// What the gateways have measured. `None` unless one of them runs `ping --publish`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tunnels: Option<Arc<Tunnels>>,
    /// What is wrong. Critical findings come first, then the oldest.
    pub findings: Vec<Finding>,
    /// What is wrong now, but has not lasted for its delay. These have no number, and count in no exit status.
    pub pending: Vec<Finding>,
    /// The acceptances, first those with a finding. These findings are not among `findings`.
    pub accepted: Vec<Acceptance>,
    /// What `doctor` has tried and found in order.
    pub checks: Vec<Text>,
    /// What `doctor` adds that is neither a check nor a finding.
    pub notes: Vec<Text>,
    /// What has happened lately, oldest first.
    pub events: Vec<Event>,
    /// The last hour's load of this server.
    pub load: Vec<LoadSeries>,
    /// The guard. `None` if the server has none.
    pub guard: Option<GuardView>,
    /// The transit switch that the view is limited to. `None` if it shows all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selection: Option<Selection>,
    /// What is known of the rest, if the view has only what one command needs. `None` if it is whole.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub excerpt: Option<Excerpt>,
}

impl View {
    /// Returns whether zones are held back, or stay away from a database that lacks their data. Stale data without a
    /// hold shows only in the findings.
    fn misses_zones(&self) -> bool {
        if let Some(excerpt) = &self.excerpt {
            return excerpt.misses_zones;
        }
        let findings = self.findings.iter().chain(&self.pending);
        let mut kinds = findings.chain(self.accepted_findings()).map(|it| it.kind);
        self.awaits_zones
            || !self.missing_switches.is_empty()
            || kinds.any(|it| matches!(it, FindingKind::EmptyDatabase | FindingKind::StaleData))
    }

    /// Returns whether `doctor accept` can store an acceptance, which is a change of the southbound database.
    pub fn can_accept(&self) -> bool {
        self.databases.last().is_none_or(|it| it.served)
    }

    /// Returns the number of findings with this severity.
    pub fn count_findings(&self, severity: Severity) -> usize {
        let findings = self.findings.iter();
        findings.filter(|it| it.severity == severity).count()
    }

    /// Returns why an acceptance has no finding, as a sentence without a full stop.
    pub fn why_unused(&self, acceptance: &Acceptance) -> String {
        match self.findings.iter().find(|it| it.key == acceptance.key) {
            Some(other) if acceptance.until.is_some_and(|it| it <= self.time) => {
                format!("Finding {} is no longer accepted", other.number)
            }
            Some(other) => format!("Finding {} differs from what was accepted", other.number),
            None => "No such finding at present".to_owned(),
        }
    }

    /// Returns the sentence that counts the pending findings. `None` if there are none.
    pub fn pending_summary(&self) -> Option<Text> {
        match self.pending.len() {
            0 => None,
            1 => Some("1 finding is pending.".into()),
            count => Some(text!("{} findings are pending.", count)),
        }
    }

    /// Returns the sentences about [`View::not_joined`], or `None` if there is no such node.
    pub fn not_joined_note(&self) -> Option<Text> {
        let hosts = sentence_list(&self.not_joined);
        (!self.not_joined.is_empty()).then(|| {
            text!("Allowed to join, but not a member: {}. To revoke that, run `ovn-ic-db cluster remove HOST`.", hosts)
        })
    }

    /// Returns the findings that are accepted.
    pub fn accepted_findings(&self) -> impl Iterator<Item = &Finding> + Clone {
        self.accepted.iter().filter_map(|it| it.finding.as_ref())
    }

    /// Returns the acceptances that have a finding about a zone.
    pub fn acceptances_about(&self, zone: &str) -> impl Iterator<Item = &Acceptance> {
        let acceptances = self.accepted.iter();
        acceptances.filter(move |it| it.finding.as_ref().is_some_and(|it| it.is_about(zone)))
    }

    /// Returns whether the server was removed from the cluster of a database.
    pub fn is_removed(&self) -> bool {
        self.databases.iter().any(|database| database.removed)
    }

    /// Returns whether a verdict without a severity may still hide a fault: a finding is pending, or a zone is not known
    /// to be connected, and that was not accepted.
    pub fn is_in_doubt(&self) -> bool {
        let is_in_doubt = |zone: &Arc<Zone>| match zone.connection {
            Connection::Connected { .. } => false,
            Connection::Gone { .. } => self.acceptances_about(&zone.name).next().is_none(),
            Connection::Unknown => true,
        };
        !self.pending.is_empty() || self.zones.iter().any(is_in_doubt)
    }

    /// Returns whether both databases are served with a known leader.
    pub fn is_served(&self) -> bool {
        let served = self.databases.iter().filter(|database| database.served);
        served.count() == 2 && !is_starting(&self.databases)
    }
}

/// The one sentence that matters most.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdict {
    /// How bad it is. `None` if all is well.
    pub severity: Option<Severity>,
    /// The sentence.
    pub text: Text,
}

/// How bad a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Something does not work now.
    Critical,
    /// Everything works, but with less margin. A severity that only a later version knows is read as this one.
    #[serde(other)]
    Warning,
}

impl Severity {
    /// Returns the word for it.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Critical => "critical",
            Severity::Warning => "warning",
        }
    }
}

/// A database on all its servers.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Database {
    /// `OVN_IC_Northbound` or `OVN_IC_Southbound`.
    pub name: String,
    /// Whether clients can read and write: it is standalone, or has a quorum and a leader.
    pub served: bool,
    pub clustered: bool,
    /// Whether this server was removed from the cluster, and so does not serve the database.
    pub removed: bool,
    /// Members with a vote.
    pub voters: u32,
    /// Whether `voters` counts only the servers that a command has queried, as `ovsdb-server` does not list its members.
    #[serde(skip)]
    pub is_size_unknown: bool,
    /// Voters that count for the quorum. See [`Impairment`].
    pub connected: u32,
    /// The address of the leader; none if there is none or it is standalone.
    pub leader: Option<String>,
    /// Since when there has been no leader.
    pub leaderless_since: Option<Timestamp>,
    /// Transactions with changes, per second, in the last minute.
    pub changes: f64,
    pub schema_version: String,
}

/// Returns whether the server with these databases has not read its rows yet.
pub fn is_starting(databases: &[Database]) -> bool {
    let is_loading =
        |database: &Database| !database.clustered && database.schema_version.is_empty();
    databases.is_empty() || databases.iter().any(is_loading)
}

/// A server.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// Its address, or host name if it is standalone.
    pub host: String,
    /// Its role for the northbound database; none if unknown.
    pub northbound: Option<Role>,
    /// The same for the southbound database.
    pub southbound: Option<Role>,
    /// Whether it has a vote yet.
    pub votes: bool,
    /// Why it does not count for the quorum of one of the databases. `None` if it counts for both.
    pub impairment: Option<Impairment>,
    /// The loopback address that its own name resolves to, so that other nodes cannot connect to it.
    pub loopback_address: Option<String>,
    /// Log entries that it does not have yet. The larger number of the two databases.
    pub lag: Option<u64>,
    /// Milliseconds since the leader has heard of it; none for the leader.
    pub last_message: Option<u64>,
    /// Free bytes on the disk of its databases.
    pub disk_free: Option<u64>,
    /// Milliseconds that its latest syncs have taken. `None` if they are fast, or if it does not report that.
    pub slow_sync: Option<u64>,
    /// What is wrong with it, in a few words: `disk full`, `connection refused`, `no vote yet`.
    pub note: String,
    /// `ovn-ic-db 0.1.0`.
    pub program: String,
}

impl Database {
    /// Returns whether enough members for a quorum answer, but cannot commit anything because they have no leader.
    pub fn lacks_only_leader(&self) -> bool {
        let is_leader_unknown = self.is_size_unknown && self.served;
        self.clustered
            && self.leader.is_none()
            && !is_leader_unknown
            && self.connected > self.voters / 2
    }

    /// Returns whether members are missing, and the quorum ends with the next one.
    pub fn has_no_margin(&self) -> bool {
        !self.is_size_unknown
            && self.connected < self.voters
            && self.connected == self.voters / 2 + 1
    }
}

impl Member {
    /// The note of a member whose disk is full.
    pub const DISK_FULL: &str = "disk full";
    /// The note of a member that cannot write a file for another reason.
    pub const DISK_FAILURE: &str = "disk failure";

    /// The note of a member whose writes or syncs make no progress.
    pub const DISK_STALLED: &str = "disk hangs";
    /// The note of a member that answers and reports no failure, but whose log makes no progress.
    pub const STALLED: &str = "takes no entries";
    /// The note of a member whose syncs keep being slow. It still counts for the quorum.
    pub const SLOW_DISK: &str = "slow disk";

    /// Returns whether the member takes no entries although it answers, so that it does not count for a quorum.
    pub fn takes_no_entries(&self) -> bool {
        let notes = [
            Member::DISK_FULL,
            Member::DISK_FAILURE,
            Member::DISK_STALLED,
            Member::STALLED,
        ];
        notes.contains(&self.note.as_str())
    }
}

/// A transit switch or router.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Switch {
    pub name: String,
    /// `switch` or `router`.
    pub kind: String,
    /// Its subnets, as networks.
    pub subnets: Vec<String>,
    /// Whether the servers refuse to delete or rename it. `None` if that is unknown.
    pub protected: Option<bool>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Zone {
    /// The UUID of its row in `Availability_Zone`.
    pub id: String,
    /// Its name, whole.
    pub name: String,
    /// What manages it.
    pub platform: Platform,
    /// Whether its `ovn-ic` is connected.
    pub connection: Connection,
    /// How it is known that it is connected. `None` if it is not, or if that is unknown.
    pub evidence: Option<Evidence>,
    /// While it is not connected: the first hosts with a session of an `ovn-ic` that may be its.
    pub possible_hosts: Vec<String>,
    /// The hosts that write its rows, the longest connected first. More than one are several clusters under one name.
    pub writers: Vec<Writer>,
    /// Its gateways, by host name.
    pub gateways: Vec<Gateway>,
    /// Its ports on transit switches, by switch.
    pub ports: Vec<Port>,
    /// The subnets that it advertises, in order. A view of all zones has only the first ones.
    pub subnets: Vec<Subnet>,
    /// How many subnets it advertises.
    pub subnet_count: usize,
    /// The last change of its rows, as far as known.
    pub changed: Option<Timestamp>,
}

impl Zone {
    /// Returns whether it has ports or subnets on several switches, so that a subnet must say to which it belongs.
    pub fn has_several_switches(&self) -> bool {
        let of_subnets = self.subnets.iter().flat_map(|subnet| &subnet.switches);
        let mut switches = self.ports.iter().map(|port| &port.switch).chain(of_subnets);
        let first = switches.next();
        switches.any(|switch| Some(switch) != first)
    }
}

/// Whether a zone's `ovn-ic` is connected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "lowercase")]
pub enum Connection {
    /// The sessions cannot be seen, the zone may still connect, or it is one of several of which some are missing.
    #[default]
    Unknown,
    Connected {
        since: Timestamp,
    },
    /// It is not connected any more.
    Gone {
        since: Timestamp,
    },
}

/// A host that writes a zone's rows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Writer {
    /// Its address; `local socket` for a client on a Unix socket.
    pub host: String,
    /// The follower that hands its session over to the leader. `None` if there is none.
    pub via: Option<String>,
    /// The members that it is known to have connected to, since this server's startup.
    pub members: Vec<String>,
    /// When its session began.
    pub since: Option<Timestamp>,
    /// Whether its session is open.
    pub connected: bool,
    /// With several writers: the gateways, ports and subnets that this one has written.
    pub gateways: Vec<Gateway>,
    /// See `gateways`.
    pub ports: Vec<Port>,
    /// See `gateways`.
    pub subnets: Vec<String>,
}

/// A gateway chassis.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Gateway {
    /// The host name, or the chassis name if it has none.
    pub host: String,
    /// The chassis name, which may be a UUID.
    pub chassis: String,
    /// The addresses of its tunnels.
    pub addresses: Vec<String>,
    /// The types of its tunnels, such as `geneve`.
    pub tunnel_types: Vec<String>,
}

/// A port on a transit switch.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Port {
    /// The transit switch or router.
    pub switch: String,
    pub name: String,
    /// The IP addresses, without prefix length.
    pub addresses: Vec<String>,
    /// The host name of its gateway.
    pub gateway: Option<String>,
}

/// A subnet that a zone advertises.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Subnet {
    /// The subnet as a network, such as `10.16.0.0/16`.
    pub network: String,
    /// The transit switches that it is advertised over.
    pub switches: Vec<String>,
}

/// Something that has happened.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its number, which grows. Numbers of different servers are not related.
    pub number: u64,
    pub time: Timestamp,
    /// The zone, member, switch or client that it is about.
    pub subject: String,
    /// What, in lower case and without a full stop: `connected from 192.168.74.10`.
    pub what: Text,
    #[serde(flatten)]
    pub author: LocalAuthor,
}

/// The client on a Unix socket that has made a change. Empty for other clients, which have an address.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LocalAuthor {
    /// The node that has the socket. `None` if a version before 0.8.0 has served the client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The user ID that the socket reports. Also `None` if such a version has handed the client over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<u32>,
}

/// The course of a quantity in the last hour.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadSeries {
    /// `changes`, `transactions`, `latency` or `sync`.
    pub name: String,
    /// `/s` or `ms`.
    pub unit: String,
    /// One value a minute, oldest first. The last one is the current value.
    pub values: Vec<f64>,
}
