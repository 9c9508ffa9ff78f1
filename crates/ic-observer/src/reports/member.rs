//! The observer's inputs. The program's I/O code turns commits, sessions and member reports into these types.

use std::collections::{BTreeMap, BTreeSet};

use ic_rows::row::RowChange;
use ic_view::view::{Role, Timestamp, Writer};
use serde::{Deserialize, Serialize};

use super::backups::Restore;
use super::clients::ClientReport;
use super::guard::GuardReport;
use super::syncs::SlowSyncs;
use super::tls::TlsReport;

/// The suffix of a Raft port's entry in [`MemberReport::unreachable`].
pub const NOT_CONNECTED: &str = "(not connected)";

/// How [`DatabaseReport::decision`] describes the contents of an empty database.
pub const NO_OWN_DATA: &str = "no data but what the server creates itself";

/// The client that has made a commit, if it is a client of this server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    pub session: u64,
    /// The client's address without port; `local socket` for a Unix socket.
    pub host: String,
}

/// The changes of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// When it was committed.
    pub time: Timestamp,
    /// The client. `None` for clients of other members, and for rows that existed at startup.
    pub origin: Option<Origin>,
    pub rows: Vec<RowChange>,
}

/// What a server knows of itself, and what it has seen of the zones. Members of a cluster exchange their reports, so
/// that each has the same view.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberReport {
    /// The server's address, or host name if it is standalone.
    pub host: String,
    /// The program's name and version, such as `ovn-ic-db 0.1.0`.
    pub program: String,
    /// Its clock.
    pub time: Timestamp,
    /// Northbound, then southbound.
    pub databases: Vec<DatabaseReport>,
    /// Free bytes on the disk of its databases.
    pub disk_free: Option<u64>,
    /// Why a database file cannot be written.
    pub disk_failure: Option<String>,
    /// Whether the reason is that its disk hangs.
    pub is_disk_stalled: bool,
    /// Which database file was replaced by another one, and where the data in use is. `None` if none was.
    pub displacement: Option<String>,
    /// The directory that it cannot sync, and the error. `None` if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsynced_directory: Option<(String, String)>,
    /// Why the backup that is due has failed. `None` if none has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_failure: Option<String>,
    /// The path of its backup that has the switches that the database lacks. `None` if it has no such backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_to_restore: Option<String>,
    /// The restore that it was told of a moment ago, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
    /// The deletion of transit switches that it last found blocked as the northbound leader, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked_deletion: Option<BlockedDeletion>,
    /// Number of times that it has recreated a deleted file since startup.
    pub restorations: u64,
    /// The 99th percentile of its disk sync times over the last few minutes, in milliseconds.
    pub sync: Option<f64>,
    /// Its latest syncs. `None` if they are fast.
    pub slow_syncs: Option<SlowSyncs>,
    /// The 99th percentile of its transaction latency over the last few minutes, in milliseconds.
    pub latency: Option<f64>,
    /// Transactions of its clients per second, in the last minute.
    pub transactions: f64,
    /// Number of its clients' southbound transactions that have violated a constraint since startup.
    pub violations: u64,
    /// Its schema settings and conversions.
    pub schemas: Option<SchemaReport>,
    /// Its ports for clients and for members. Empty if they are unknown.
    pub ports: Vec<u16>,
    /// The addresses in `NODE_IPS`. Empty if it has none.
    pub nodes: Vec<String>,
    /// The loopback address that its own name resolves to, if other nodes have real addresses.
    pub loopback_address: Option<String>,
    /// Why a client port has no listener, as with a host name that does not resolve. `None` if both have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listen_error: Option<String>,
    pub deployment: Deployment,
    /// Whether `ovn-ic-db-node` manages it.
    pub uses_node_script: bool,
    /// The effective values of the settings that members must share, by variable.
    pub settings: BTreeMap<String, String>,
    /// Whether it makes no reports of its own, and its `_Server` shows a standalone database.
    #[serde(skip)]
    pub is_standalone_ovsdb: bool,
    /// The ID of the southbound cluster in its `_Server`, if it makes no reports of its own.
    #[serde(skip)]
    pub ovsdb_cluster_id: Option<String>,
    /// The directory of its databases. Empty if it is unknown.
    pub directory: String,
    /// Whether that is `/etc/ovn`, while `/var/lib/ovn` is another file system and has outdated databases.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_left_volume: bool,
    /// The file of its certificate. Empty if it has none, or if that is unknown.
    pub certificate_file: String,
    /// Open files and their limit.
    pub open_files: Option<(u64, u64)>,
    /// The files that are taken for clients, and their quota.
    pub client_files: Option<(u64, u64)>,
    /// When the certificate in use became valid. `None` if it has none, or runs 0.12.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_begin: Option<Timestamp>,
    /// When the certificate in use expires.
    pub certificate_end: Option<Timestamp>,
    /// Ports of other members that it cannot reach, as `192.168.65.4:6645 (connection refused)`.
    pub unreachable: Vec<String>,
    /// The zones' writers that it has seen.
    pub sightings: Vec<Sighting>,
    /// Further observations about its clients.
    pub clients: Option<ClientReport>,
    /// The start times of its findings.
    pub findings: Vec<FindingStart>,
    /// What its guard has refused, and its clients.
    pub guard: GuardReport,
    /// The recent elections that it knows of.
    pub elections: Vec<Election>,
    /// Its northbound database's transaction IDs. Without the hold's mark, 0.12.0 reports none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactions_of_hold: Option<KnownTransactions>,
    /// Set if this standalone server turns zones away: the member that reported that its cluster expects a member here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_by: Option<String>,
}

