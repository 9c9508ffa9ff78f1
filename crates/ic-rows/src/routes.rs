//! The routes of all zones, by row and by prefix.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use ic_addresses::is_link_local_hop;
use ic_view::hashes::fnv;
use ipnet::IpNet;

use crate::claims::count_key;
use crate::network::{Address, Network};
use crate::row::{RouteMarks, RowId};
use crate::shrink::shrink_if_sparse;

/// Where a zone has a route from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// A subnet of the zone itself.
    Connected,
    Static,
    /// A static route with `override-connected`.
    Overriding,
    /// Learned by a routing protocol.
    Dynamic,
    /// The address of a load balancer.
    LoadBalancer,
}

impl Origin {
    /// Reads `Route.origin`. The oldest schemas lack the column.
    ///
    /// A subnet in a route table has `override-connected` too. It only makes that row win against its twin in the main
    /// table, so the option counts for static routes alone.
    pub fn new(text: &str, marks: &RouteMarks) -> Origin {
        match text {
            "connected" if marks.is_from_protocol => Origin::Dynamic,
            "" | "connected" => Origin::Connected,
            "connected-dynamic" => Origin::Dynamic,
            "loadbalancer" => Origin::LoadBalancer,
            _ if marks.overrides_connected => Origin::Overriding,
            _ => Origin::Static,
        }
    }

    /// Returns whether somebody has set the route by hand.
    pub fn is_static(self) -> bool {
        matches!(self, Origin::Static | Origin::Overriding)
    }

    /// Returns the rank among routes with the same prefix, as in OVN 26.09. A router uses those with the highest.
    pub fn rank(self) -> u8 {
        match self {
            Origin::Static | Origin::LoadBalancer => 0,
            Origin::Connected | Origin::Dynamic => 1,
            Origin::Overriding => 2,
        }
    }

    /// Returns whether such a route takes packets from another zone's subnet that contains it or `is_equal` to it.
    /// `has_same_prefix` tells whether that zone also advertises the very prefix.
    pub fn takes_packets(self, is_equal: bool, has_same_prefix: impl FnOnce() -> bool) -> bool {
        match self {
            _ if is_equal => self.rank() >= Origin::Connected.rank(),
            Origin::Connected => true,
            // A route for a part of a subnet wins, and sends even the owner's packets away, unless the owner has such a
            // route itself.
            Origin::Static | Origin::Overriding => !has_same_prefix(),
            // Anycast, and hosts that move between zones.
            Origin::Dynamic | Origin::LoadBalancer => false,
        }
    }

    /// Returns the text of `Route.origin`.
    pub fn name(self) -> &'static str {
        match self {
            Origin::Connected => "connected",
            Origin::Static | Origin::Overriding => "static",
            Origin::Dynamic => "connected-dynamic",
            Origin::LoadBalancer => "loadbalancer",
        }
    }
}

/// The way into a zone that a route names. A zone has few of them, however many routes it has, so most links of a
/// path are checked once for each entrance and not for each route.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entrance {
    pub switch: String,
    /// The route table. Empty for the main one.
    pub table: String,
    pub next_hop: Address,
    /// See [`RouteMarks::tag`].
    pub tag: String,
}

/// A route, in less memory than its row: there are more routes than other rows.
#[derive(Debug)]
pub struct Route {
    pub zone: RowId,
    pub entrance: Arc<Entrance>,
    pub network: Network,
    /// The prefix with its host bits, as the zones learn it. `None` if it has no length.
    pub written: Option<IpNet>,
    pub origin: Origin,
    pub names_router: Option<bool>,
}

impl Route {
    /// Returns the prefix if other zones can learn the route. All others are in no path and in no overlap.
    pub fn offered_prefix(&self) -> Option<IpNet> {
        match &self.network {
            Network::Prefix(prefix) if !self.network.is_link_local() => Some(*prefix),
            _ => None,
        }
    }
}

/// The place of an offered route among all others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    prefix: IpNet,
    /// Whether it is no subnet. Subnets thus come first.
    is_other: bool,
    /// A hash of its switch's name. Hundreds of tenants can have the same prefix, each on a switch of its own.
    switch: u32,
    id: RowId,
}

impl Key {
    fn new(prefix: IpNet, is_other: bool, switch: u32, id: RowId) -> Key {
        Key {
            prefix,
            is_other,
            switch,
            id,
        }
    }

    fn of(prefix: IpNet, route: &Route, id: RowId) -> Key {
        let switch = fnv(route.entrance.switch.bytes());
        Key::new(prefix, route.origin != Origin::Connected, switch, id)
    }
}

/// All routes.
#[derive(Debug, Default)]
pub struct Routes {
    by_id: HashMap<RowId, Route>,
    /// The routes that are offered. In this order, each prefix is directly followed by those within it.
    by_prefix: BTreeSet<Key>,
    /// The number of offered routes for each address family and prefix length. The key's flag is true for IPv6.
    lengths: BTreeMap<(bool, u8), usize>,
}

