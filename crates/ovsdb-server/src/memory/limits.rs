//! The memory limits per message, per request, per session and in total, all derived from one setting.

use ovsdb::jsonrpc::limits::MAX_CLIENT_MESSAGE;
use ovsdb_util::counters::CounterLabel;

/// Default total limit with small databases, in bytes. This keeps a server below 1 GiB, including the program itself
/// and memory that the allocator has not returned yet.
const DEFAULT_LIMIT: usize = 640 << 20;
/// Minimum total limit, in bytes.
pub const MIN_LIMIT: usize = 16 << 20;
/// Default limit as a multiple of the size of large databases. As JSON, rows take up to twice their size, and one
/// reply may take half of the limit.
const DATABASE_FACTOR: usize = 4;
/// Part of a cgroup's limit that is left to the program and to the buffers of its sockets, in bytes: a third, within
/// these bounds.
const MIN_PROGRAM_MEMORY: usize = 48 << 20;
const MAX_PROGRAM_MEMORY: usize = 128 << 20;

/// What the limits depend on, besides the size of the databases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryConfig {
    /// Total limit in bytes, as set by the operator. `None` selects the default.
    pub limit: Option<usize>,
    /// Memory limit of the process's cgroup in bytes. `None` if there is none.
    pub cgroup: Option<usize>,
}

impl MemoryConfig {
    /// Returns the total limit, given the size of the databases. Both are in bytes.
    pub(super) fn total(&self, databases: usize) -> usize {
        self.limit.unwrap_or_else(|| {
            let wanted = DEFAULT_LIMIT.max(databases.saturating_mul(DATABASE_FACTOR));
            // Reserve a quarter for the Raft log, the history, and memory that is freed but still resident.
            let available = |cgroup: usize| {
                let program = (cgroup / 3).clamp(MIN_PROGRAM_MEMORY, MAX_PROGRAM_MEMORY);
                cgroup.saturating_sub(program + databases) / 4 * 3
            };
            let available = self.cgroup.map_or(usize::MAX, available);
            wanted.min(available).max(MIN_LIMIT)
        })
    }
}

/// A limit on the memory of clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// The limit for one message from a client.
    Message,
    /// The limit for the results of one request, or for one monitor update.
    Results,
    /// The limit for everything that one session holds.
    Session,
    /// The limit for all sessions together.
    Total,
}

impl Limit {
    /// Returns this limit in bytes, given the total limit.
    pub(super) fn part_of(self, total: usize) -> usize {
        match self {
            // A session must have room for a message and for a copy of it, such as its parsed form or its echo.
            Limit::Message => MAX_CLIENT_MESSAGE.min(total / 5 * 2),
            Limit::Results => total / 2,
            // A session that stays within its limit does not displace the ordinary ones.
            Limit::Session => total - total / 16,
            Limit::Total => total,
        }
    }

    /// Returns the reason for a refusal, for the client and for the log. `bytes` is the value of the limit.
    pub(super) fn reason(self, bytes: usize) -> String {
        let subject = match self {
            Limit::Message => "one message",
            Limit::Results => "the results of one request",
            Limit::Session => "one session",
            Limit::Total => "all sessions",
        };
        let mebibytes = bytes.div_ceil(1 << 20);
        format!("memory limit of {mebibytes} MiB for {subject} reached; see --client-memory")
    }
}

impl CounterLabel for Limit {
    const ALL: &'static [Limit] = &[Limit::Message, Limit::Results, Limit::Session, Limit::Total];

    fn index(self) -> usize {
        self as usize
    }

    fn name(self) -> &'static str {
        match self {
            Limit::Message => "message",
            Limit::Results => "results",
            Limit::Session => "session",
            Limit::Total => "total",
        }
    }
}
