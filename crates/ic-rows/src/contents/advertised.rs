//! Queries about the prefixes that zones advertise.

use std::collections::BTreeSet;

use ipnet::IpNet;

use super::Contents;
use crate::network::Network;
use crate::routes::{Origin, Route};
use crate::row::RowId;

impl Contents {
    /// Returns the names of the registered zones.
    pub fn registered_names(&self) -> impl Iterator<Item = &str> {
        self.zone_names.iter().map(|(name, _)| name.0.as_str())
    }

    /// Returns the length of the longest offered prefix that contains a network. `None` if there is none.
    pub fn longest_offer(&self, network: IpNet) -> Option<u8> {
        let mut around = self.routes.around(network).rev();
        let longest = around.find(|prefix| self.routes.at(*prefix).next().is_some());
        longest.map(|prefix| prefix.prefix_len())
    }

    /// Returns the network of each route of a zone that is not withheld.
    pub fn networks_of(&self, zone: RowId) -> impl Iterator<Item = &Network> {
        let routes = self.zones.get(&zone).into_iter().flat_map(|it| &it.routes);
        routes.filter_map(|id| Some(&self.routes.get(id)?.network))
    }

    /// Returns the zone and the prefix of a route, with its host bits. `None` for other rows, and for default routes.
    pub fn route(&self, id: RowId) -> Option<(RowId, IpNet)> {
        claim(self.routes.get(&id)?)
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
        self.routes
            .get(&id)
            .is_some_and(|it| it.origin == Origin::Connected)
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

pub fn claim(route: &Route) -> Option<(RowId, IpNet)> {
    let prefix = route.offered_prefix().filter(|it| it.prefix_len() > 0)?;
    Some((route.zone, route.written.unwrap_or(prefix)))
}
