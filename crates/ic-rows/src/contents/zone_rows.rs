//! The rows of a zone, and its summary.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::Ipv4Addr;
use std::sync::Arc;

use ic_addresses::port_addresses;
use ic_view::name_order::{OrderedName, compare_names};
use ic_view::view::{Gateway, Port, Subnet, Zone};
use ipnet::IpNet;

use super::Contents;
use crate::network::{Address, Network};
use crate::routes::{Entrance, Origin, Route};
use crate::row::{Row, RowId};

#[derive(Debug, Default)]
pub struct ZoneRows {
    /// The zone's name. `None` if it is not registered.
    pub name: Option<String>,
    pub gateways: BTreeSet<RowId>,
    pub ports: BTreeSet<RowId>,
    pub routes: BTreeSet<RowId>,
    /// The routes whose prefix cannot be read.
    pub invalid_routes: BTreeSet<RowId>,
    /// The number of its routes through each entrance.
    pub entrances: BTreeMap<Arc<Entrance>, usize>,
    /// What its routes offer, until a row changes.
    pub offer: Option<Offer>,
    /// Number of routes of its `ovn-ic` that name their router.
    pub routes_with_router: usize,
    /// Number of those that do not.
    pub routes_without_router: usize,
    /// The summary of a registered zone, until a row changes.
    pub summary: Option<Arc<Zone>>,
}

impl ZoneRows {
    pub fn is_empty(&self) -> bool {
        self.name.is_none()
            && self.gateways.is_empty()
            && self.ports.is_empty()
            && self.routes.is_empty()
    }
}

/// What the routes of a zone offer to the others.
#[derive(Debug)]
pub struct Offer {
    /// The switches over which it advertises all its subnets, in the main route table.
    pub whole_switches: Vec<String>,
    /// Its first connected subnet.
    pub first_subnet: Option<IpNet>,
    /// The prefixes of identical routes, which a schema without the unique index accepts.
    pub duplicates: BTreeSet<IpNet>,
}

impl Offer {
    pub fn new<'a>(routes: impl Iterator<Item = &'a Route>) -> Offer {
        let (mut all, mut main, mut first_subnet) = (Vec::new(), Vec::new(), None::<IpNet>);
        let mut identities = Vec::new();
        for route in routes {
            all.push(&route.network);
            let Some(prefix) = route.offered_prefix() else {
                continue;
            };
            identities.push((
                route.written.unwrap_or(prefix),
                route.origin,
                &route.entrance,
            ));
            if route.entrance.table.is_empty() {
                main.push((route.entrance.switch.as_str(), prefix));
            }
            if route.origin == Origin::Connected && first_subnet.is_none_or(|it| prefix < it) {
                first_subnet = Some(prefix);
            }
        }
        all.sort_unstable();
        all.dedup();
        main.sort_unstable();
        main.dedup();
        let switches = main.chunk_by(|a, b| a.0 == b.0);
        let whole = switches.filter(|prefixes| prefixes.len() == all.len());
        identities.sort_unstable();
        let repeated = identities.chunk_by(|a, b| a == b).filter(|it| it.len() > 1);
        Offer {
            duplicates: repeated.map(|it| it[0].0).collect(),
            whole_switches: whole.map(|prefixes| prefixes[0].0.to_owned()).collect(),
            first_subnet,
        }
    }
}

/// Returns a summary of a zone, with as many of its subnets as wanted. `only` leaves out the rows of other switches.
pub fn summarize(
    contents: &Contents,
    id: RowId,
    rows: &ZoneRows,
    max_subnets: usize,
    only: Option<&str>,
) -> Zone {
    let is_shown = |switch: &str| only.is_none_or(|only| only == switch);
    let gateways = rows.gateways.iter();
    let mut gateways: Vec<Gateway> = gateways.filter_map(|id| contents.gateway(*id)).collect();
    gateways.sort_by(|a, b| compare_names(&a.host, &b.host).then_with(|| a.cmp(b)));
    let hosts: HashMap<&str, &str> = gateways
        .iter()
        .map(|gateway| (gateway.chassis.as_str(), gateway.host.as_str()))
        .collect();
    let ports = rows.ports.iter().filter(
        |id| matches!(contents.rows.get(*id), Some(Row::Port { switch, .. }) if is_shown(switch)),
    );
    let mut ports: Vec<Port> = ports.filter_map(|id| contents.port(*id)).collect();
    for chassis in ports.iter_mut().filter_map(|port| port.gateway.as_mut()) {
        if let Some(host) = hosts.get(chassis.as_str()) {
            *chassis = (*host).to_owned();
        }
    }
    ports.sort_by(|a, b| compare_names(&a.switch, &b.switch).then_with(|| a.cmp(b)));

    let routes = rows.routes.iter().filter_map(|id| contents.routes.get(id));
    let mut networks: Vec<(&Network, &str)> = routes
        .map(|route| (&route.network, route.entrance.switch.as_str()))
        .filter(|(_, switch)| is_shown(switch))
        .collect();
    networks.sort();
    networks.dedup();
    let mut groups = networks.chunk_by(|a, b| a.0 == b.0);
    let subnets: Vec<Subnet> = groups.by_ref().take(max_subnets).map(subnet).collect();
    Zone {
        id: uuid(id),
        name: rows.name.clone().unwrap_or_default(),
        platform: contents.platform(rows),
        gateways,
        ports,
        subnet_count: subnets.len() + groups.count(),
        subnets,
        ..Zone::default()
    }
}

