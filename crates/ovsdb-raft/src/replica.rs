//! Interface between a member and its copy of the database.

use ovsdb::Error;
use ovsdb_engine::Version;

use crate::database_snapshot::DatabaseSnapshot;
use crate::entry::{Entry, Index, ServerId, Term};
use crate::wire::message::{ExecuteCommandReply, ExecuteCommandRequest, ExtensionMessage};
use crate::wire::transport::MessageMemory;

/// Leadership in a member's cluster, as far as its clients are concerned.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Leadership {
    /// Term in which this server leads. `None` if it does not lead, or has not applied all earlier entries yet.
    pub leading: Option<Term>,
    /// Leader, if that is another server. `None` if it is unknown or this server.
    pub leader: Option<ServerId>,
    /// Whether `leader` has exited or resigned, so that an election is about to begin.
    pub is_leader_gone: bool,
    pub term: Term,
    /// Whether the server is connected to a quorum, and has applied what was committed before it connected.
    pub connected: bool,
}

/// A member's copy of the database. Methods must not block, except to acquire a lock.
pub trait Replica: Send + Sync + 'static {
    /// Applies committed entries in order. The replica must skip entries that it has applied before: they are repeated
    /// after the member has reopened its file.
    fn apply(&self, entries: &[Entry]) -> Result<(), Error>;

    /// Replaces all data with a snapshot's data.
    fn install(&self, snapshot: &DatabaseSnapshot);

    /// Returns the data after the last applied entry, with that entry's index. Returns `None` before the first entry.
    fn version(&self) -> Option<(Index, Version)>;

    /// Returns whether entries after `index` have been applied.
    fn has_applied_after(&self, index: Index) -> bool {
        self.version().is_some_and(|(applied, _)| applied > index)
    }

    fn leadership_changed(&self, leadership: &Leadership);

    /// Delivers a message from a server that supports extension messages. The sender is not necessarily a member.
    /// `reservation` must be kept as long as the message.
    fn received(&self, from: ServerId, message: ExtensionMessage, reservation: MessageMemory);

    /// Reports that a connection to a member was lost, along with any replies that were in flight on it.
    fn disconnected(&self, from: ServerId);

    /// Delivers a transaction that an `ovsdb-server` follower has forwarded to this leader.
    fn command(&self, from: ServerId, request: ExecuteCommandRequest);

    /// Delivers the reply of an `ovsdb-server` leader to a forwarded transaction.
    fn command_reply(&self, from: ServerId, reply: ExecuteCommandReply);
}
