//! The file of a clustered database (ovsdb(5), "Clustered Format"): the Raft log of one server.
//!
//! The first record is a [`Header`]. It contains the server's identity and the snapshot that the log starts from, or,
//! for a server that has yet to join, the addresses of members. A [`ClusterRecord`] follows for each log entry, vote,
//! new term and so on.
//!
//! [`NewLogFile`] creates files, [`Replay`] restores the state from the records, and a [`Store`] is a file in use.
//! `ovsdb-server` and ovn-ic-db read each other's files.

pub mod create;
pub mod entries;
pub mod header;
pub mod record;
pub mod replay;
pub mod store;

pub use create::{NewClusterSpec, NewLogFile};
pub use entries::{Entries, Position};
pub use header::{Header, Identity, LogStart, Snapshot, SnapshotMeta};
pub use ovsdb_net::address::{Address, same_address};
pub use record::{ClusterRecord, RecordBody};
pub use replay::{FileMembership, Replay, Replayed};
pub use store::{ClusterFile, RejectedWrite, Store, StoreError, TermRecord};
