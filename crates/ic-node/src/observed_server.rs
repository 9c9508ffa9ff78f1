//! The parts of a database's server that are observed.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use ovsdb_server::database_handles::Databases;
use ovsdb_server::local_members::LocalMembers;
use ovsdb_server::service::Service;

use crate::guard::Guard;

/// The server of one database.
pub struct ObservedServer {
    /// Its sessions and data.
    pub service: Arc<Service>,
    /// Its database with the file, once that is open.
    pub databases: Arc<Databases>,
    /// Its cluster member, if it has one.
    pub members: Arc<LocalMembers>,
    /// Whether it accepts clients.
    pub accepts: Arc<AtomicBool>,
    pub guard: Arc<Guard>,
}
