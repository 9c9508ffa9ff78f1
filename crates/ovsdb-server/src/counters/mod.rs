//! Counters of a service: transactions, sessions, rejected clients, errors.

mod errors;
mod gather;
mod sessions;
mod transactions;

use ovsdb_util::counters::{Counter, Gauge, LabeledCounters};

pub use errors::ErrorKind;
pub(crate) use errors::error_of;
pub use gather::DatabaseStats;
pub use sessions::{ClientRejection, SessionEnd};
pub use transactions::{Executed, TransactionCounters, TransactionEnd};

#[derive(Debug, Default)]
pub struct ServiceCounters {
    /// Number of sessions started.
    pub sessions: Counter,
    /// Number of sessions ended, by reason.
    pub session_ends: LabeledCounters<SessionEnd>,
    /// Number of rejected clients, by reason.
    pub rejected_clients: LabeledCounters<ClientRejection>,
    /// Number of error replies, including failed transactions, by kind.
    pub errors: LabeledCounters<ErrorKind>,
    /// Bytes waiting to be sent in all sessions.
    pub backlog: Gauge,
    /// Number of listeners that have failed and accept no more clients.
    pub failed_listeners: Counter,
}
