//! A scenario: the steps that happen to a cluster, as data.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::bootstrap::LeaderIp;
use crate::clients::TransactionKind;
use crate::guarded::GuardStep;
use crate::legacy::PreVotes;
use crate::sessions::ToolOptions;

/// A cluster, and the steps that happen to it. The JSON form is the file format of `tests/quick/scenarios`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scenario {
    /// Decides everything that the steps do not: delays, ids, and the writes that survive a power cut.
    pub seed: u64,
    /// The number of initial members, without those of `legacy`.
    pub members: usize,
    /// Members that run `ovsdb-server`. Their numbers follow those of the other initial members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub legacy: Vec<PreVotes>,
    /// Members whose hand-over neither sends nor accepts a role request with the opening, like that of 0.12.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub plain_hand_over: Vec<usize>,
    /// Which nodes have a `LEADER_IP`, if the nodes decide which one creates the cluster. `None` if the cluster exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<LeaderIp>,
    /// Whether the members are whole nodes, which handle a second cluster. They have other clients and checks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub whole_nodes: bool,
    /// The election timer in milliseconds.
    pub election_timer: u64,
    /// The usual maximum delay of a message, in microseconds.
    pub network: u64,
    /// The bytes per second from each member to each other one, or `None` if there is no limit. A scenario with a limit
    /// also checks that no data is sent twice, and that there is no election without a cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<u64>,
    /// The usual maximum delay of a disk write, in microseconds.
    pub disk: u64,
    /// The time that each sync of a member takes from its first start on, in milliseconds. The list is repeated for
    /// members that join later. A scenario with such times also checks the progress while they last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slow_syncs: Vec<u64>,
    /// The steps, ordered by time.
    pub steps: Vec<Step>,
}

impl Scenario {
    /// Returns whether the members have the guard, and the tables for it.
    pub fn has_guard(&self) -> bool {
        self.steps
            .iter()
            .any(|step| matches!(step.action, Action::Guard { .. }))
    }
}

/// An action and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The time in milliseconds, after all initial servers became members. Steps that include a rest take none.
    pub at: u64,
    /// The action.
    pub action: Action,
}

