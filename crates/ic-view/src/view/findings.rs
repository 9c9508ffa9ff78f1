//! The findings of a view.

use serde::{Deserialize, Serialize};

use super::later_versions::{KindName, known_subjects};
use super::{Severity, Timestamp};
use crate::text::Text;

/// Something that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// What it is about, such as `gone-az3`. It stays the same while the finding lasts.
    pub key: String,
    /// Its place in the list, from 1. 0 if it is accepted or pending.
    pub number: usize,
    /// The kind, such as `zone_gone`: see [`FindingKind`].
    pub kind: FindingKind,
    /// How bad it is.
    pub severity: Severity,
    pub since: Timestamp,
    /// What: a short sentence without a full stop.
    pub what: Text,
    /// What to do: one imperative sentence or two.
    pub remedy: Text,
    /// What it means for traffic. Empty if it means nothing.
    #[serde(default)]
    pub effect: Text,
    /// How it is known.
    #[serde(default)]
    pub evidence: Text,
    /// Commands that help.
    #[serde(default)]
    pub commands: Vec<Command>,
    /// What it is about. The first one is the main one.
    #[serde(default, deserialize_with = "known_subjects")]
    pub subjects: Vec<Subject>,
    /// Hashes of what makes it this trouble and no other with its key. Empty if the server knows no acceptances.
    #[serde(default)]
    pub fingerprint: Vec<String>,
}

/// An operator's decision that a finding does not count.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Acceptance {
    /// The key of the finding.
    pub key: String,
    /// Why it was accepted. Empty if no reason was given.
    pub reason: String,
    /// The operator's user name. Empty if it is unknown.
    pub user: String,
    /// When it was accepted. `None` if that is unknown.
    pub time: Option<Timestamp>,
    /// The finding. `None` if there is none now, or if the one with this key is another trouble.
    pub finding: Option<Finding>,
}

/// What a finding is about, to be marked with its number.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Subject {
    /// A zone by name.
    Zone(String),
    Subnet {
        zone: String,
        /// The subnet as a network.
        network: String,
    },
    Port {
        zone: String,
        switch: String,
    },
    /// A server by its address.
    Member(String),
    /// A transit switch by name.
    Switch(String),
}

impl Subject {
    /// Returns the zone that the subject belongs to.
    pub fn zone(&self) -> Option<&str> {
        match self {
            Subject::Zone(zone) | Subject::Subnet { zone, .. } | Subject::Port { zone, .. } => {
                Some(zone)
            }
            Subject::Member(_) | Subject::Switch(_) => None,
        }
    }
}

impl Finding {
    /// The sentence before a list of pending findings.
    pub const PENDING: &str = "A pending finding may be caused by a change in progress. It is treated as a problem only if it persists.";

    /// Returns whether the finding is about a zone or something of it.
    pub fn is_about(&self, zone: &str) -> bool {
        self.subjects
            .iter()
            .any(|subject| subject.zone() == Some(zone))
    }
}

