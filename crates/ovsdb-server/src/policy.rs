//! The hook through which the embedding program decides what network clients may do.
//!
//! A policy keeps its rules in the database, and each query names the version to evaluate. A client's rights are never
//! cached, so they cannot be out of date: sessions and forwarded transactions carry only the client's [`Peer`]. Clients
//! on Unix sockets have none, and are subject only to [`Policy::review`].

use std::collections::BTreeSet;
use std::sync::Arc;

use ovsdb::{Error, Schema, TableId};
use ovsdb_engine::{Amendments, Placeholder, Proposed, RowFilter, Version};
pub use ovsdb_net::peer::Peer;
use ovsdb_raft::wire::transport::PeerAdmission;

/// The access that a policy grants to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Access {
    /// The policy is not enforced on anyone.
    Open,
    /// The client sees all rows.
    Full,
    /// The client acts for these owners, and sees no private rows of others.
    Limited(BTreeSet<String>),
    /// The client is not allowed to connect.
    Denied,
}

impl Access {
    /// Returns the filter for this client's reads, or `None` if it sees all rows. `public` is as in [`PrivateRows`].
    pub(crate) fn into_filter(
        self,
        public: impl FnOnce() -> Option<RowFilter>,
    ) -> Option<RowFilter> {
        match self {
            Access::Open | Access::Full => None,
            Access::Limited(owners) => public().map(|public| RowFilter { owners, ..public }),
            Access::Denied => public(),
        }
    }
}

/// A request that is not a transaction, and that a policy can refuse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Privilege {
    Convert,
    Lock,
    Steal,
}

/// Where a schema has private rows.
#[derive(Debug, Clone)]
pub struct PrivateRows {
    /// The filter that hides all of them.
    pub public: RowFilter,
    /// The table that holds the rules. The visibility of an unchanged row changes only when this table does.
    pub rules: TableId,
}

/// The client on the network that has sent a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    pub peer: Arc<Peer>,
    /// Whether a session of that peer owned [the policy's lock](Policy::lock_name) when the transaction arrived.
    pub owns_lock: bool,
}

/// The access rules of one database. No method may wait for the database.
pub trait Policy: PeerAdmission {
    /// Returns the name of the database.
    fn database(&self) -> &str;

    /// Returns the name of the lock whose owner may have further rights.
    fn lock_name(&self) -> &str;

    /// Returns where the private rows are, or `None` if the schema has none.
    fn private_rows(&self, schema: &Schema) -> Option<PrivateRows>;

    /// Returns the row that a client's own row replaces, or `None` if the database never has one.
    fn placeholder(&self) -> Option<Placeholder>;

    /// Returns whether the rules are enforced.
    fn is_enforced(&self, version: &Version) -> bool;

    fn access(&self, version: &Version, peer: &Peer) -> Access;

    /// Returns the access of a client that has just connected.
    fn admit(&self, version: &Version, peer: &Peer) -> Access;

    /// Returns whether a method is answered while the client's port is paused, and the rules may be out of date. The
    /// answer must not contain rows.
    fn answers_while_paused(&self, peer: &Peer, method: &str) -> bool;

    /// Returns the `params` of the only transaction on `_Server` that a client may send although it is denied, or `None`
    /// if the client is not denied or may send nothing.
    fn query_of_denied(&self, version: &Version, peer: &Peer) -> Option<serde_json::Value>;

    /// Checks a request.
    ///
    /// # Errors
    /// The error for the client.
    fn check(&self, version: &Version, peer: &Peer, privilege: Privilege) -> Result<(), Error>;

    /// Judges and amends a transaction. `sender` is `None` for a local client and for the program itself.
    ///
    /// The amendments must depend on nothing but the arguments: a follower may execute the transaction again, and
    /// must arrive at the leader's changes.
    ///
    /// # Errors
    /// The error for the client. A "permission error" is sent after a delay.
    fn review(&self, proposed: Proposed<'_>, sender: Option<&Sender>) -> Result<Amendments, Error>;
}

/// Returns the filter for a client's operations on a version, or `None` if it sees all rows.
pub(crate) fn filter_for(policy: &dyn Policy, version: &Version, peer: &Peer) -> Option<RowFilter> {
    let public = || Some(policy.private_rows(version.schema())?.public);
    policy.access(version, peer).into_filter(public)
}

/// What a policy needs for a job. The default is that of a local client.
#[derive(Clone, Default)]
pub struct Oversight {
    /// The database's policy, which it sets when the job is submitted.
    pub(crate) policy: Option<Arc<dyn Policy>>,
    pub(crate) sender: Option<Sender>,
}

impl Oversight {
    /// Creates the oversight for a job. `sender` is `None` for a local client.
    pub fn of(sender: Option<Sender>) -> Oversight {
        Oversight {
            policy: None,
            sender,
        }
    }
}
