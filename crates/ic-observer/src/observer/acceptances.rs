//! Tells the acceptances which of their findings are over.

use std::collections::HashSet;
use std::time::Duration;

use ic_view::acceptance::StoredAcceptance;
use ic_view::view::{Connection, FindingKind, Timestamp};

use super::Observer;
use crate::time::Time;
use crate::verdict::acceptances::AcceptanceChange;
use crate::verdict::lapses::Sight;

/// Time after a server's start within which all publishers are heard again.
const RECONNECT_TIME: Duration = Duration::from_secs(15);

impl Observer {
    /// Notes that the server has not run for a while, as after a stop signal or a freeze of its machine.
    pub fn interrupt(&mut self) {
        self.tunnels.recall.interrupt();
        self.acceptances.lapses.interrupt();
    }

    pub(super) fn update_acceptances(&mut self, now: Timestamp) {
        if self.acceptances.is_empty() {
            return self.acceptances.update(now, |_, _| Sight::Unknown);
        }
        let sees_all = self.is_served(now)
            && self.tunnels.recall.is_current
            && self.members.sees_sessions(now);
        // Some findings show only at the member that they are about.
        let own = self.tracker.all().map(|it| &it.key);
        let present =
            HashSet::<&String>::from_iter(own.chain(self.peers.finding_starts().map(|it| &it.key)));
        let reporting = Vec::from_iter(self.members.fresh_reports(now).map(|it| &it.host));
        let mut absent_members = self.members.members(now);
        absent_members.retain(|it| !reporting.contains(&&it.host));
        let is_hidden = |stored: &StoredAcceptance| {
            let zones = self.zones.iter();
            let mut unknown = zones.filter(|it| it.connection == Connection::Unknown);
            absent_members.iter().any(|it| stored.names(&it.host))
                || (stored.is_of(FindingKind::ZoneGone) && unknown.any(|it| stored.names(&it.name)))
        };
        self.acceptances.update(now, |key, stored| {
            let is_pending = self.tracker.last_seen(key) == Some(now);
            if present.contains(key) {
                Sight::Present
            } else if !sees_all || is_pending || is_hidden(stored) {
                Sight::Unknown
            } else {
                Sight::Over
            }
        });
    }

    /// Returns the changes of the stored acceptances that are due. The southbound leader writes them.
    pub fn acceptance_changes(&self, now: Timestamp) -> Vec<AcceptanceChange> {
        if self.acceptances.is_empty() || !self.is_served(now) {
            return Vec::new();
        }
        let silent = || self.tunnels.not_publishing(now);
        // An acceptance without an extent gets that of its finding. With only the first publishers, that would be too
        // small, and the finding would return when the others report.
        let has_all_results = now.since(self.started.unwrap_or(now)) >= RECONNECT_TIME;
        let accepted = if has_all_results {
            self.tracker.accepted()
        } else {
            &[]
        };
        self.acceptances.changes(now, accepted, silent)
    }
}
