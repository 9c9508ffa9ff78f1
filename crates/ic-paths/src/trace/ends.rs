//! Finds the routes and ports that have an endpoint of a trace.

use std::collections::BTreeSet;

use ic_rows::routes::{Origin, Route};
use ic_rows::row::RowId;
use ipnet::IpNet;

use super::endpoint::Endpoint;
use crate::analysis::Analysis;
use crate::links::Clash;
use crate::topology::TransitPort;
use crate::walk::Site;

/// An end of a trace, with what the rows have of it.
#[derive(Clone)]
pub struct End<'a> {
    pub endpoint: Endpoint,
    /// The routes that make a zone the owner of the address, by switch. Empty for a zone.
    pub routes: Vec<&'a Route>,
    /// The ports that have the address, by switch, if no route does.
    pub ports: Vec<&'a TransitPort>,
    /// The zones that it belongs to. Several for anycast, for separate tenants, or by mistake.
    pub owners: BTreeSet<RowId>,
    /// For a zone: the address that is assumed to lie in it, as no zone advertises it. `None` if the zone was typed.
    pub assumed: Option<IpNet>,
    /// The switch that selects the source's router. `None` if none was given.
    pub switch: Option<&'a str>,
    /// The only router that counts as the source. `None` if all count.
    pub router: Option<Site<'a>>,
}

impl<'a> End<'a> {
    /// Returns whether only static routes cover it, such as a summary. They do not show where it is.
    pub fn is_only_static(&self) -> bool {
        !self.routes.is_empty() && self.routes.iter().all(|route| route.origin.is_static())
    }

    /// Returns whether a zone's name was typed.
    pub fn is_zone(&self) -> bool {
        matches!(self.endpoint, Endpoint::Zone(_)) && self.assumed.is_none()
    }

    /// Returns the prefixes that make zones its owners.
    pub fn prefixes(&self) -> impl Iterator<Item = IpNet> {
        self.routes
            .iter()
            .filter_map(|route| route.offered_prefix())
    }

    /// Returns its routes on one switch.
    pub fn routes_on(&self, switch: &str) -> &[&'a Route] {
        on_switch(&self.routes, switch, |route| &route.entrance.switch)
    }

    /// Returns its ports on one switch.
    pub fn ports_on(&self, switch: &str) -> &[&'a TransitPort] {
        on_switch(&self.ports, switch, |port| &port.switch)
    }
}

fn on_switch<'a, T>(sorted: &'a [T], switch: &str, switch_of: impl Fn(&T) -> &str) -> &'a [T] {
    let rest = &sorted[sorted.partition_point(|item| switch_of(item) < switch)..];
    &rest[..rest
        .iter()
        .take_while(|item| switch_of(item) == switch)
        .count()]
}

impl Analysis {
    /// Returns the source of a trace. With a switch, only the routers on it count.
    pub(crate) fn source<'a>(&'a self, endpoint: Endpoint, switch: Option<&'a str>) -> End<'a> {
        self.end(endpoint, switch, |zone, other| {
            switch.is_none_or(|switch| {
                let mut ports = self.topology.routed_on(zone, switch).iter();
                let is_on_other = |port| self.ports_of(Site::of(port), other).next().is_some();
                switch == other || ports.any(|port| is_on_other(port))
            })
        })
    }

    /// Returns the destination of a trace. If the tenant of the switch has it, other tenants do not count.
    pub(crate) fn destination<'a>(
        &'a self,
        endpoint: Endpoint,
        switch: Option<&'a str>,
    ) -> End<'a> {
        let joined = &self.topology.joined;
        let tenant = switch.map(|switch| joined.tenant(switch));
        let own = self.end(endpoint, switch, |_, other| {
            tenant.is_none_or(|tenant| tenant == joined.tenant(other))
        });
        if own.owners.is_empty() && switch.is_some() {
            return self.end(endpoint, switch, |_, _| true);
        }
        own
    }

    /// `counts` tells whether the rows of a zone on a switch count.
    fn end<'a>(
        &'a self,
        endpoint: Endpoint,
        switch: Option<&'a str>,
        counts: impl Fn(RowId, &str) -> bool,
    ) -> End<'a> {
        let (mut routes, mut ports) = (Vec::new(), Vec::<&TransitPort>::new());
        let mut owners = BTreeSet::new();
        match endpoint {
            Endpoint::Zone(zone) => drop(owners.insert(zone)),
            Endpoint::Network(network) => {
                if network.prefix_len() == network.max_prefix_len() {
                    let claim = Clash::Address(network.addr());
                    self.count_examined(self.topology.switches.len());
                    let switches = self.topology.switches.values();
                    let all = switches
                        .filter_map(|switch| switch.claims.get(&claim))
                        .flatten();
                    let routed =
                        all.filter(|port| port.is_routed && counts(port.zone, &port.switch));
                    ports.extend(routed.map(AsRef::as_ref));
                }
                if ports.is_empty() {
                    routes = self
                        .owning_routes(network, |route| counts(route.zone, &route.entrance.switch));
                    routes.sort_by_key(|route| &route.entrance.switch);
                }
            }
        }
        owners.extend(routes.iter().map(|route| route.zone));
        owners.extend(ports.iter().map(|port| port.zone));
        End {
            endpoint,
            routes,
            ports,
            owners,
            assumed: None,
            switch,
            router: None,
        }
    }

    /// Returns the routes of the zones that have an address. A static route only counts if no zone has it as its own.
    fn owning_routes(&self, network: IpNet, counts: impl Fn(&Route) -> bool) -> Vec<&Route> {
        let at = |prefix| {
            self.routes
                .at(prefix)
                .filter(|route| !self.is_left_over(route) && counts(route))
        };
        let mut owning: Vec<&Route> = Vec::new();
        for prefix in self.routes.around(network).rev() {
            let is_longest = owning.is_empty();
            owning.extend(at(prefix).filter(|route| match route.origin {
                Origin::Connected => true,
                Origin::LoadBalancer | Origin::Dynamic => is_longest,
                Origin::Static | Origin::Overriding => false,
            }));
        }
        if owning.is_empty() {
            let mut all = self.routes.around(network).rev();
            let longest = all.find(|prefix| at(*prefix).next().is_some());
            owning.extend(longest.into_iter().flat_map(at));
        }
        owning
    }

    pub(crate) fn is_left_over(&self, route: &Route) -> bool {
        self.topology
            .is_abandoned(route.zone, &route.entrance.switch)
    }
}
