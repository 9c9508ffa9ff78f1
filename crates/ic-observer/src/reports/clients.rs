//! What a server observes about its clients apart from their commits: sessions, rejections, short visits, and the
//! counters that `ovn-ic` acknowledges.

use std::time::Duration;

use ic_view::view::{LocalAuthor, Timestamp};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::time::Time;

/// Time without an attempt after which a held host is forgotten.
const HELD_HOST_LIFETIME: Duration = Duration::from_secs(600);

/// One of the two databases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Side {
    Northbound,
    #[default]
    Southbound,
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::Northbound, Side::Southbound];

    /// Returns `northbound` or `southbound`.
    pub fn word(self) -> &'static str {
        match self {
            Side::Northbound => "northbound",
            Side::Southbound => "southbound",
        }
    }

    /// Returns the start of a command line of `ovn-ic-nbctl` or `ovn-ic-sbctl`.
    pub fn tool(self) -> &'static str {
        match self {
            Side::Northbound => ic_view::view::IC_NBCTL,
            Side::Southbound => ic_view::view::IC_SBCTL,
        }
    }

    /// Returns whether `database` is this side's database name.
    pub fn is_named(self, database: &str) -> bool {
        database.to_ascii_lowercase().ends_with(self.word())
    }
}

/// An open session of an `ovn-ic` at this server. Each `ovn-ic` has at least one at each database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Session {
    /// Its number, unique while the server runs.
    pub id: u64,
    pub side: Side,
    /// See [`super::member::Origin::host`].
    pub host: String,
    /// The host of the follower that has handed it over. `None` if the client has connected to this server.
    pub via: Option<String>,
    pub since: Timestamp,
    /// The zones whose guard rules match its address or certificate. Empty if no rule does.
    pub zones: Vec<String>,
    /// The zone in the comment of its last transaction, committed or not. `None` if it has sent none.
    pub claimed_zone: Option<String>,
    /// Why its last transaction has failed. `None` if it has not.
    pub rejection: Option<Rejection>,
    /// Whether its `ovn-ic` has two southbound sessions, as releases from OVN 26.09 on do.
    pub is_one_of_two: bool,
    /// Whether it has asked for the lock `ovn_ic_sb`, as an active `ovn-ic` does on one of those two.
    pub is_for_lock: bool,
    pub owns_lock: bool,
    /// Whether it monitors the counter of a roll call, as releases from OVN 24.03 on do.
    pub knows_roll_call: bool,
}

/// A host's latest series of failed connections, at any port of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostFailure {
    pub host: String,
    /// The host name by which this server shows the node at that address, or `None` if there is none.
    #[serde(skip)]
    pub node_name: Option<String>,
    /// 0 if it is unknown.
    pub port: u16,
    pub reason: String,
    /// Number of failures in the series.
    pub count: u64,
    pub first: Timestamp,
    pub last: Timestamp,
}

impl HostFailure {
    /// The reason for an `ovn-ic` that gave up waiting for a reply that the server had sent.
    pub const UNREAD_REPLY: &str = "it connects, but does not receive the server's replies";
}

/// A commit by a client other than `ovn-ic`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientChange {
    /// Its sequence number among the changes that its member reports.
    pub number: u64,
    pub time: Timestamp,
    pub host: String,
    #[serde(flatten)]
    pub author: LocalAuthor,
    /// The common name of the client's certificate. Empty if it has none.
    pub certificate: String,
    /// What it has done, such as `deleted Transit_Switch ts`.
    pub rows: String,
    /// The transaction's comment. Empty if it has none, or if that is unknown.
    pub command: String,
    pub deleted_switches: Vec<String>,
}

/// A session's consecutive failed transactions, with the last one's error.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rejection {
    /// The error string, such as `constraint violation`.
    pub error: String,
    pub details: String,
    /// Number of transactions that have failed in a row.
    pub count: u64,
    /// When the first of them failed.
    pub first: Timestamp,
    /// When the last of them failed.
    pub last: Timestamp,
}

/// An ended session whose client checked the server's role and log index before reading any rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Visit {
    pub side: Side,
    pub host: String,
    /// When it ended.
    pub time: Timestamp,
    pub duration: Duration,
    /// Whether it came through a follower.
    pub is_handed_over: bool,
    /// Whether the client accepted the server, and went on to monitor the database.
    pub has_stayed: bool,
    /// Whether the client does not use Open vSwitch's C library, and so is not one of OVN's programs.
    pub is_other_client: bool,
}