impl Routes {
    pub fn insert(&mut self, id: RowId, route: Route) {
        if let Some(prefix) = route.offered_prefix() {
            self.by_prefix.insert(Key::of(prefix, &route, id));
            count_key(&mut self.lengths, family_and_length(prefix), true);
        }
        self.by_id.insert(id, route);
    }

    pub fn remove(&mut self, id: RowId) -> Option<Route> {
        let route = self.by_id.remove(&id)?;
        shrink_if_sparse(&mut self.by_id);
        if let Some(prefix) = route.offered_prefix() {
            self.by_prefix.remove(&Key::of(prefix, &route, id));
            count_key(&mut self.lengths, family_and_length(prefix), false);
        }
        Some(route)
    }

    pub fn get(&self, id: &RowId) -> Option<&Route> {
        self.by_id.get(id)
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns the offered routes with this prefix, the connected ones first.
    pub fn at(&self, prefix: IpNet) -> impl Iterator<Item = &Route> {
        let keys = self
            .keys_from(prefix)
            .take_while(move |key| key.prefix == prefix);
        keys.filter_map(|key| self.by_id.get(&key.id))
    }

    /// Returns the offered routes with this prefix on one switch, without reading the others.
    pub fn on_switch<'a>(&'a self, prefix: IpNet, switch: &str) -> impl Iterator<Item = &'a Route> {
        let hash = fnv(switch.bytes());
        let keys = [false, true].into_iter().flat_map(move |is_other| {
            let first = Key::new(prefix, is_other, hash, 0);
            let rest = self.by_prefix.range(first..);
            rest.take_while(move |key| Key { id: 0, ..**key } == first)
        });
        let routes = keys.filter_map(|key| self.by_id.get(&key.id));
        routes.filter(move |route| route.entrance.switch == switch)
    }

    fn keys_from(&self, prefix: IpNet) -> impl Iterator<Item = &Key> {
        self.by_prefix.range(Key::new(prefix, false, 0, 0)..)
    }

    /// Returns the connected routes with this prefix.
    pub fn connected_at(&self, prefix: IpNet) -> impl Iterator<Item = &Route> {
        self.at(prefix)
            .take_while(|route| route.origin == Origin::Connected)
    }

    /// Returns the prefixes that contain the given one or are the same, and that a route may have. The shortest one
    /// comes first.
    pub fn around(&self, prefix: IpNet) -> impl DoubleEndedIterator<Item = IpNet> {
        let (is_ipv6, longest) = family_and_length(prefix);
        let lengths = self.lengths.range((is_ipv6, 0)..=(is_ipv6, longest));
        lengths
            .filter_map(move |((_, bits), _)| Some(IpNet::new(prefix.addr(), *bits).ok()?.trunc()))
    }

    /// Returns the prefixes of the offered routes within the given one, in order, once for each route.
    pub fn within(&self, prefix: IpNet) -> impl Iterator<Item = IpNet> {
        self.keys_from(prefix)
            .map(|key| key.prefix)
            .take_while(move |inner| prefix.contains(inner))
    }

    /// Returns the prefixes of all offered routes, in order, once for each route.
    pub fn prefixes(&self) -> impl Iterator<Item = IpNet> {
        self.by_prefix.iter().map(|key| key.prefix)
    }
}

fn family_and_length(prefix: IpNet) -> (bool, u8) {
    (prefix.addr().is_ipv6(), prefix.prefix_len())
}

/// Why a next hop leads to no port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HopFault {
    /// No port of the zone on the switch has the address.
    Unknown,
    /// It lies in fe80::/64, and no `ovn-ic` learns such a route. A port without an IPv6 address causes it.
    LinkLocal,
}

impl Entrance {
    /// Returns the next hop, if other zones learn routes that have it.
    pub fn learnable_hop(&self) -> Result<IpAddr, HopFault> {
        match self.next_hop.ip().ok_or(HopFault::Unknown)? {
            hop if is_link_local_hop(hop) => Err(HopFault::LinkLocal),
            hop => Ok(hop),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::contents::Contents;
    use crate::testing::rows::changes;

    #[test]
    fn deleted_rows_leave_no_large_tables() {
        let mut contents = Contents::default();
        for sign in ["", "-"] {
            for n in 0..250 {
                let rows =
                    format!("{sign}zone az{n}\n{sign}route az{n} ts 10.0.{n}.1/24 169.254.100.1");
                contents.apply(changes(&rows), &mut |_| {});
            }
            let capacities = [contents.routes.by_id.capacity(), contents.rows.capacity()];
            assert_eq!(capacities.map(|it| it > 100), [sign.is_empty(); 2]);
        }
    }
}
