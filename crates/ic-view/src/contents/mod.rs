//! The rows of both databases, with indexes that follow each change.
//!
//! A change costs the logarithm of the number of rows. Summaries and issues are made when they are asked for, from what
//! has changed since, and kept until the next change.

mod claims;
mod issues;
mod name_order;
mod network;
mod next_hops;
mod overlaps;
mod platforms;
mod switches;
#[cfg(test)]
pub(crate) mod tests;
mod tunnels;
mod zone_rows;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use claims::Claims;
use name_order::OrderedName;
pub use name_order::compare_names;
use network::{Address, link_local_address, port_addresses};
pub use network::{Network, parse_subnet};
use next_hops::{NextHops, SwitchAddress};
use overlaps::{AdvertisedNetworks, RouteScope};
use switches::Switches;
use tunnels::Tunnels;
pub use zone_rows::uuid;
use zone_rows::{ZoneRows, summarize};

use crate::finding::Issue;
use crate::input::{Row, RowChange, RowId};
use crate::view::{Switch, Zone};

/// The number of subnets that a zone's summary has.
pub const SUMMARY_SUBNETS: usize = 20;

/// The rows of both databases.
#[derive(Debug, Default)]
pub struct Contents {
    /// All rows but routes.
    rows: HashMap<RowId, Row>,
    routes: HashMap<RowId, Route>,
    /// The zones by the UUID of their row, and those that are not registered but have rows. Rows without a zone belong
    /// to the zone 0.
    zones: BTreeMap<RowId, ZoneRows>,
    /// The registered zones by name.
    zone_names: BTreeSet<(OrderedName, RowId)>,
    switches: Switches,
    networks: AdvertisedNetworks,
    next_hops: NextHops,
    tunnels: Tunnels,
    /// The zones by the addresses of their ports.
    port_addresses: Claims<SwitchAddress>,
    /// The datapaths by their tunnel keys.
    tunnel_keys: Claims<i64>,
    is_northbound_unknown: bool,
    /// The issues, until a row changes.
    issues: Option<Arc<[Issue]>>,
}

/// A route, in less memory than its row: there are more routes than other rows.
#[derive(Debug)]
struct Route {
    zone: RowId,
    scope: Arc<RouteScope>,
    network: Network,
    next_hop: Address,
    names_router: Option<bool>,
}

impl Contents {
    /// Creates contents without rows.
    pub fn new() -> Contents {
        Contents::default()
    }

    /// Records that the northbound database could not be read, so that its switches are not taken to be missing.
    pub fn set_northbound_unknown(&mut self) {
        self.is_northbound_unknown = true;
        self.issues = None;
    }

    /// Adds, replaces and removes rows. A row may precede those that it refers to.
    pub fn apply(&mut self, changes: impl IntoIterator<Item = RowChange>) {
        for (id, row) in changes {
            self.issues = None;
            if let Some(route) = self.routes.remove(&id) {
                self.index_route(id, &route, false);
            } else if let Some(former) = self.rows.remove(&id) {
                self.index(id, &former, false);
            }
            match row {
                Some(Row::Route {
                    zone,
                    switch,
                    table,
                    prefix,
                    next_hop,
                    names_router,
                    ..
                }) => {
                    let route = Route {
                        zone: zone.unwrap_or_default(),
                        scope: self.networks.share(RouteScope { switch, table }),
                        network: Network::new(&prefix),
                        next_hop: Address::new(&next_hop),
                        names_router,
                    };
                    self.index_route(id, &route, true);
                    self.routes.insert(id, route);
                }
                Some(row) => {
                    self.index(id, &row, true);
                    self.rows.insert(id, row);
                }
                None => {}
            }
        }
    }

    fn index_route(&mut self, id: RowId, route: &Route, is_present: bool) {
        let Route {
            zone,
            scope,
            network,
            next_hop,
            names_router,
        } = route;
        self.networks.set(scope, network, *zone, is_present);
        self.next_hops
            .set_route(&scope.switch, next_hop, *zone, is_present);
        self.change_zone(*zone, |zone| {
            set(&mut zone.routes, id, is_present);
            match names_router {
                Some(true) => claims::count(&mut zone.routes_with_router, is_present),
                Some(false) => claims::count(&mut zone.routes_without_router, is_present),
                None => {}
            }
        });
    }

