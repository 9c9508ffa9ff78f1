//! Turns changes by clients other than `ovn-ic` into events. Only the member that a client is connected to knows about
//! its changes, so it reports them to the others.

use std::time::Duration;

use ic_view::text::{Text, text};
use ic_view::view::{LocalAuthor, Timestamp};

use super::Observer;
use crate::peers::MAX_CHANGES;
use crate::reports::clients::ClientChange;
use crate::time::Time;
use crate::wording::{authorship, means};

/// How long a change stays in the report. A member that does not poll within this time misses its event.
const REPORT_TIME: Duration = Duration::from_secs(60);

impl Observer {
    /// Records the changes by this server's clients since the last call.
    pub fn client_changes(&mut self, now: Timestamp, changes: Vec<ClientChange>) {
        for mut change in changes {
            self.complete_author(&mut change.author);
            // Skip rate-limited changes, so that a client that writes constantly does not displace the changes of
            // others.
            if self.add_change_event(now, &change) || !change.deleted_switches.is_empty() {
                let last = self.own_changes.last().map_or(0, |it| it.number);
                // Numbers also increase across a restart.
                change.number = now.max(last.saturating_add(1));
                self.own_changes.push(change);
            }
        }
        let changes = &mut self.own_changes;
        changes.drain(..changes.len().saturating_sub(MAX_CHANGES));
        changes.retain(|change| now.since(change.time) <= REPORT_TIME);
    }

    /// Adds the event for a change. Returns false if its host has reached the rate limit.
    pub(super) fn add_change_event(&mut self, now: Timestamp, change: &ClientChange) -> bool {
        let what = text!("{}{}", change.rows, means(change));
        let is_added = self
            .events
            .add_limited(now, change.time, &change.host, what);
        if is_added {
            self.events.attribute_last(change.author.clone());
        }
        is_added
    }

    /// Records an event from outside, such as a command of an operator.
    pub fn record(&mut self, now: Timestamp, subject: &str, what: Text, mut author: LocalAuthor) {
        self.complete_author(&mut author);
        self.events
            .add(now, now, subject, text!("{}{}", what, authorship(&author)));
        self.events.attribute_last(author);
    }

    /// Names this server as the node of a local client that no follower has handed over.
    fn complete_author(&self, author: &mut LocalAuthor) {
        if author.uid.is_some() {
            author.node.get_or_insert_with(|| self.host.clone());
        }
    }
}