/// The counters of `ovn-ic-nbctl --wait=sb`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters {
    /// `IC_NB_Global.nb_ic_cfg`: what the zones are asked to reach.
    pub requested: i64,
    /// `IC_SB_Global.nb_ic_cfg`: what all zones have reached.
    pub reached: i64,
    /// Whether `requested` was set by a roll call.
    pub is_roll_call: bool,
    /// Each zone's name and `nb_ic_cfg`. Empty if the other two counters are equal, because no zone increments its own
    /// then.
    pub zones: Vec<(String, i64)>,
}

/// A member's report about its clients, apart from its sightings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientReport {
    /// The host of each session of an `ovn-ic` at the northbound database.
    pub northbound: Vec<String>,
    pub rejections: Vec<RejectedSession>,
    pub visits: Vec<HostVisits>,
    pub failures: Vec<HostFailure>,
    /// The recent changes by clients other than `ovn-ic`.
    pub changes: Vec<ClientChange>,
    /// The host of the `ovn-ic` that owns the lock `ovn_ic_sb` here, if any.
    pub lock_owner: Option<String>,
    /// `None` if the member's version does not know them.
    pub withdrawals: Option<Vec<Withdrawal>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<HeldHost>,
    /// See [`crate::hold::HoldReport::waiting`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<HeldHost>,
    /// See [`crate::hold::HoldReport::controllers`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub controllers: Vec<HeldHost>,
    /// The switches that the zones are known to have had, and that keep the hold from ending.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_switches: Vec<String>,
    /// See [`crate::remembered::SavedState::missing_datapaths`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_datapaths: Vec<String>,
}

/// A host whose `ovn-ic` is held back from the northbound database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HeldHost {
    pub host: String,
    /// When its last session was closed.
    pub last: Timestamp,
    /// Part of the ID of its last transaction, which identifies its copy of the rows. `None` if it has sent different
    /// IDs, or none.
    pub transaction: Option<u64>,
    /// Whether it writes nothing without a northbound session, like releases from OVN 26.03 on. No rows then show its
    /// switches.
    #[serde(rename = "is_silent")]
    pub is_opaque: bool,
}

impl HeldHost {
    /// Merges in another session from the same host.
    pub fn merge(&mut self, other: &HeldHost) {
        self.last = self.last.max(other.last);
        self.transaction
            .take_if(|it| Some(*it) != other.transaction);
        self.is_opaque |= other.is_opaque;
    }

    pub fn is_expired(&self, now: Timestamp) -> bool {
        now.since(self.last) > HELD_HOST_LIFETIME
    }
}

/// A subnet that its zone withdrew right after an overlap began. This is a storage format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Withdrawal {
    pub zone: String,
    pub subnet: IpNet,
    pub rivals: Vec<Rival>,
    /// The first of the zone's other subnets at that time, in order.
    pub kept: Vec<IpNet>,
}

/// A route of another zone that has overlapped a subnet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rival {
    pub zone: String,
    /// Its prefix, with the host bits that its row has.
    pub prefix: IpNet,
    /// Whether it came after the subnet.
    pub is_newer: bool,
}

/// A session of an `ovn-ic` whose last transaction has failed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RejectedSession {
    /// Its zone. Empty if that is unknown.
    pub zone: String,
    pub host: String,
    pub side: Side,
    pub rejection: Rejection,
    /// See [`Session::owns_lock`].
    pub owns_lock: bool,
}

/// The recent visits of a host at one database of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostVisits {
    pub side: Side,
    pub host: String,
    /// The member's host.
    pub member: String,
    /// Whether the member is the database's leader.
    pub is_at_leader: bool,
    /// Number of sessions in the latest series that left without reading rows.
    pub departures: u64,
    /// The number of role checks by [other clients](Visit::is_other_client), which have a separate entry. The leader
    /// also counts those that stayed.
    pub role_checks: u64,
    /// When the first of them ended.
    pub first: Timestamp,
    /// When the last of them ended.
    pub last: Timestamp,
    /// The end time of the last session that stayed. `None` if there was none recently.
    pub stayed: Option<Timestamp>,
}
