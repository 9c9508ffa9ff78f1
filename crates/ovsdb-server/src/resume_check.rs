//! The hook through which the embedding program withholds a database's rows from a client whose cached copy comes from
//! a different database.

use ovsdb::Uuid;

use crate::database::Database;
use crate::report::behavior::LibraryMonitor;

/// A request of Open vSwitch's C library for the changes since a transaction.
pub struct ResumeRequest<'a> {
    pub database: &'a Database,
    /// See [`client_host`](ovsdb_net::peer::client_host).
    pub host: String,
    pub monitor: LibraryMonitor,
    /// The transaction's ID as the client has sent it, which is never nil. It differs from the database's own ID if a
    /// [policy](crate::policy) hides rows of the monitored tables.
    pub since: Uuid,
}

/// Returns whether to answer a request. If not, the session is closed, because an error reply would make the library
/// request all rows with an older method.
pub type ResumeCheck = Box<dyn Fn(ResumeRequest<'_>) -> bool + Send + Sync>;