    /// Adds a row to the indexes, or removes it from them.
    fn index(&mut self, id: RowId, row: &Row, is_present: bool) {
        match row {
            Row::Switch {
                name,
                is_router,
                subnets,
                platform,
            } => {
                let switches = &mut self.switches;
                switches.set_platform(name, *platform, is_present);
                switches.set_switch(id, name, *is_router, subnets, is_present);
            }
            Row::Zone { name } => {
                let key = (OrderedName(name.clone()), id);
                if is_present {
                    self.zone_names.insert(key);
                } else {
                    self.zone_names.remove(&key);
                }
                let name = is_present.then(|| name.clone());
                self.change_zone(id, |zone| zone.name = name);
            }
            Row::Gateway { zone, tunnels, .. } => {
                let zone = zone.unwrap_or_default();
                for tunnel in tunnels.iter().collect::<BTreeSet<_>>() {
                    self.tunnels.set_gateway(*tunnel, zone, id, is_present);
                }
                self.change_zone(zone, |zone| set(&mut zone.gateways, id, is_present));
            }
            Row::Tunnel { address, .. } => {
                self.tunnels.set_tunnel(id, address, is_present);
                for zone in self.tunnels.zones(id) {
                    if let Some(zone) = self.zones.get_mut(&zone) {
                        zone.summary = None;
                    }
                }
            }
            Row::Datapath {
                switch,
                key,
                is_router,
                ..
            } => {
                self.switches.set_datapath(switch, *is_router, is_present);
                self.tunnel_keys.set(*key, id, is_present);
            }
            Row::Port {
                zone,
                name,
                switch,
                address,
                ..
            } => {
                let zone = zone.unwrap_or_default();
                self.switches.set_port(switch, name, is_present);
                for address in port_addresses(address) {
                    let key = (switch.clone(), Address::Ip(address));
                    self.port_addresses.set(key, zone, is_present);
                    self.next_hops.set_port(switch, address, is_present);
                }
                if let Some(address) = link_local_address(address) {
                    self.next_hops.set_port(switch, address, is_present);
                }
                self.change_zone(zone, |zone| set(&mut zone.ports, id, is_present));
            }
            // Routes have indexes of their own.
            Row::Route { .. } => {}
            Row::Acceptances(_) => {}
            Row::PortRequest { .. } => {}
        }
    }

    fn change_zone(&mut self, id: RowId, change: impl FnOnce(&mut ZoneRows)) {
        let zone = self.zones.entry(id).or_default();
        change(zone);
        zone.summary = None;
        if zone.is_empty() {
            self.zones.remove(&id);
        }
    }

    /// Returns the registered zones by name, each with its first [`SUMMARY_SUBNETS`] subnets. What the rows do not show
    /// is left empty.
    pub fn zones(&mut self) -> Vec<Arc<Zone>> {
        let ids: Vec<RowId> = self.zone_names.iter().map(|(_, id)| *id).collect();
        let mut zones = Vec::with_capacity(ids.len());
        for id in ids {
            let Some(rows) = self.zones.get(&id) else {
                continue;
            };
            let summary = match &rows.summary {
                // The platform also depends on rows that are not the zone's.
                Some(summary) if summary.platform == self.platform(rows) => Arc::clone(summary),
                _ => Arc::new(summarize(self, id, rows, SUMMARY_SUBNETS)),
            };
            zones.push(Arc::clone(&summary));
            if let Some(rows) = self.zones.get_mut(&id) {
                rows.summary = Some(summary);
            }
        }
        zones
    }

    /// Returns a registered zone with all its subnets.
    pub fn zone(&self, name: &str) -> Option<Zone> {
        let id = self.zone_id(name)?;
        Some(summarize(self, id, self.zones.get(&id)?, usize::MAX))
    }

    /// Returns the UUID of a registered zone.
    pub fn zone_id(&self, name: &str) -> Option<RowId> {
        let first = (OrderedName(name.to_owned()), 0);
        let (found, id) = self.zone_names.range(first..).next()?;
        (found.0 == name).then_some(*id)
    }

    /// Returns the UUID and the name of the registered zone that a row belongs to. The row of a zone belongs to itself.
    pub fn zone_of(&self, id: RowId) -> Option<(RowId, &str)> {
        let zone = match (self.routes.get(&id), self.rows.get(&id)) {
            (Some(route), _) => route.zone,
            (_, Some(Row::Zone { .. })) => id,
            (_, Some(Row::Gateway { zone, .. } | Row::Port { zone, .. })) => (*zone)?,
            _ => return None,
        };
        Some((zone, self.zones.get(&zone)?.name.as_deref()?))
    }

    /// Returns the transit switches and routers by name.
    pub fn switches(&self) -> Vec<Switch> {
        self.switches.summaries()
    }

    /// Returns what the rows alone show to be wrong, in an order that only depends on the rows.
    pub fn issues(&mut self) -> Arc<[Issue]> {
        if let Some(issues) = &self.issues {
            return Arc::clone(issues);
        }
        self.networks.update();
        let issues: Arc<[Issue]> = issues::find_issues(self).into();
        self.issues = Some(Arc::clone(&issues));
        issues
    }
}

fn set(ids: &mut BTreeSet<RowId>, id: RowId, is_present: bool) {
    if is_present {
        ids.insert(id);
    } else {
        ids.remove(&id);
    }
}