/// Returns a network with the switches that it is advertised over.
fn subnet(routes: &[(&Network, &str)]) -> Subnet {
    let switches = routes.iter().map(|(_, switch)| (*switch).to_owned());
    let switches: BTreeSet<OrderedName> = switches.map(OrderedName).collect();
    Subnet {
        network: routes.first().map_or_else(String::new, |r| r.0.to_string()),
        switches: switches.into_iter().map(|name| name.0).collect(),
    }
}

impl Contents {
    /// Returns the name of a zone, or the beginning of its UUID if it is not registered.
    pub fn zone_name(&self, id: RowId) -> String {
        let name = self.zones.get(&id).and_then(|rows| rows.name.clone());
        name.unwrap_or_else(|| format!("{:08x}", id >> 96))
    }

    /// Returns the entrances that the routes of a zone name.
    pub fn entrances(&self, zone: RowId) -> impl Iterator<Item = &Entrance> {
        let entrances = self.zones.get(&zone).map(|rows| rows.entrances.keys());
        entrances.into_iter().flatten().map(AsRef::as_ref)
    }

    /// Returns those on one switch, without reading the others.
    pub fn entrances_on(&self, zone: RowId, switch: &str) -> impl Iterator<Item = &Entrance> {
        let lowest = Entrance {
            switch: switch.to_owned(),
            table: String::new(),
            next_hop: Address::Ip(Ipv4Addr::UNSPECIFIED.into()),
            tag: String::new(),
        };
        let rows = self.zones.get(&zone);
        let rest = rows.map(|it| it.entrances.range::<Entrance, _>(lowest..));
        let rest = rest.into_iter().flatten().map(|(entrance, _)| &**entrance);
        rest.take_while(move |it| it.switch == switch)
    }

    pub fn advertises_on(&self, zone: RowId, switch: &str) -> bool {
        self.entrances_on(zone, switch).next().is_some()
    }

    pub fn gateway(&self, id: RowId) -> Option<Gateway> {
        let Some(Row::Gateway {
            chassis,
            host,
            tunnels,
            ..
        }) = self.rows.get(&id)
        else {
            return None;
        };
        let addresses = tunnels.iter().filter_map(|id| self.tunnels.address(*id));
        let addresses: BTreeSet<_> = addresses.collect();
        let types = tunnels.iter().filter_map(|id| match self.rows.get(id)? {
            Row::Tunnel { kind, .. } => Some(kind.clone()),
            _ => None,
        });
        let types: BTreeSet<String> = types.collect();
        Some(Gateway {
            tunnel_types: types.into_iter().collect(),
            host: if host.is_empty() { chassis } else { host }.clone(),
            chassis: chassis.clone(),
            addresses: addresses.into_iter().map(ToString::to_string).collect(),
        })
    }

    /// Returns a port. Its gateway is given by the chassis name.
    pub fn port(&self, id: RowId) -> Option<Port> {
        let Some(Row::Port {
            name,
            switch,
            gateway,
            address,
            ..
        }) = self.rows.get(&id)
        else {
            return None;
        };
        // The port of a transit router has only its MAC address in the southbound database.
        let requested = self.requested_port(name).map_or("", |it| it.networks);
        let addresses = port_addresses(address).chain(port_addresses(requested));
        Some(Port {
            switch: switch.clone(),
            name: name.clone(),
            addresses: addresses.map(|a| a.to_string()).collect(),
            gateway: gateway.clone(),
        })
    }
}

/// Returns a row's UUID as the databases write it.
pub fn uuid(id: RowId) -> String {
    let hex = format!("{id:032x}");
    let parts = [0..8, 8..12, 12..16, 16..20, 20..32];
    let parts = parts.map(|part| hex.get(part).unwrap_or_default());
    parts.join("-")
}
