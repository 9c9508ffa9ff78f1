//! The hook through which the embedding program withholds a database's rows from a daemon that would act on them.

use ovsdb::Uuid;

use crate::database::Database;
use crate::report::behavior::LibraryMonitor;

/// A monitor request of Open vSwitch's C library.
pub struct ResumeRequest<'a> {
    pub database: &'a Database,
    /// See [`client_host`](ovsdb_net::peer::client_host).
    pub host: String,
    pub monitor: LibraryMonitor,
    /// The last transaction that the client has seen, or `None` if it names none. It differs from the database's own ID
    /// if a [policy](crate::policy) hides rows of the monitored tables.
    pub since: Option<Uuid>,
    /// Whether the client is known to be a daemon. If not, a refusal only makes it show what it is, and the check should
    /// record nothing.
    pub is_daemon: bool,
}

/// Returns whether a daemon may get the rows. If not, its session is closed. Commands always get them.
pub type ResumeCheck = Box<dyn Fn(ResumeRequest<'_>) -> bool + Send + Sync>;
