//! The overlaps of a single route at the moment of its commit. [`super::overlaps`] has those that last until a tick.

use std::collections::BTreeSet;

use ipnet::IpNet;

use super::Contents;
use super::routes::{Origin, Route};
use crate::input::RowId;

/// Maximum number of prefixes within a subnet, and of routes at each, that are compared with it.
const MAX_COMPARED: usize = 1_000;

impl Contents {
    /// Returns the zone and the prefix of a route, with its host bits. `None` for other rows, and for default routes.
    pub fn route(&self, id: RowId) -> Option<(RowId, IpNet)> {
        claim(self.routes.get(&id)?)
    }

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
            && prefixes
                .is_some_and(|(a, b)| a.contains(&b) && inner.origin.takes_packets(|| a == b))
            && switches.any(|it| it == inner.entrance.switch)
    }

    /// Returns whether any route but a default route overlaps a network.
    pub fn is_overlapped(&self, network: IpNet) -> bool {
        let mut prefixes = self
            .routes
            .around(network)
            .chain(self.routes.within(network));
        prefixes.any(|it| it.prefix_len() > 0 && self.routes.at(it).next().is_some())
    }

    /// Returns whether a route is a subnet of its zone.
    pub fn is_subnet(&self, id: RowId) -> bool {
        (self.routes.get(&id)).is_some_and(|it| it.origin == Origin::Connected)
    }

    /// Returns the prefixes that a registered zone advertises: its subnets, or those of all its routes.
    pub fn prefixes(&self, zone: &str, only_subnets: bool) -> BTreeSet<IpNet> {
        let rows = self.zone_id(zone).and_then(|id| self.zones.get(&id));
        let ids = rows.into_iter().flat_map(|it| &it.routes);
        let ids = ids.filter(|id| !only_subnets || self.is_subnet(**id));
        ids.filter_map(|id| Some(self.route(*id)?.1.trunc()))
            .collect()
    }
}

fn claim(route: &Route) -> Option<(RowId, IpNet)> {
    let prefix = route.offered_prefix().filter(|it| it.prefix_len() > 0)?;
    Some((route.zone, route.written.unwrap_or(prefix)))
}