/// An action of a client, an administrator or a fault. Times are in milliseconds. Members are numbered from 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// A client sends transactions to a member. The row of the first one gets this number.
    Write {
        member: usize,
        work: TransactionKind,
        number: i64,
        count: i64,
    },
    /// A client with a session sends transactions to a member, one in each millisecond, and waits for all replies.
    Pipeline {
        member: usize,
        number: i64,
        count: i64,
        /// The time that leaders take for each request of a follower from now on.
        execution: u64,
    },
    /// A tool adds an account and then deletes it. It tries this member first.
    AddAndDelete {
        member: usize,
        number: i64,
        options: ToolOptions,
    },
    /// Nothing happens until all faults have ended, all members are equal and all clients have their replies.
    Rest,
    /// A client reads all rows from a member.
    #[serde(rename = "look")]
    Read { member: usize },
    /// A client with a monitor and a lock connects to a member, and resumes its monitor there.
    Connect { client: usize, member: usize },
    /// The client changes its monitor to rows with numbers below this one.
    Monitor { client: usize, below: i64 },
    /// The client writes a row, if it owns the lock.
    WriteAsOwner { client: usize, number: i64 },
    /// A client converts the database to a schema with this number of unused columns.
    Convert { member: usize, columns: usize },
    /// The operator or a zone acts under the guard.
    Guard { member: usize, step: GuardStep },
    /// A process is killed, or its host loses power, instead of a write or sync.
    Crash {
        member: usize,
        power: bool,
        /// The number of disk writes before the crash.
        after: u64,
        /// The time from the crash to the next start.
        down: u64,
    },
    /// A member is shut down gracefully, and started again.
    Restart { member: usize, down: u64 },
    /// No data gets from one member to another. The other direction is not affected.
    Block { from: usize, to: usize, time: u64 },
    /// A member is disconnected from all others.
    Isolate { member: usize, time: u64 },
    /// All connections of a member are closed.
    Reset { member: usize },
    /// The connection that one member has opened to another ends. One of them sees that only after `time`.
    Cut {
        from: usize,
        to: usize,
        /// Whether `from` sees the end first.
        at_opener: bool,
        time: u64,
    },
    /// A member's disk and connections stall, also those of tools and pipelines.
    Stall { member: usize, time: u64 },
    /// A member's disk finishes no write, while its connections work.
    HangingDisk { member: usize, time: u64 },
    /// After a rest, the leader's disk hangs in the write of this row until another member has to lead.
    HangingLeader { number: i64 },
    /// After a rest, links fail for many election timers, while a majority of the members still reach each other.
    LastingPartition {
        number: i64,
        partition: LastingPartition,
    },
    /// A member's next write fails, or its next sync.
    FailOnce { member: usize, sync: bool },
    /// A percentage of the writes and syncs fails.
    FailingDisk {
        member: usize,
        percent: u8,
        time: u64,
    },
    /// The disk is full.
    FullDisk { member: usize, time: u64 },
    /// A member compacts its log.
    Compact { member: usize },
    /// A member transfers the leadership, if it is the leader.
    Transfer { member: usize },
    /// A server joins.
    Join,
    /// A member leaves.
    Leave { member: usize },
    /// A member removes another one.
    Kick { member: usize, by: usize },
    /// A member loses its disk, and joins again as another server.
    Wipe { member: usize },
    /// The date changes by this number of seconds.
    Date { seconds: i64 },
    /// Some whole nodes are disconnected from all others.
    Partition { side: Vec<usize>, time: u64 },
    /// A whole node gets another `NODE_IPS` and `LEADER_IP` for its next start. Without nodes, it runs standalone.
    Configure {
        member: usize,
        nodes: Vec<usize>,
        leader: Option<usize>,
    },
    /// A whole node crashes after this number of disk writes, counted from its next attempt to rename its file.
    CrashAtBackup {
        member: usize,
        power: bool,
        after: u64,
    },
    /// A whole node is shut down for good.
    Retire { member: usize },
    /// A whole node is stopped, gets `cluster recover`, and starts again.
    Recover { member: usize },
    /// A whole node is stopped, and gets back the file that it had as the only member.
    PutBackFirstFile { member: usize },
    /// The file of a whole node is copied.
    SaveFile { member: usize },
    /// A whole node is stopped, and gets that copy back.
    PutBackSavedFile { member: usize },
    /// A whole node is stopped, and its disk is replaced by one with a standalone database that has data.
    MakeStandalone { member: usize },
    /// These whole nodes are a majority, and must accept writes from now on. No later fault may hit them.
    MustServe { side: Vec<usize> },
}