impl MemberReport {
    /// Returns whether it shows that both databases are standalone.
    pub fn is_standalone(&self) -> bool {
        // A member that is still loading its files reports no cluster either, but also no schema.
        let is_standalone =
            |it: &DatabaseReport| it.raft.is_none() && !it.schema_version.is_empty();
        !self.databases.is_empty() && self.databases.iter().all(is_standalone)
    }
}

/// A northbound database's transaction IDs, by which it recognizes its own zones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownTransactions {
    /// The value of the hold's mark, which identifies the database. Empty if it has none.
    pub mark: String,
    /// The last 64 bits of each ID, oldest first.
    pub ids: Vec<u64>,
    /// The transit switches and routers that these transactions have deleted.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub deleted_switches: BTreeSet<String>,
    /// The transit switches and routers after the last of them. Only the saved state has them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub switches: BTreeSet<String>,
    /// The transactions of other databases from which held zones have resumed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unknown: BTreeSet<UnknownTransaction>,
    /// The hosts that were being served when the last of them came, and that have shown none of them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub served_hosts: BTreeSet<String>,
    /// Further IDs that count as known, oldest first: those from which the `ovn-ic` of an ended session may resume, those
    /// whose hold has ended, and the last ones of restored backups.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub admitted: Vec<u64>,
    /// The IDs from which the `ovn-ic` of an open session may resume. Only reports have them; the saved state has them
    /// in `admitted`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub in_use: Vec<u64>,
    /// Whether the hold is in [`Phase::Founding`](crate::hold::phase::Phase::Founding).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_founding: bool,
    /// Milliseconds for which a `zone release` still admits every ID, if one does. Only reports have them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub released_for: Option<u64>,
    /// See [`Phase::is_new`](crate::hold::phase::Phase::is_new).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
}

/// A transaction that a zone has seen, and that the database never had. This is a storage format.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct UnknownTransaction {
    /// See [`KnownTransactions::ids`].
    pub id: u64,
    pub host: String,
    /// See [`super::clients::HeldHost::is_opaque`].
    #[serde(rename = "is_silent")]
    pub is_opaque: bool,
}

/// Transit switches beyond a leader's `TS_NUM` that it keeps for other members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BlockedDeletion {
    /// The leader's `TS_NUM`.
    pub count: u32,
    /// The names of the switches.
    pub switches: Vec<String>,
    /// The members that want at least one of them, or may want it.
    pub members: Vec<MemberSwitches>,
}

/// What a leader knows of another member's `TS_NUM`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberSwitches {
    pub host: String,
    pub is_connected: bool,
    /// `None` if the member is not connected, has no `TS_NUM`, or runs `ovsdb-server`.
    pub count: Option<u32>,
}

/// An election that replaced a lost leader, as opposed to a leadership transfer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Election {
    /// See [`DatabaseReport::name`].
    pub database: String,
    pub term: u64,
    /// When it was won.
    pub time: Timestamp,
}

/// How a server is deployed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Deployment {
    /// systemd.
    Service,
    /// Docker or the like.
    Container,
    /// Kubernetes.
    Pod,
    #[default]
    #[serde(other)]
    Unknown,
}

/// What a server knows of one of its databases.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DatabaseReport {
    /// `OVN_IC_Northbound` or `OVN_IC_Southbound`.
    pub name: String,
    /// The schema's version. Empty before it has joined its cluster.
    pub schema_version: String,
    /// Transactions with changes, per second, in the last minute.
    pub changes: f64,
    pub tls: TlsReport,
    /// Its part in the cluster. `None` if it is standalone.
    pub raft: Option<RaftReport>,
    /// What an operator has to decide, with the commands. `None` if there is nothing.
    pub decision: Option<String>,
    /// Why its file cannot be read, with the file's name. `None` if it can.
    pub damage: Option<String>,
    /// The command that lets it continue with the readable part of a damaged file. `None` if there is none.
    pub repair: Option<String>,
    /// Why it has not joined its cluster. `None` if it has, or if its file is damaged.
    pub waiting: Option<JoinWait>,
}

