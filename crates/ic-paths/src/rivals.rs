//! Finds the overlaps of a single route when it is committed. [`crate::overlaps`] sees only the overlaps that still
//! exist at the next tick.

use std::collections::BTreeSet;

use ic_rows::contents::advertised::claim;
use ic_rows::routes::{Origin, Route};
use ic_rows::row::RowId;
use ipnet::IpNet;

use crate::analysis::Analysis;

/// Maximum number of prefixes within a subnet, and of routes at each, that are compared with it.
const MAX_COMPARED: usize = 1_000;

impl Analysis {
    /// Returns the same of the routes of other zones that overlap a route, where one of the two is a zone's subnet.
    pub fn rivals(&self, id: RowId) -> impl Iterator<Item = (RowId, IpNet)> {
        let own = self.routes.get(&id).zip(self.route(id));
        let rivals = own.into_iter().flat_map(move |(own, (_, prefix))| {
            let prefix = prefix.trunc();
            let mut prefixes = BTreeSet::from_iter(self.routes.around(prefix));
            if own.origin == Origin::Connected {
                prefixes.extend(self.routes.within(prefix).take(MAX_COMPARED));
            }
            let others = prefixes.into_iter();
            let others = others.flat_map(|it| self.routes.at(it).take(MAX_COMPARED));
            others.filter(move |other| self.meet(own, other) || self.meet(other, own))
        });
        rivals.filter_map(claim)
    }

    /// Returns whether `inner` takes packets from the subnet `outer` of another zone.
    fn meet(&self, outer: &Route, inner: &Route) -> bool {
        let mut switches = self.topology.joined.with(&outer.entrance.switch);
        let prefixes = outer.offered_prefix().zip(inner.offered_prefix());
        // One next hop under two names is one router, whose zone is being renamed.
        outer.zone != inner.zone
            && outer.entrance != inner.entrance
            && outer.origin == Origin::Connected
            && outer.entrance.table == inner.entrance.table
            && prefixes.is_some_and(|(a, b)| {
                a.contains(&b) && inner.origin.takes_packets(a == b, || false)
            })
            && switches.any(|it| it == inner.entrance.switch)
    }
}