/// Declares [`FindingKind`] and [`FindingKind::ALL`] from one list.
macro_rules! finding_kinds {
    ($($(#[$doc:meta])* $kind:ident,)*) => {
        /// The kinds of findings. JSON and metrics have their names in `snake_case`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum FindingKind {
            $($(#[$doc])* $kind,)*
            /// A kind that only a later version knows. It must be the last variant.
            #[serde(untagged)]
            Other(KindName),
        }

        impl FindingKind {
            /// The kinds that this version knows.
            pub const ALL: [FindingKind; [$(stringify!($kind)),*].len()] = [$(FindingKind::$kind),*];
        }
    };
}

finding_kinds! {
    /// Subnets of different zones overlap.
    SubnetOverlap,
    /// Two zones use the same address on a transit switch.
    AddressTwice,
    /// Two clusters are registered under one name.
    ZoneTwice,
    /// A zone has not been connected for some time.
    ZoneGone,
    /// Several zones have fewer sessions than they need, and it is not known which of them lack one.
    SessionsMissing,
    /// A zone's `ovn-ic` reaches the southbound database, but not the northbound one.
    NorthboundUnreached,
    /// Clients keep leaving followers, and never connect to the leader.
    FollowerOnly,
    /// Clients keep leaving the leader, as they have seen newer data than it has.
    StaleData,
    /// The northbound database was created empty or from a backup, and holds back the zones of an earlier one.
    EmptyDatabase,
    /// A zone writes the same row many times a second.
    WriteLoop,
    /// A zone does not confirm the counter of `--wait=sb`.
    WaitHeldUp,
    /// Zones have passed the counter of `--wait=sb`, and count up without end.
    CountersRunAway,
    /// A zone is connected, and has not answered a roll call although its release does.
    ZoneSilent,
    /// The `ovn-ic` that owns the lock creates no datapaths.
    LockOwnerStalls,
    /// The connections of a host keep failing.
    HostFailing,
    /// A transit switch was deleted, and zones have lost their ports on it.
    SwitchDeleted,
    /// The last transit switch was deleted.
    NoSwitch,
    /// A zone has withdrawn a subnet right after an overlap began.
    SubnetWithdrawn,
    /// A zone is removed and registered again and again.
    RegistrationLoop,
    /// A zone has no gateway.
    NoGateway,
    /// A zone has no port on any transit switch.
    NoPort,
    /// A zone advertises no subnet.
    NoSubnet,
    /// A zone's `ovn-ic` is too old for the schema or for other zones, so that its routes are not learned.
    OvnIcTooOld,
    /// A database keeps rejecting transactions.
    WritesRejected,
    /// A route has a next hop that no port has.
    UnknownNextHop,
    /// Rows belong to a zone that is not registered.
    UnregisteredZone,
    /// A tunnel key is used twice.
    TunnelKeyTwice,
    /// A tunnel address is used by gateways of different zones.
    TunnelAddressTwice,
    /// A transit switch of the northbound database is missing in the southbound one, or the other way round.
    SwitchMismatch,
    /// Zones have no path to each other: their ports are in different networks, they share no switch, or the way back is missing.
    NoPath,
    /// Gateways have no tunnel type or no address family in common.
    TunnelMismatch,
    /// A prefix or an address cannot be read.
    InvalidRow,
    /// The guard withholds routes of a zone, or would.
    RoutesWithheld,
    /// The guard withholds a port that has the address of another zone.
    PortWithheld,
    /// The guard does not confine a zone, as its host has further rights.
    ZoneUnconfined,
    /// The guard refuses writes of a host, or would.
    WriteRefused,
    /// The guard closes the connections of a host, or would.
    HostRefused,
    /// A rule of the guard does not parse.
    RuleBroken,
    /// The two databases have different rules.
    RulesDiffer,
    /// A member runs a program without the guard, while the guard is enforcing.
    MemberUnguarded,
    /// A member waits for an operator's decision.
    DecisionNeeded,
    /// A database has no quorum.
    NoQuorum,
    /// A member does not answer.
    MemberGone,
    /// A node of `NODE_IPS` is not a member.
    MemberMissing,
    /// The `NODE_IPS` of a member are not the members.
    NodeListOutdated,
    /// This node waits to join its cluster.
    MemberJoining,
    /// This node was removed from its cluster.
    MemberRemoved,
    /// A member is behind the leader.
    MemberBehind,
    /// A follower cannot hand sessions over to its leader.
    HandOverFails,
    /// A member's disk is full or slow, or its file cannot be written.
    DiskFull,
    /// Another file was put in the place of a database file in use.
    FileReplaced,
    /// Members have different versions.
    MixedVersions,
    /// A certificate ends soon or has ended.
    CertificateEnds,
    /// The rows of a database ask for other TLS than is served.
    TlsMismatch,
    /// A member's client port admits no client, as the member lacks the keys.
    PortClosed,
    /// A database could not be converted to the schema that the settings select.
    ConversionFailed,
    /// Members have different schema settings, so that nothing is converted.
    SchemaSettingsDiffer,
    /// Members differ in other settings that they must share.
    SettingsDiffer,
    /// A standalone server runs at the address of a node.
    MemberStandalone,
    /// The clocks of members differ.
    ClocksDiffer,
    /// A database keeps losing its leader.
    FrequentElections,
}

impl FindingKind {
    /// Returns the name that JSON and metrics have.
    pub fn name(self) -> String {
        match serde_json::to_value(self) {
            Ok(serde_json::Value::String(name)) => name,
            _ => String::new(),
        }
    }
}

/// OVN's tools as remedies name them. Without the flag, they reject the Unix socket of a follower.
pub const IC_NBCTL: &str = "ovn-ic-nbctl --no-leader-only";
pub const IC_SBCTL: &str = "ovn-ic-sbctl --no-leader-only";

/// A command that helps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Command {
    /// The cluster or host where it is typed. Empty: anywhere.
    pub at: String,
    /// The command, with a comment if need be.
    pub line: String,
}

impl Command {
    /// Creates a command that is typed in a cluster or on a host, or anywhere if `at` is empty.
    pub fn new(at: impl Into<String>, line: impl Into<String>) -> Command {
        let (at, line) = (at.into(), line.into());
        Command { at, line }
    }
}
