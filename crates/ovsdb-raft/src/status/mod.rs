//! Status of a member.
//!
//! Its `Display` output matches `cluster/status` in `ovsdb-server` line by line. As JSON, the status is part of a
//! database's report. Times are milliseconds before the status was requested.

mod text;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::entry::{Index, ServerId, Term};
use crate::file::replay::DEFAULT_ELECTION_TIMER;
use crate::wire::ClusterId;

/// The text in [`MemberStatus::troubles`] while a member still lacks entries that were committed before it found its
/// leader.
pub const CATCHING_UP: &str = "catching up with the leader; clients use other members until then";

/// Status of a cluster's member at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    pub name: String,
    /// ID of the cluster, or `None` if the server is joining and does not know it yet.
    pub cluster_id: Option<ClusterId>,
    pub server_id: ServerId,
    /// Address at which the server accepts connections from other members.
    pub address: String,
    /// State of the server in its cluster.
    #[serde(rename = "standing")]
    pub state: MemberState,
    /// Addresses of members that the server tries to join. Empty unless it is joining.
    pub remotes: Vec<String>,
    /// Servers that this leader is adding, followed by the one that it is removing. Empty on other members.
    pub changes: Vec<ServerStatus>,
    /// Role in the current term.
    pub role: Role,
    pub term: Term,
    /// Leader of the current term, if known.
    pub leader: Option<ServerId>,
    /// Server that received this server's vote in the current term, if any.
    pub vote: Option<ServerId>,
    /// Last election that the server has started since its process started, if any.
    pub election: Option<Election>,
    /// Election timer in milliseconds.
    pub election_timer: u64,
    /// New election timer in milliseconds, if an entry that changes it is not committed yet.
    pub next_election_timer: Option<u64>,
    pub log: LogStatus,
    /// Connections with other members, oldest first.
    pub connections: Vec<ConnectionStatus>,
    /// Number of connections with members that were lost since the process started.
    pub disconnections: u64,
    /// All members, including this one.
    pub servers: Vec<ServerStatus>,
    /// Issues that keep the server from being a healthy member, as messages. `ovsdb-server` has no such list, so the
    /// `Display` output omits it.
    #[serde(default)]
    pub troubles: Vec<String>,
    /// Decision that an administrator must make before the server can be a healthy member, with the commands for it.
    /// `None` if there is none.
    #[serde(default)]
    pub decision: Option<String>,
    /// Damage that keeps the server from using its file. `None` if there is none.
    #[serde(default)]
    pub damage: Option<FileDamage>,
    /// The hosts that a server without a cluster cannot contact, each with the reason. Empty for all other servers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub obstacles: Vec<(String, JoinObstacle)>,
}

/// Why a server cannot send its join request to another host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JoinObstacle {
    /// Its name does not resolve.
    Unresolved,
    /// It closes each connection without a message.
    Closing,
    /// The TLS handshake fails.
    Tls,
    /// It runs, or ran, a standalone server that this one waits for.
    Standalone,
    /// It is the joining server's own host, as the leader sees it, and no member lists it.
    Unlisted,
    /// Connection attempts fail.
    #[serde(other)]
    Unreachable,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileDamage {
    pub error: String,
    /// The command that lets the member continue with the readable part of the file, or `None` if that is not possible.
    pub command: Option<String>,
    /// The end of the log in the readable part. `None` if the member cannot continue with it.
    pub readable: Option<ReadableLog>,
}

/// The end of the log in the readable part of a damaged file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadableLog {
    pub cluster_id: ClusterId,
    /// Term of the last entry.
    pub term: Term,
    /// Index of the last entry.
    pub index: Index,
}

/// State of a server in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberState {
    /// The server has yet to join.
    Joining,
    /// The server is a member. It is connected to a quorum, or is still starting up or catching up.
    Member,
    Leaving,
    Left,
    /// The server's disk has failed, or contained invalid data.
    Failed,
    /// The server is a member, but is not connected to a quorum.
    Disconnected,
}

/// Role of a member in a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Leader,
    /// The member has started an election.
    Candidate,
    /// The member is neither leader nor candidate.
    Follower,
}

/// Election that a member has started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    /// Time since the start of the election, in milliseconds.
    pub started: u64,
    pub reason: ElectionReason,
    /// Time since the election was won, in milliseconds. `None` if it was lost or is still in progress.
    pub won: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ElectionReason {
    /// The member's election timer expired without a heartbeat from a leader.
    Timeout,
    /// The leader has transferred its leadership to the member.
    LeadershipTransfer,
}

