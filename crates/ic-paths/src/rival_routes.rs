//! Checks whether the route that a router uses conflicts with another zone's subnet.

use ic_rows::routes::{Origin, Route};
use ic_rows::row::RowId;
use ipnet::IpNet;

use crate::analysis::Analysis;
use crate::overlaps::Conflict;
use crate::walk::Site;

/// The subnet `outer` of `owner` also has addresses of the route `inner` of `zone`.
#[derive(Debug, Clone, Copy)]
pub struct Rivalry {
    pub zone: RowId,
    pub inner: IpNet,
    pub owner: RowId,
    pub outer: IpNet,
    /// Whether the two have different tags, so that the router may learn only one.
    pub is_between_tags: bool,
}

impl Analysis {
    /// Returns the overlap that a router sees between a route that it uses and another one to the destination. One
    /// within a tag goes first.
    pub(crate) fn overlap(
        &self,
        site: Site,
        route: &Route,
        inner: IpNet,
        target: IpNet,
    ) -> Option<Rivalry> {
        let all = [
            self.subnet_around(site, route, inner),
            self.route_beside(site, route, inner),
            self.route_within(site, route, inner, target),
        ];
        all.into_iter()
            .flatten()
            .min_by_key(|rivalry| rivalry.is_between_tags)
    }

    /// Finds a subnet that the route takes packets from.
    fn subnet_around(&self, site: Site, route: &Route, inner: IpNet) -> Option<Rivalry> {
        let zone = route.zone;
        let conflicts = self.overlaps.conflicts_at(inner);
        let own = &conflicts[conflicts.partition_point(|conflict| conflict.zone < zone)..];
        let own = own.iter().take_while(|conflict| conflict.zone == zone);
        let has_one_within_tag = own.map(|conflict| !conflict.is_between_tags).max()?;
        let find = |needs_same_tag: bool| {
            let mut outers = self
                .routes
                .around(inner)
                .rev()
                .filter(|outer| outer.prefix_len() > 0);
            outers.find_map(|outer| {
                let is_rival = |other: &&Route| {
                    let is_announcer = || self.routes.at(inner).any(|it| it.zone == other.zone);
                    // A subnet around those of several zones is the mistake itself, and loses against each of them.
                    let is_outvoted = outer != inner
                        && other.zone != site.zone
                        && self.overlaps.is_around_several(outer);
                    other.zone != zone
                        && (!needs_same_tag || other.entrance.tag == route.entrance.tag)
                        && other.entrance.table == route.entrance.table
                        && self.sees(site, other)
                        && route.origin.takes_packets(outer == inner, is_announcer)
                        && !is_outvoted
                };
                let rival = self.routes.connected_at(outer).find(is_rival)?;
                let is_between_tags = rival.entrance.tag != route.entrance.tag;
                Some(Rivalry {
                    zone,
                    inner,
                    owner: rival.zone,
                    outer,
                    is_between_tags,
                })
            })
        };
        let within_tag = if has_one_within_tag { find(true) } else { None };
        within_tag.or_else(|| find(false))
    }

    /// Finds a dynamic or overriding route that equals the subnet. Routers do not split the traffic between the two.
    fn route_beside(&self, site: Site, subnet: &Route, prefix: IpNet) -> Option<Rivalry> {
        if subnet.origin != Origin::Connected || self.overlaps.conflicts_at(prefix).is_empty() {
            return None;
        }
        let rivals = self.routes_seen(site, prefix).into_iter().filter(|other| {
            let takes_packets = match other.origin {
                // A router ranks what it has learned by BGP itself below the subnets of other zones.
                Origin::Dynamic => other.zone != site.zone,
                Origin::Overriding => true,
                _ => false,
            };
            takes_packets
                && other.zone != subnet.zone
                && other.entrance.table == subnet.entrance.table
        });
        let rivalries = rivals.map(|rival| Rivalry {
            zone: subnet.zone,
            inner: prefix,
            owner: rival.zone,
            outer: prefix,
            is_between_tags: rival.entrance.tag != subnet.entrance.tag,
        });
        rivalries.min_by_key(|rivalry| rivalry.is_between_tags)
    }

    /// Finds a longer prefix that is not the router's best offer: one of its own, or one for a part of the destination.
    fn route_within(
        &self,
        site: Site,
        route: &Route,
        inner: IpNet,
        target: IpNet,
    ) -> Option<Rivalry> {
        let longer = self
            .routes
            .around(target)
            .filter(|prefix| prefix.prefix_len() > inner.prefix_len());
        let own = longer.flat_map(|prefix| {
            let conflicts = self.overlaps.conflicts_at(prefix).iter();
            conflicts.map(move |conflict| (prefix, conflict))
        });
        let own = own.filter(|(_, conflict)| conflict.zone == site.zone);
        let longer = own.chain(self.overlaps.conflicts_within(target));
        let rivalry = |(prefix, conflict): (IpNet, &Conflict)| {
            let rivals = self.routes_seen(site, prefix).into_iter();
            let rivals = rivals.filter(|rival| rival.zone == conflict.zone);
            Some(Rivalry {
                zone: conflict.zone,
                inner: prefix,
                owner: route.zone,
                outer: conflict.outer,
                is_between_tags: rivals
                    .map(|rival| rival.entrance.tag != route.entrance.tag)
                    .min()?,
            })
        };
        let mut all = longer
            .filter(|(_, conflict)| conflict.owner == route.zone)
            .filter_map(rivalry);
        let first = all.next()?;
        if first.is_between_tags {
            return Some(all.find(|other| !other.is_between_tags).unwrap_or(first));
        }
        Some(first)
    }
}
