//! The inputs and queries of the observer that concern the guard.

use std::collections::BTreeSet;
use std::sync::Arc;

use ic_guard::rules::Rules;
use ic_view::view::Timestamp;

use super::Observer;
use crate::reports::guard::{GuardClient, GuardPublisher};

impl Observer {
    /// Sets the guard's northbound and southbound rules.
    pub fn set_rules(&mut self, now: Timestamp, rules: [Arc<Rules>; 2]) {
        for (subject, what) in self.guard.set_rules(rules) {
            self.events.add_limited(now, now, &subject, what);
        }
    }

    /// Returns the clients of the other members that monitor the zones' rows.
    pub fn clients_of_other_members(&self, now: Timestamp) -> BTreeSet<GuardClient> {
        self.guard.clients_of_others(now, &self.host)
    }

    pub fn publishers_of_other_members(&self, now: Timestamp) -> BTreeSet<GuardPublisher> {
        self.guard.publishers_of_others(now, &self.host)
    }
}