/// Positions in a member's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStatus {
    /// Index of the first entry after the snapshot.
    pub first: Index,
    /// Index that the next entry will have.
    pub end: Index,
    /// Index of the last entry that is known to be committed.
    pub committed: Index,
    /// Index of the last entry that clients can see.
    pub applied: Index,
}

/// Connection with another member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionStatus {
    /// ID of the peer, if known.
    pub server: Option<ServerId>,
    /// Address that was connected to, or that the peer has connected from.
    pub address: String,
    /// The address that the peer has named as its own, or `None` before it has. Behind NAT, it has another host.
    #[serde(default)]
    pub peer_address: Option<String>,
    /// Whether this server has opened the connection.
    pub dialled: bool,
    /// Whether the connection can be used.
    pub connected: bool,
    /// Bytes that are queued for the connection, without snapshots.
    #[serde(default)]
    pub waiting: u64,
}

/// Status of a server, as known to the reporting member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerStatus {
    pub id: ServerId,
    /// Address for other members.
    pub address: String,
    /// Progress of joining or leaving the cluster.
    pub phase: Phase,
    /// Vote of the server. Only a candidate knows it.
    pub vote: Option<ServerId>,
    /// Progress of the server's log. Only a leader knows it.
    pub progress: Option<PeerLogProgress>,
    /// Time since the server's last message, in milliseconds. `None` if there was none, and for the reporting member
    /// itself.
    pub last_message: Option<u64>,
}

impl ServerStatus {
    /// Creates a status with only an ID, an address and a phase.
    pub fn new(id: ServerId, address: &str, phase: Phase) -> ServerStatus {
        ServerStatus {
            id,
            address: address.to_owned(),
            phase,
            vote: None,
            progress: None,
            last_message: None,
        }
    }
}

/// Progress of a server's joining or leaving.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The server is a permanent member.
    Stable,
    /// The server is receiving the existing log.
    CatchingUp,
    /// The server has received the log, and waits for another change of members to finish.
    CaughtUp,
    /// The entry that adds the server is not committed yet.
    Committing,
    /// The server is being removed.
    Removing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerLogProgress {
    /// Index of the next entry to send.
    pub next: Index,
    /// Index of the last entry that the server is known to have.
    pub matched: Index,
}

impl MemberStatus {
    pub fn joining(name: &str, server_id: ServerId, address: String) -> MemberStatus {
        MemberStatus {
            name: name.to_owned(),
            cluster_id: None,
            server_id,
            address,
            state: MemberState::Joining,
            remotes: Vec::new(),
            changes: Vec::new(),
            role: Role::Follower,
            term: 0,
            leader: None,
            vote: None,
            election: None,
            election_timer: DEFAULT_ELECTION_TIMER,
            next_election_timer: None,
            log: LogStatus {
                first: 0,
                end: 0,
                committed: 0,
                applied: 0,
            },
            connections: Vec::new(),
            disconnections: 0,
            servers: Vec::new(),
            troubles: Vec::new(),
            decision: None,
            damage: None,
            obstacles: Vec::new(),
        }
    }

    /// Returns the number of entries that are not known to be committed.
    pub fn uncommitted(&self) -> u64 {
        entries_after(self.log.committed, self.log.end)
    }

    /// Returns the number of entries that clients cannot see yet.
    pub fn unapplied(&self) -> u64 {
        entries_after(self.log.applied, self.log.end)
    }

    /// Returns a server's short display name: usually the first digits of its ID.
    pub fn short_name(&self, server: ServerId) -> String {
        if server == self.server_id {
            return short_name(&self.address, server);
        }
        let mut known = self.servers.iter().chain(&self.changes);
        match known.find(|known| known.id == server) {
            Some(known) => short_name(&known.address, server),
            None => short_id(server),
        }
    }
}

/// Returns the number of entries after `index` in a log that ends before `end`.
fn entries_after(index: Index, end: Index) -> u64 {
    end.saturating_sub(index).saturating_sub(1)
}

/// Returns the first four digits of a cluster's or server's ID.
pub fn short_id(id: Uuid) -> String {
    let mut text = id.simple().to_string();
    text.truncate(4);
    text
}

/// Returns the short name of a server. A Unix domain socket provides the name: `s1` for `unix:/run/s1.raft`.
fn short_name(address: &str, id: ServerId) -> String {
    let file = address
        .strip_prefix("unix:")
        .and_then(|path| path.rsplit('/').next());
    let stem = file.and_then(|file| file.split('.').next());
    match stem {
        Some(stem) if !stem.is_empty() => stem.to_owned(),
        _ => short_id(id),
    }
}
