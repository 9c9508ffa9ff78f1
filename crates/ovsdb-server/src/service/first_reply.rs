//! Delays the first reply to a new client while a member is starting or an election is in progress.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Refresher, Service};

/// Maximum delay of the first reply about `_Server` while a database has no leader.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

impl Service {
    /// Sets whether new clients must wait because a member is still starting. Otherwise they would find no database,
    /// and be disconnected when it is added. The member ends the wait once it has applied the committed entries in its
    /// file.
    pub fn set_starting(&self, is_starting: bool) {
        self.is_starting.send_replace(is_starting);
    }

    pub(crate) fn is_starting(&self) -> bool {
        *self.is_starting.borrow()
    }

    pub(crate) async fn started(&self) {
        let mut is_starting = self.is_starting.subscribe();
        let _ = is_starting.wait_for(|is_starting| !is_starting).await;
    }

    /// Sets whether a database has no known leader.
    pub(crate) fn set_leaderless(&self, name: &str, leaderless: bool) {
        self.leaderless.send_if_modified(|names| {
            if leaderless {
                names.insert(name.to_owned())
            } else {
                names.remove(name)
            }
        });
    }

    /// Sets a function that updates a database's row whenever a client starts to read `_Server`. Otherwise the
    /// row may be slightly out of date, and a client that comes from another server would consider this one
    /// stale.
    pub(crate) fn refresh_by(&self, name: &str, refresher: Refresher) {
        self.refreshers.lock().insert(name.to_owned(), refresher);
    }

    /// Brings `_Server` up to date for a client that starts to read it.
    pub(crate) async fn prepare_server(&self) {
        self.wait_for_leaders().await;
        self.refresh_server();
    }

    pub(crate) fn refresh_server(&self) {
        let refreshers: Vec<Refresher> = self.refreshers.lock().values().cloned().collect();
        for refresh in refreshers {
            refresh();
        }
    }

    /// Waits until each database has a known leader, at most [`LEADER_TIMEOUT`]. During an election, a client
    /// would find no leader on any server, and retry only after a long pause.
    async fn wait_for_leaders(&self) {
        let mut leaderless = self.leaderless.subscribe();
        let known = leaderless.wait_for(BTreeSet::is_empty);
        let _ = tokio::time::timeout(LEADER_TIMEOUT, known).await;
    }
}
