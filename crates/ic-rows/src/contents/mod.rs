//! The rows of both databases, with indexes that follow each change.
//!
//! A change costs the logarithm of the number of rows. A zone's summary is computed on demand, and cached until its
//! rows change.

pub mod advertised;
pub mod platforms;
pub mod requested_ports;
pub mod zone_rows;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use ic_view::name_order::OrderedName;
use ic_view::view::{Switch, Zone};

use crate::claims::{self, Claims, set};
use crate::network::{Address, Network};
use crate::routes::{Entrance, Origin, Route, Routes};
use crate::row::{Row, RowChange, RowId};
use crate::shrink::shrink_if_sparse;
use crate::switches::Switches;
use crate::tunnels::Tunnels;
use zone_rows::{Offer, ZoneRows, summarize};

/// The number of subnets that a zone's summary has.
pub const SUMMARY_SUBNETS: usize = 20;

/// The rows of both databases.
#[derive(Debug, Default)]
pub struct Contents {
    /// All rows but routes and address sets.
    pub rows: HashMap<RowId, Row>,
    pub routes: Routes,
    /// The zones by the UUID of their row, and those that are not registered but have rows. Rows without a zone belong
    /// to the zone 0.
    pub zones: BTreeMap<RowId, ZoneRows>,
    /// The registered zones by name.
    pub zone_names: BTreeSet<(OrderedName, RowId)>,
    pub switches: Switches,
    /// The northbound rows of ports by name.
    pub port_requests: BTreeSet<(String, RowId)>,
    /// The ports that the guard withholds.
    pub withheld_ports: BTreeSet<RowId>,
    pub tunnels: Tunnels,
    /// The datapaths by their tunnel keys.
    pub tunnel_keys: Claims<i64>,
    /// The number of health checks by the names of their target and their source.
    pub health_checks: BTreeMap<(String, String), usize>,
    /// The number of global rows with `vxlan_mode`. A row that replaces another one may come first.
    vxlan_modes: usize,
    pub is_northbound_unknown: bool,
}

/// What [`Contents::apply`] has changed.
pub enum Change<'a> {
    /// A row other than a route, or the set of a zone's entrances.
    Links,
    /// A route was added or removed.
    Route { route: &'a Route, is_present: bool },
}

type Notify<'a> = &'a mut dyn FnMut(Change);

impl Contents {
    /// Adds, replaces and removes rows. A row may precede those that it refers to.
    pub fn apply(&mut self, changes: impl IntoIterator<Item = RowChange>, notify: Notify) {
        for (id, row) in changes {
            // Columns that do not matter here change too, such as the counters of zones.
            if row.is_some() && self.rows.get(&id) == row.as_ref() {
                continue;
            }
            if let Some(route) = self.routes.remove(id) {
                self.index_route(id, &route, false, notify);
            } else if let Some(former) = self.rows.remove(&id) {
                shrink_if_sparse(&mut self.rows);
                self.index(id, &former, false, notify);
            }
            match row {
                Some(Row::Route {
                    zone,
                    switch,
                    table,
                    prefix,
                    next_hop,
                    origin,
                    names_router,
                    marks,
                }) => {
                    let origin = Origin::new(&origin, &marks);
                    let zone = zone.unwrap_or_default();
                    let next_hop = Address::new(&next_hop);
                    let route = Route {
                        zone,
                        entrance: self.share(
                            zone,
                            Entrance {
                                switch,
                                table,
                                next_hop,
                                tag: marks.tag,
                            },
                        ),
                        network: Network::new(&prefix),
                        written: ic_addresses::parse_subnet(&prefix).ok(),
                        origin,
                        names_router,
                    };
                    self.index_route(id, &route, true, notify);
                    self.routes.insert(id, route);
                }
                // Address sets change with each pod, and no path depends on them.
                Some(Row::AddressSet { .. }) | None => {}
                Some(row) => {
                    self.index(id, &row, true, notify);
                    self.rows.insert(id, row);
                }
            }
        }
    }

