//! Checks whether the route that a router uses conflicts with another zone's subnet.

use ic_rows::routes::Route;
use ipnet::IpNet;

use crate::analysis::Analysis;
use crate::walk::{Fault, Site};

impl Analysis {
    /// Returns the overlap that a router sees between a route that it uses and another one to the destination.
    pub(crate) fn overlap(
        &self,
        site: Site,
        route: &Route,
        inner: IpNet,
        target: IpNet,
    ) -> Option<Fault<'static>> {
        let zone = route.zone;
        let conflicts = self.overlaps.conflicts_at(inner);
        let is_in_conflict = conflicts.binary_search_by_key(&zone, |it| it.zone).is_ok();
        let outers = self
            .routes
            .around(inner)
            .rev()
            .filter(|it| is_in_conflict && it.prefix_len() > 0);
        for outer in outers {
            let is_rival = |other: &&Route| {
                let is_announcer = || self.routes.at(inner).any(|it| it.zone == other.zone);
                // A subnet around those of several zones is the mistake itself, and loses against each of them.
                let is_outvoted = outer != inner
                    && other.zone != site.zone
                    && self.overlaps.is_around_several(outer);
                other.zone != zone
                    && other.entrance.table == route.entrance.table
                    && self.sees(site, other)
                    && route.origin.takes_packets(is_announcer)
                    && !is_outvoted
            };
            if let Some(rival) = self.routes.connected_at(outer).find(is_rival) {
                return Some(Fault::Overlap {
                    zone,
                    inner,
                    owner: rival.zone,
                    outer,
                });
            }
        }
        // A longer prefix that is not the router's best offer: one of its own, or one for a part of the destination.
        let own = self
            .routes
            .around(target)
            .filter(|it| it.prefix_len() > inner.prefix_len());
        let own = own.flat_map(|prefix| {
            self.overlaps
                .conflicts_at(prefix)
                .iter()
                .map(move |it| (prefix, it))
        });
        let own = own.filter(|(_, conflict)| conflict.zone == site.zone);
        let mut longer = own.chain(self.overlaps.conflicts_within(target));
        longer.find_map(|(prefix, conflict)| {
            let mut rivals = self.routes.at(prefix).filter(|it| it.zone == conflict.zone);
            let is_seen = conflict.owner == zone && rivals.any(|it| self.sees(site, it));
            is_seen.then_some(Fault::Overlap {
                zone: conflict.zone,
                inner: prefix,
                owner: zone,
                outer: conflict.outer,
            })
        })
    }
}
