//! Groups rows by zone and by switch.

use std::collections::{BTreeMap, HashMap};

use super::{
    ListedGateway, ListedPort, ListedRoute, ListedSwitch, ListedTunnel, ListedZone, Listing,
};
use crate::network::Network;
use crate::routes::Origin;
use crate::row::{Row, RowChange, RowId};

type Rows<'a> = HashMap<RowId, &'a Row>;

impl Listing {
    /// Groups the rows. `has_northbound` is whether they include those of the northbound database.
    pub fn new<'a>(rows: impl Iterator<Item = &'a RowChange>, has_northbound: bool) -> Listing {
        let rows = Rows::from_iter(rows.filter_map(|(id, row)| Some((*id, row.as_ref()?))));
        let zones = zones(&rows);
        let acceptances = rows.values().find_map(|row| match row {
            Row::Acceptances(pairs) => Some(pairs.clone()),
            _ => None,
        });
        Listing {
            switches: switches(&rows, &zones, has_northbound),
            zones,
            acceptances: acceptances.unwrap_or_default(),
            ..Listing::default()
        }
    }
}

/// Returns the registered zones with their rows.
fn zones(rows: &Rows) -> Vec<ListedZone> {
    let mut zones: HashMap<RowId, ListedZone> = HashMap::new();
    let mut requested_chassis: HashMap<&str, &String> = HashMap::new();
    for (id, row) in rows {
        match row {
            Row::Zone { name } => zones.entry(*id).or_default().name.clone_from(name),
            Row::PortRequest { name, chassis, .. } if !chassis.is_empty() => {
                requested_chassis.insert(name, chassis);
            }
            _ => {}
        }
    }
    for row in rows.values() {
        if let Some(zone) = row.zone().and_then(|id| zones.get_mut(&id)) {
            add_row(zone, row, rows, &requested_chassis);
        }
    }
    let mut zones: Vec<ListedZone> = zones.into_values().collect();
    zones.sort_by(|a, b| a.name.cmp(&b.name));
    for zone in &mut zones {
        zone.gateways.sort_by(|a, b| a.name.cmp(&b.name));
        zone.ports
            .sort_by(|a, b| (&a.switch, &a.name).cmp(&(&b.switch, &b.name)));
        zone.routes.sort_by_cached_key(|route| {
            let table = (route.switch.clone(), route.route_table.clone());
            let prefix = (Network::new(&route.prefix), route.prefix.clone());
            (table, prefix, Network::new(&route.next_hop))
        });
    }
    zones
}

fn add_row(
    zone: &mut ListedZone,
    row: &Row,
    rows: &Rows,
    requested_chassis: &HashMap<&str, &String>,
) {
    match row.clone() {
        Row::Gateway {
            chassis,
            host,
            tunnels,
            ..
        } => {
            let mut tunnels: Vec<_> = tunnels.iter().filter_map(|id| tunnel(rows, id)).collect();
            tunnels.sort();
            zone.gateways.push(ListedGateway {
                name: chassis,
                hostname: host,
                tunnels,
            });
        }
        Row::Port {
            name,
            switch,
            kind,
            gateway,
            address,
            key,
            router,
            ..
        } => zone.ports.push(ListedPort {
            // A release that writes no type has no `tsp-add` either. A link to another switch has no addresses.
            is_router: address != "unknown" && (kind.is_none() || !router.is_empty()),
            chassis: requested_chassis.get(name.as_str()).copied().cloned(),
            name,
            switch,
            kind,
            gateway,
            tunnel_key: key,
            address,
        }),
        Row::Route {
            switch,
            table,
            prefix,
            next_hop,
            origin,
            marks,
            ..
        } => zone.routes.push(ListedRoute {
            switch,
            prefix,
            next_hop,
            kind: Origin::new(&origin, &marks),
            origin,
            route_table: table,
            tag: marks.tag,
            withheld: false,
        }),
        Row::Withheld(route) => {
            add_row(zone, &route, rows, requested_chassis);
            if let (Row::Route { .. }, Some(route)) = (&*route, zone.routes.last_mut()) {
                route.withheld = true;
            }
        }
        _ => {}
    }
}

fn tunnel(rows: &Rows, id: &RowId) -> Option<ListedTunnel> {
    let Row::Tunnel {
        kind,
        address,
        udp_port,
    } = rows.get(id)?
    else {
        return None;
    };
    Some(ListedTunnel {
        kind: kind.clone(),
        ip: address.clone(),
        udp_port: udp_port.filter(|port| *port != 0),
    })
}

/// Returns all switches that are configured in the northbound database, have a tunnel key, or have ports or routes.
fn switches(rows: &Rows, zones: &[ListedZone], has_northbound: bool) -> Vec<ListedSwitch> {
    let mut switches: BTreeMap<String, ListedSwitch> = BTreeMap::new();
    let mut change = |name: &str, is_router: bool, change: &dyn Fn(&mut ListedSwitch)| {
        let switch = switches
            .entry(name.to_owned())
            .or_insert_with(|| ListedSwitch {
                name: name.to_owned(),
                kind: "switch",
                wanted: has_northbound.then_some(false),
                tunnel_keys: Vec::new(),
                ports: 0,
                routes: 0,
            });
        if is_router {
            switch.kind = "router";
        }
        change(switch);
    };
    for row in rows.values() {
        match row {
            Row::Switch {
                name, is_router, ..
            } => change(name, *is_router, &|switch| switch.wanted = Some(true)),
            Row::Datapath {
                switch,
                key,
                is_router,
                owner,
            } => {
                // The datapath of a router has no name of its own.
                let name = match owner.and_then(|id| rows.get(&id)) {
                    Some(Row::Switch { name, .. }) if *is_router => name,
                    _ => switch,
                };
                change(name, *is_router, &|switch| {
                    switch.tunnel_keys.push(*key);
                    switch.tunnel_keys.sort_unstable();
                });
            }
            _ => {}
        }
    }
    for zone in zones {
        for port in &zone.ports {
            change(&port.switch, false, &|switch| switch.ports += 1);
        }
        for route in &zone.routes {
            change(&route.switch, false, &|switch| switch.routes += 1);
        }
    }
    switches.into_values().collect()
}