/// What a server waits for before it is a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JoinWait {
    /// What it is waiting for and why, as a sentence fragment.
    pub reason: String,
    /// Whether its own name does not resolve to it, so that it neither listens nor connects.
    pub lacks_address: bool,
    /// Whether it asks to join under a new server ID, as no file makes it a member.
    pub has_no_file: bool,
    /// The nodes whose Raft port it cannot connect to.
    pub unreachable: Vec<String>,
    /// The nodes whose names do not resolve.
    pub unresolved: Vec<String>,
    /// The nodes that close each of its connections at once.
    pub closing: Vec<String>,
    /// The nodes with which the TLS handshake fails.
    pub untrusted: Vec<String>,
    /// The nodes with standalone servers whose data a cluster from this node would replace.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub standalone: Vec<String>,
    /// The address under which the leader refuses it, as no member lists that. `None` if it is not refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unlisted: Option<String>,
}

/// What a server knows of the schemas of its databases.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SchemaReport {
    /// Its settings as flags, such as `--schema=25.03`. Empty if it has none.
    pub settings: String,
    pub failures: Vec<ConversionFailure>,
}

/// A conversion to another schema that has failed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConversionFailure {
    /// See [`DatabaseReport::name`].
    pub database: String,
    /// The version of the schema that the database has kept.
    pub from: String,
    /// The version of the selected schema, followed by ` (compatible)` if a setting names that one.
    pub to: String,
    /// Whether `to` is the older schema.
    pub is_downwards: bool,
    pub reason: String,
}

/// What a member knows of its cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RaftReport {
    pub role: Role,
    /// The ID of its cluster. `None` if it has none yet, or does not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Whether it has left the cluster, or was removed from it.
    pub has_left: bool,
    /// Whether its Raft address uses TLS.
    pub uses_tls: Option<bool>,
    pub term: u64,
    /// The leader's host.
    pub leader: Option<String>,
    /// The index of the last log entry that it has.
    pub last_index: u64,
    /// All members that it knows, itself included.
    pub members: Vec<RaftMember>,
    /// Number of entries that its leader has announced as committed, and that it lacks.
    pub missing_entries: u64,
    /// Why it cannot hand sessions over to its leader. `None` if nothing shows that.
    pub hand_over_failure: Option<String>,
    /// The nodes that `cluster add` has allowed to join, and that are not members.
    pub not_joined: Vec<String>,
    /// Set if `members` has only the `ovsdb-server`s that a command has queried: whether one is connected to a quorum.
    #[serde(skip)]
    pub ovsdb_has_quorum: Option<bool>,
}

/// A member as another one sees it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RaftMember {
    pub host: String,
    /// Whether it has a vote.
    pub votes: bool,
    /// At the leader: the index of the last log entry that the member has.
    pub matched: Option<u64>,
    /// Milliseconds since its last message.
    pub last_message: Option<u64>,
    /// Milliseconds since it last started an election. `None` if none is known.
    pub last_campaign: Option<u64>,
    /// Whether there is no Raft connection with it.
    pub disconnected: bool,
    /// Whether a long message to it is making progress, or it is waiting for a slow disk. Only the leader and the
    /// member itself know this; `None` from others.
    pub is_busy: Option<bool>,
    /// The IDs of further voters at its host, which are left over from before the node was rebuilt. One with another
    /// host name is given as its Raft address, which `cluster/kick` accepts too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_ids: Vec<String>,
}

/// When a server first saw a finding.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FindingStart {
    /// See [`ic_view::view::Finding::key`].
    pub key: String,
    pub since: Timestamp,
}

/// A host that has written rows of a zone, as one server has seen it. One session has one sighting for each zone that
/// it has written.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sighting {
    /// The zone's name. Empty for an open session of an `ovn-ic` that has not written for any zone.
    pub zone: String,
    pub host: String,
    /// The host of the follower that has handed its open session over, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub via: Option<String>,
    /// For a session without a zone: the zones whose guard rules match it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rule_zones: Vec<String>,
    /// When its open session began. `None` if it has none at this server.
    pub connected_since: Option<Timestamp>,
    /// See [`super::clients::Session::knows_roll_call`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub knows_roll_call: bool,
    /// Whether the guard has refused the last transaction of its open session.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_refused: bool,
    /// When its last session at this server ended, as far as known.
    pub disconnected: Option<Timestamp>,
    /// Since when the zone has been connected, without regard to short interruptions. `None` if it is not connected.
    pub zone_since: Option<Timestamp>,
    pub last_write: Timestamp,
    /// In which of the last 64 seconds it wrote: bit N is the Nth second before the one of `last_write`.
    pub busy_seconds: u64,
    /// What it has written, if several clusters overwrite the zone's rows.
    pub written: Option<Box<Writer>>,
}
