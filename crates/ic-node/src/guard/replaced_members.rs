//! Recognizes the hosts of a cluster that `cluster recover` has replaced. They must learn of the new one, or a majority
//! of them would serve its old data.

use std::net::IpAddr;
use std::sync::Arc;

use ic_bootstrap::lineage::replaces;
use ic_files::replaced_members;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ovsdb_net::names;
use ovsdb_util::blocking::run_blocking;

use super::Guard;

/// Gives the guards of both databases the lists that `cluster recover` has left.
pub(crate) fn read_replaced_members(guards: &[Arc<Guard>], directories: &Directories) {
    for (database, guard) in IcDatabase::BOTH.into_iter().zip(guards) {
        let file = directories.database(database);
        let members = run_blocking(|| replaced_members::read(&file)).unwrap_or_else(|error| {
            tracing::warn!(
                db = database.short(),
                "{}: cannot be read: {error}; the guard does not tell the hosts of a replaced cluster to stop serving",
                replaced_members::path(&file).display()
            );
            Vec::new()
        });
        for member in &members {
            // This starts the lookup of a name, whose answer is needed when the host asks for the first time.
            names::addresses(&member.host);
        }
        guard.replaced_members.get_or_init(|| members);
    }
}

impl Guard {
    /// Returns whether an address had a member of a cluster that this member's cluster replaces.
    pub(super) fn is_replaced_member(&self, address: IpAddr) -> bool {
        let members = self.replaced_members.get().into_iter().flatten();
        let mut at_address = members.filter(|it| names::has_address(&it.host, address));
        at_address.any(|member| {
            let own = self.node().and_then(|node| node.cluster_id());
            own.is_some_and(|own| replaces(own, member.cluster))
        })
    }
}
