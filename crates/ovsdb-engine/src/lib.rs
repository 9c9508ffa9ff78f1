//! An OVSDB database as an immutable value.
//!
//! A [`Version`] contains all data of a database at one point in time. It is immutable, cheap to clone, and can be
//! read from any thread. [`Transaction::execute`] creates a new version from an old one, and returns it with the
//! [`Changes`] between them and the reply. To roll back, the caller drops the result. Monitor updates, log records and
//! the history are computed from changes, not from tables.
//!
//! This crate is pure: it has no I/O, clock, threads or source of randomness. Other crates implement sessions, files
//! and clusters.

pub mod changes;
mod commit;
pub mod convert;
mod draft;
mod execute;
pub mod history;
mod index;
pub mod meter;
pub mod monitor;
mod operation;
mod placeholder;
mod query;
pub mod record;
mod references;
pub mod reply;
mod roles;
pub mod row;
pub mod supervision;
mod table;
pub mod transaction;
mod unblock;
mod unique;
pub mod updates;
pub mod version;

pub use changes::{Changes, RowChange, TableChanges};
pub use history::{Commit, History, PastCommit};
pub use meter::{Demand, Meter};
pub use monitor::Monitor;
pub use placeholder::Placeholder;
pub use reply::Reply;
pub use roles::RbacRole;
pub use row::Row;
pub use supervision::{Amendments, Proposed, RowFilter, Supervision};
pub use table::Table;
pub use transaction::{ExecutionContext, Outcome, Transaction};
pub use version::Version;
