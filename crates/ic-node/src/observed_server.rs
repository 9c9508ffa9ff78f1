//! The parts of a database's server that the view, metrics and probes read.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use ic_schemas::IcDatabase;
use ovsdb_net::tls::Tls;
use ovsdb_server::database_handles::Databases;
use ovsdb_server::local_members::LocalMembers;
use ovsdb_server::remotes::{RemoteManager, ServedPort};
use ovsdb_server::service::Service;

use crate::guard::Guard;
use crate::tls_rows::TlsCheck;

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
    /// Its client port.
    pub port: Option<Arc<ServedPort>>,
    /// Its listeners.
    pub remotes: Arc<RemoteManager>,
    pub tls_check: Arc<TlsCheck>,
    pub guard: Arc<Guard>,
    /// The member that reported that its cluster expects a member at this address. Once this is set, this empty
    /// standalone server turns clients away.
    pub expected_by: OnceLock<String>,
}

impl ObservedServer {
    /// Returns the keys named in the `SSL` row, or `None` if the client port does not use them.
    fn keys_of_rows(&self) -> Option<Arc<Tls>> {
        self.port.as_ref()?.row_admission()?.keys.current()
    }
}

/// Returns the keys from the `SSL` row whose certificate expires first, or `None` if no client port uses such keys.
pub fn first_expiring_keys(servers: &[(IcDatabase, Arc<ObservedServer>)]) -> Option<Arc<Tls>> {
    let keys = servers.iter().filter_map(|(_, it)| it.keys_of_rows());
    keys.min_by_key(|tls| tls.current().certificate().not_after)
}