    /// Returns the entrance that all routes of a zone with the same one share.
    fn share(&self, zone: RowId, entrance: Entrance) -> Arc<Entrance> {
        let zone = self.zones.get(&zone);
        match zone.and_then(|zone| zone.entrances.get_key_value(&entrance)) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::new(entrance),
        }
    }

    fn index_route(&mut self, id: RowId, route: &Route, is_present: bool, notify: Notify) {
        notify(Change::Route { route, is_present });
        let mut has_other_entrances = false;
        self.change_zone(route.zone, |zone| {
            set(&mut zone.routes, id, is_present);
            if matches!(route.network, Network::Text(_)) {
                set(&mut zone.invalid_routes, id, is_present);
            }
            let entrances = zone.entrances.len();
            claims::count_key(&mut zone.entrances, Arc::clone(&route.entrance), is_present);
            has_other_entrances = zone.entrances.len() != entrances;
            match route.names_router {
                Some(true) => claims::count(&mut zone.routes_with_router, is_present),
                Some(false) => claims::count(&mut zone.routes_without_router, is_present),
                None => {}
            }
        });
        if has_other_entrances {
            notify(Change::Links);
        }
    }

    /// Adds a row to the indexes, or removes it from them.
    fn index(&mut self, id: RowId, row: &Row, is_present: bool, notify: Notify) {
        notify(Change::Links);
        match row {
            Row::Switch {
                name,
                is_router,
                subnets,
                platform,
                is_protected,
            } => {
                let switches = &mut self.switches;
                switches.set_platform(name, *platform, is_present);
                switches.set_switch(id, name, *is_router, subnets, is_present);
                switches.set_protected(id, *is_protected && is_present);
            }
            Row::Zone { name } => {
                set(
                    &mut self.zone_names,
                    (OrderedName(name.clone()), id),
                    is_present,
                );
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
                owner,
            } => {
                if *is_router {
                    self.switches.set_router_datapath(id, *owner, is_present);
                } else {
                    self.switches.set_datapath(id, switch, is_present);
                }
                self.tunnel_keys.set(*key, id, is_present);
            }
            Row::Port {
                zone,
                name,
                switch,
                kind,
                address,
                ..
            } => {
                let zone = zone.unwrap_or_default();
                self.switches
                    .set_port(switch, name, address, kind.as_deref(), is_present);
                self.change_zone(zone, |zone| set(&mut zone.ports, id, is_present));
            }
            // Routes have indexes of their own.
            Row::Route { .. } => {}
            Row::Acceptances(_) | Row::AddressSet { .. } | Row::VxlanMode(false) => {}
            Row::VxlanMode(true) => claims::count(&mut self.vxlan_modes, is_present),
            Row::HealthCheck { source, target, .. } => {
                let zones: (String, String) = (target.clone(), source.clone());
                claims::count_key(&mut self.health_checks, zones, is_present);
            }
            Row::PortRequest { name, .. } => {
                set(&mut self.port_requests, (name.clone(), id), is_present);
                // The summary of the zone with that port has the addresses of this row.
                for zone in self.zones.values_mut() {
                    zone.summary
                        .take_if(|it| it.ports.iter().any(|port| port.name == *name));
                }
            }
            Row::Withheld(row) if matches!(**row, Row::Port { .. }) => {
                set(&mut self.withheld_ports, id, is_present);
            }
            // No other zone sees it, so it is no overlap and no subnet.
            Row::Withheld(_) => {}
        }
    }

    fn change_zone(&mut self, id: RowId, change: impl FnOnce(&mut ZoneRows)) {
        let zone = self.zones.entry(id).or_default();
        change(zone);
        (zone.summary, zone.offer) = (None, None);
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
                _ => Arc::new(summarize(self, id, rows, SUMMARY_SUBNETS, None)),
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
        Some(summarize(self, id, self.zones.get(&id)?, usize::MAX, None))
    }

    /// Returns a registered zone with only its ports and its first subnets on one switch. `None` if it has neither.
    pub fn zone_on(&self, name: &str, switch: &str) -> Option<Zone> {
        let id = self.zone_id(name)?;
        let zone = summarize(
            self,
            id,
            self.zones.get(&id)?,
            SUMMARY_SUBNETS,
            Some(switch),
        );
        (!zone.ports.is_empty() || zone.subnet_count > 0).then_some(zone)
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

    /// Returns a row that is no route.
    pub fn row(&self, id: RowId) -> Option<&Row> {
        self.rows.get(&id)
    }

    /// Returns whether the northbound database asks the zones for tunnel keys that VXLAN can carry.
    pub fn has_vxlan_mode(&self) -> bool {
        self.vxlan_modes > 0
    }

    /// Returns whether the northbound database has a transit switch or router.
    pub fn has_switch(&self, name: &str) -> bool {
        self.switches.is_wanted(name)
    }

    /// Returns whether the northbound database is known to have no transit switch or router.
    pub fn has_no_switch(&self) -> bool {
        !self.is_northbound_unknown && self.switches.is_empty()
    }

    /// Returns the switches that only the southbound database has, with the number of their ports.
    pub fn missing_switches(&self) -> impl Iterator<Item = (&str, usize)> {
        self.switches.without_switch()
    }

    /// Returns whether any switch of the northbound database has a datapath.
    pub fn has_datapaths(&self) -> bool {
        self.switches
            .wanted()
            .any(|it| self.switches.datapaths(it).next().is_some())
    }

    pub fn switches_without_datapath(&self) -> Vec<String> {
        self.switches
            .without_datapath()
            .map(str::to_owned)
            .collect()
    }

    /// Computes the offer of each zone whose rows have changed.
    pub fn update_offers(&mut self) {
        for zone in self.zones.values_mut().filter(|zone| zone.offer.is_none()) {
            let routes = zone.routes.iter().filter_map(|id| self.routes.get(id));
            zone.offer = Some(Offer::new(routes));
        }
    }

    /// Returns the transit switches and routers by name.
    pub fn switches(&self) -> Vec<Switch> {
        self.switches.summaries()
    }
}
