//! The changes by clients that are no `ovn-ic`, as events. Only the member that a client has connected to knows it, so it
//! reports them to the others.

use std::time::Duration;

use ic_view::text::text;
use ic_view::view::Timestamp;

use super::Observer;
use crate::peers::MAX_CHANGES;
use crate::reports::clients::ClientChange;
use crate::time::Time;
use crate::wording::means;

/// How long a change is reported. A member that does not ask in this time lacks its event.
const REPORT_TIME: Duration = Duration::from_secs(60);

impl Observer {
    /// Takes the changes by clients of this server since the last call.
    pub fn client_changes(&mut self, now: Timestamp, changes: Vec<ClientChange>) {
        for mut change in changes {
            // So a client that writes all the time does not displace the changes of others.
            if self.add_change_event(now, &change) || !change.deleted_switches.is_empty() {
                let last = self.own_changes.last().map_or(0, |it| it.number);
                // Numbers also grow over a restart.
                change.number = now.max(last.saturating_add(1));
                self.own_changes.push(change);
            }
        }
        let changes = &mut self.own_changes;
        changes.drain(..changes.len().saturating_sub(MAX_CHANGES));
        changes.retain(|change| now.since(change.time) <= REPORT_TIME);
    }

    /// Adds the event of a change. Returns false if its host has too many.
    pub(super) fn add_change_event(&mut self, now: Timestamp, change: &ClientChange) -> bool {
        let what = text!("{}{}", change.rows, means(change));
        self.events
            .add_limited(now, change.time, &change.host, what)
    }
}
