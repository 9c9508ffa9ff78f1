//! The cluster members in this process, by database.

use std::collections::BTreeMap;
use std::sync::Arc;

use ovsdb_raft::admin::MemberAdmin;
use parking_lot::Mutex;

/// The cluster members in this process that a control socket manages, by database.
#[derive(Default)]
pub struct LocalMembers(Mutex<State>);

#[derive(Default)]
struct State {
    members: BTreeMap<String, Arc<dyn MemberAdmin>>,
    /// Whether a member was ever added.
    clustered: bool,
}

impl LocalMembers {
    /// Adds a database's member, or replaces it.
    pub fn add(&self, database: &str, member: Arc<dyn MemberAdmin>) {
        let mut state = self.0.lock();
        state.members.insert(database.to_owned(), member);
        state.clustered = true;
    }

    /// Removes a database's member, as the database is no longer clustered.
    pub fn remove(&self, database: &str) {
        self.0.lock().members.remove(database);
    }

    /// Returns a database's member, or `None` if it is not clustered.
    pub fn get(&self, database: &str) -> Option<Arc<dyn MemberAdmin>> {
        self.0.lock().members.get(database).cloned()
    }

    pub fn all(&self) -> Vec<Arc<dyn MemberAdmin>> {
        self.0.lock().members.values().cloned().collect()
    }

    /// Returns whether a member was ever added.
    pub fn is_clustered(&self) -> bool {
        self.0.lock().clustered
    }
}