/// Links that fail for a long time. Here the leader has the number 0, and the other members follow in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastingPartition {
    /// A majority whose members all reach each other.
    pub majority: Vec<usize>,
    /// The senders and receivers between which no data gets through.
    pub blocked: Vec<(usize, usize)>,
    /// Whether the leader gets a transaction at once, so that the members that it reaches have longer logs.
    pub has_write: bool,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Write {
                member,
                work,
                number,
                count,
            } => {
                let last = number + count - 1;
                write!(f, "transactions {number} to {last} ({work:?}) at {member}")
            }
            Action::Pipeline {
                member,
                number,
                count,
                execution,
            } => {
                let last = number + count - 1;
                write!(
                    f,
                    "a session sends transactions {number} to {last} to {member}, leaders take {execution} ms"
                )
            }
            Action::AddAndDelete {
                member,
                number,
                options,
            } => write!(
                f,
                "tool {number} adds and deletes, from {member} on, {options:?}"
            ),
            Action::Rest => write!(f, "the cluster comes to rest"),
            Action::Read { member } => write!(f, "a client reads from {member}"),
            Action::Connect { client, member } => write!(f, "client {client} connects to {member}"),
            Action::Monitor { client, below } => {
                write!(f, "client {client} monitors rows below {below}")
            }
            Action::WriteAsOwner { client, number } => {
                write!(
                    f,
                    "transaction {number} of client {client}, if it owns the lock"
                )
            }
            Action::Convert { member, columns } => {
                write!(
                    f,
                    "{member} converts to a schema with {columns} more columns"
                )
            }
            Action::Crash {
                member,
                power,
                after,
                down,
            } => {
                let what = if *power { "loses power" } else { "is killed" };
                write!(f, "{member} {what} after {after} writes, for {down} ms")
            }
            Action::Restart { member, down } => {
                write!(f, "{member} is shut down, and started after {down} ms")
            }
            Action::Block { from, to, time } => {
                write!(f, "no data gets from {from} to {to} for {time} ms")
            }
            Action::Isolate { member, time } => write!(f, "{member} is isolated for {time} ms"),
            Action::Reset { member } => write!(f, "the connections of {member} are closed"),
            Action::Stall { member, time } => write!(f, "{member} stalls for {time} ms"),
            Action::Cut {
                from,
                to,
                at_opener,
                time,
            } => {
                let last = if *at_opener { to } else { from };
                write!(
                    f,
                    "the connection from {from} to {to} ends, which {last} sees after {time} ms"
                )
            }
            Action::HangingDisk { member, time } => {
                write!(f, "the disk of {member} hangs for {time} ms")
            }
            Action::HangingLeader { number } => {
                write!(f, "the leader's disk hangs in transaction {number}")
            }
            Action::LastingPartition { number, partition } => {
                write!(f, "{partition:?}, with transactions from {number} on")
            }
            Action::FailOnce { member, sync } => {
                let what = if *sync { "sync" } else { "write" };
                write!(f, "the next {what} of {member} fails")
            }
            Action::FailingDisk {
                member,
                percent,
                time,
            } => write!(f, "{percent} % of {member}'s writes fail for {time} ms"),
            Action::FullDisk { member, time } => {
                write!(f, "the disk of {member} is full for {time} ms")
            }
            Action::Compact { member } => write!(f, "{member} compacts its log"),
            Action::Transfer { member } => write!(f, "{member} transfers the leadership"),
            Action::Guard { member, step } => write!(f, "{step:?} at {member}"),
            Action::Join => write!(f, "another server joins"),
            Action::Leave { member } => write!(f, "{member} leaves"),
            Action::Kick { member, by } => write!(f, "{by} removes {member}"),
            Action::Wipe { member } => write!(f, "{member} loses its disk, and joins again"),
            Action::Date { seconds } => write!(f, "the date changes by {seconds} s"),
            Action::Partition { side, time } => write!(f, "{side:?} are isolated for {time} ms"),
            Action::Configure {
                member,
                nodes,
                leader,
            } => write!(f, "{member} gets NODE_IPS {nodes:?}, LEADER_IP {leader:?}"),
            Action::CrashAtBackup {
                member,
                power,
                after,
            } => {
                let what = if *power { "lose power" } else { "be killed" };
                write!(f, "{member} will {what} after {after} writes of a rename")
            }
            Action::Retire { member } => write!(f, "{member} is shut down for good"),
            Action::Recover { member } => write!(f, "{member} recovers its cluster"),
            Action::PutBackFirstFile { member } => write!(f, "{member} gets its first file back"),
            Action::SaveFile { member } => write!(f, "the file of {member} is saved"),
            Action::PutBackSavedFile { member } => write!(f, "{member} gets its saved file back"),
            Action::MakeStandalone { member } => write!(f, "{member} gets a standalone file"),
            Action::MustServe { side } => write!(f, "{side:?} must keep accepting writes"),
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scenario {
            members,
            legacy,
            bootstrap,
            election_timer,
            network,
            disk,
            ..
        } = self;
        if !legacy.is_empty() {
            let (number, count) = (members, legacy.len());
            writeln!(
                f,
                "{count} members from {number} on run ovsdb-server, pre-votes: {legacy:?}"
            )?;
        }
        if !self.plain_hand_over.is_empty() {
            writeln!(f, "{:?} have the hand-over of 0.12.0", self.plain_hand_over)?;
        }
        if let Some(leader_ip) = bootstrap {
            writeln!(
                f,
                "the members start with empty disks, LEADER_IP: {leader_ip:?}"
            )?;
        }
        writeln!(
            f,
            "{members} members, election timer {election_timer} ms, messages take up to {} ms, writes up to {} ms",
            network / 1000,
            disk / 1000
        )?;
        if let Some(bandwidth) = self.bandwidth {
            writeln!(f, "links carry {bandwidth} bytes per second")?;
        }
        if !self.slow_syncs.is_empty() {
            writeln!(f, "the members' syncs take {:?} ms", self.slow_syncs)?;
        }
        for Step { at, action } in &self.steps {
            writeln!(f, "{at:>7} ms  {action}")?;
        }
        Ok(())
    }
}
