//! Size limits for received messages, in bytes. The receiver closes the connection if a message exceeds its limit.
//!
//! If a limit covers both the text and its index, messages with many short values reach it soonest, because the index
//! has an entry for each value.

/// Text and index of a message from a client to a database. A server with a low `--client-memory` has a lower limit.
pub const MAX_CLIENT_MESSAGE: usize = 256 << 20;

/// Text and index of a request on a control socket.
pub const MAX_CONTROL_REQUEST: usize = 1 << 20;

/// Text of a message to this program's own client, unless the caller expects more or less.
pub const DEFAULT_MAX_REPLY: usize = 64 << 20;

/// A message from a Raft member, or from the source of a relay or standby. It can contain a whole database.
pub const MAX_PEER_MESSAGE: usize = 2 << 30;

/// Text of the first message on an incoming Raft connection, whose sender is unknown until then.
pub const MAX_FIRST_PEER_MESSAGE: usize = 64 << 10;
