//! Time of the last message from each member.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::entry::{ServerId, Servers};

/// Time of the last message by member, or `None` if a member has not sent any. Other servers are not stored: server IDs
/// can be forged, so the map could grow without bound.
#[derive(Debug, Default)]
pub(in crate::node) struct LastSeen(BTreeMap<ServerId, Option<Instant>>);

impl LastSeen {
    /// Sets the members. Known times of remaining members are kept.
    pub(in crate::node) fn set_members(&mut self, members: &Servers) {
        self.0.retain(|server, _| members.contains_key(server));
        for server in members.keys() {
            self.0.entry(*server).or_default();
        }
    }

    /// Adds a member, and counts it as seen at `now`. Does nothing if the server is already a member.
    pub(in crate::node) fn add_member(&mut self, server: ServerId, now: Instant) {
        self.0.entry(server).or_insert(Some(now));
    }

    /// Records that a message from a server has arrived. Does nothing if the server is not a member.
    pub(in crate::node) fn heard(&mut self, server: ServerId, now: Instant) {
        if let Some(last) = self.0.get_mut(&server) {
            *last = Some(now).max(*last);
        }
    }

    /// Returns the time of a server's last message. `None` if there was none, or if the server is not a member.
    pub(in crate::node) fn last(&self, server: ServerId) -> Option<Instant> {
        self.0.get(&server).copied().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_members_are_stored() {
        let id = ServerId::from_u128;
        let members = |ids: &[u128]| ids.iter().map(|n| (id(*n), String::new())).collect();
        let mut last_seen = LastSeen::default();
        last_seen.set_members(&members(&[1, 2]));
        let now = Instant::now();
        for server in 2..1000 {
            last_seen.heard(id(server), now);
        }
        assert_eq!(
            (last_seen.last(id(2)), last_seen.last(id(3))),
            (Some(now), None)
        );
        assert_eq!(last_seen.last(id(1)), None);
        last_seen.set_members(&members(&[2, 3]));
        assert_eq!(last_seen.0.len(), 2);
        assert_eq!(last_seen.last(id(2)), Some(now));
    }
}
