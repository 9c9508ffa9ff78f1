//! The southbound [`Listing`] with parsed addresses, and lookups by name.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use ic_addresses::{Mac, PortAddresses, route_prefix};
use ic_rows::listing::{ListedZone, Listing};
use ic_rows::routes::Origin;
use ic_rows::row::{Row, RowChange, RowId};
use ic_rows::switches::ROUTER_PORT;
use ipnet::IpNet;

/// A gateway chassis.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gateway {
    pub zone: String,
    pub chassis: String,
    /// The host name, or the chassis name if it has none.
    pub host: String,
    /// The type and the address of each tunnel.
    pub tunnels: Vec<(String, IpAddr)>,
}

/// A zone's port on a transit switch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransitPort {
    pub zone: String,
    pub name: String,
    pub switch: String,
    pub key: i64,
    /// `None` if the row has none.
    pub mac: Option<Mac>,
    pub networks: Vec<IpNet>,
    /// The chassis name of its gateway. `None` if it is not bound.
    pub gateway: Option<String>,
    /// Whether it is known to be a router's. Any other port, such as that of a VM, need not answer an echo.
    pub is_router: bool,
}

/// A route that a zone advertises.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    pub zone: String,
    pub switch: String,
    /// Empty for the main route table.
    pub table: String,
    pub prefix: IpNet,
    pub next_hop: IpAddr,
    pub origin: Origin,
    /// Its `ic-route-tag`. Empty if it has none.
    pub tag: String,
    /// Whether the guard hides it from other zones.
    pub is_withheld: bool,
}

impl Offer {
    /// Returns whether it is a subnet of the zone's router.
    pub fn is_connected(&self) -> bool {
        self.origin == Origin::Connected
    }
}

/// The rows that can be read. The view has findings about the others.
#[derive(Debug, Default)]
pub struct Interconnection {
    pub zones: Vec<String>,
    pub gateways: Vec<Gateway>,
    /// Sorted by zone and switch.
    pub ports: Vec<TransitPort>,
    /// The zone and the router's name for each port of a transit router. Its row does not name a gateway.
    pub transit_router_ports: Vec<(String, String)>,
    pub offers: Vec<Offer>,
    /// The tunnel key of each transit switch.
    pub switch_keys: HashMap<String, i64>,
    /// The tunnel keys of the transit routers. The southbound database does not have their names.
    pub router_keys: HashSet<i64>,
    /// The UDP port of each tunnel that sets one, by type and address.
    pub udp_ports: HashMap<(String, IpAddr), u16>,
    /// The keys of accepted findings, each with its stored value.
    pub acceptances: Vec<(String, String)>,
}

impl Interconnection {
    /// Reads the rows of the southbound database.
    pub fn new(changes: &[RowChange]) -> Interconnection {
        let listing = Listing::new(changes.iter(), false);
        let switches = listing.switches.iter().filter(|it| it.kind == "switch");
        let keys = switches.filter_map(|it| Some((it.name.clone(), *it.tunnel_keys.first()?)));
        let routers = listing.switches.iter().filter(|it| it.kind == "router");
        let mut all = Interconnection {
            switch_keys: keys.collect(),
            router_keys: routers
                .flat_map(|router| router.tunnel_keys.clone())
                .collect(),
            acceptances: listing.acceptances,
            ..Interconnection::default()
        };
        for zone in listing.zones {
            all.add_zone(zone);
        }
        all.ports
            .retain(|it| all.switch_keys.contains_key(&it.switch));
        all.gateways.sort_by(|a, b| a.chassis.cmp(&b.chassis));
        all.offers
            .sort_by(|a, b| (&a.zone, a.prefix, a.next_hop).cmp(&(&b.zone, b.prefix, b.next_hop)));
        all
    }

    /// Reads only the ports and gateways that all zones see. A publisher and a server then agree on the paths.
    pub fn of_published_ports(rows: impl Iterator<Item = (RowId, Row)>) -> Interconnection {
        let rows = rows.filter(|(_, row)| !matches!(row, Row::Withheld(_) | Row::Route { .. }));
        Interconnection::new(&Vec::from_iter(rows.map(|(id, row)| (id, Some(row)))))
    }

    fn add_zone(&mut self, zone: ListedZone) {
        for gateway in zone.gateways {
            let mut tunnels = Vec::new();
            for tunnel in gateway.tunnels {
                let Ok(ip) = tunnel.ip.parse() else { continue };
                let udp_port = tunnel.udp_port.map(|it| ((tunnel.kind.clone(), ip), it));
                self.udp_ports.extend(udp_port);
                tunnels.push((tunnel.kind, ip));
            }
            let host = Some(gateway.hostname).filter(|it| !it.is_empty());
            self.gateways.push(Gateway {
                zone: zone.name.clone(),
                host: host.unwrap_or_else(|| gateway.name.clone()),
                chassis: gateway.name,
                tunnels,
            });
        }
        for port in zone.ports {
            if port.kind.as_deref() == Some(ROUTER_PORT) {
                self.transit_router_ports
                    .push((zone.name.clone(), port.switch));
                continue;
            }
            let addresses = PortAddresses::new(&port.address);
            let hosts = addresses.bare.into_iter().map(IpNet::from);
            self.ports.push(TransitPort {
                zone: zone.name.clone(),
                name: port.name,
                switch: port.switch,
                key: port.tunnel_key,
                mac: addresses.mac,
                networks: addresses.networks.into_iter().chain(hosts).collect(),
                gateway: port.gateway.filter(|it| !it.is_empty()),
                is_router: port.is_router,
            });
        }
        self.offers.extend(zone.routes.into_iter().filter_map(|it| {
            Some(Offer {
                zone: zone.name.clone(),
                switch: it.switch,
                table: it.route_table,
                prefix: route_prefix(&it.prefix)?,
                next_hop: it.next_hop.parse().ok()?,
                origin: it.kind,
                tag: it.tag,
                is_withheld: it.withheld,
            })
        }));
        self.zones.push(zone.name);
    }

    /// Returns the ports of a zone.
    pub fn ports_of<'a>(&'a self, zone: &'a str) -> impl Iterator<Item = &'a TransitPort> {
        let first = self.ports.partition_point(|it| it.zone.as_str() < zone);
        self.ports[first..]
            .iter()
            .take_while(move |it| it.zone == zone)
    }

    /// Returns the gateway that a port is bound to.
    pub fn gateway(&self, port: &TransitPort) -> Option<&Gateway> {
        let chassis = port.gateway.as_ref()?;
        let place = self.gateways.binary_search_by(|it| it.chassis.cmp(chassis));
        self.gateways.get(place.ok()?)
    }

    /// Returns the port of a switch that has an address.
    pub fn port_at(&self, switch: &str, address: IpAddr) -> Option<&TransitPort> {
        let has_it = |port: &&TransitPort| port.networks.iter().any(|it| it.addr() == address);
        self.ports
            .iter()
            .filter(|it| it.switch == switch)
            .find(has_it)
    }

    /// Returns whether each port of a switch has addresses in its row, so that no port has any other one.
    pub(crate) fn knows_all_addresses(&self, switch: &str) -> bool {
        let mut ports = self.ports.iter().filter(|it| it.switch == switch);
        ports.all(|it| !it.networks.is_empty())
    }

    /// Returns the longest route of other zones to an address, on the switches of a zone.
    pub fn best_offer(&self, zone: &str, address: IpAddr) -> Option<&Offer> {
        let offers = self.offers.iter().filter(|it| {
            it.prefix.contains(&address)
                && it.zone != zone
                && !it.is_withheld
                && self.ports_of(zone).any(|port| port.switch == it.switch)
        });
        offers.max_by_key(|it| (it.prefix.prefix_len(), it.origin.rank()))
    }

    /// Returns the subnets that a zone advertises as its own.
    pub(crate) fn subnets_of<'a>(&'a self, zone: &'a str) -> impl Iterator<Item = IpNet> {
        let connected = self.offers_of(zone).filter(|it| it.is_connected());
        connected.map(|it| it.prefix)
    }

    /// Returns the routes that a zone advertises, including withheld ones.
    pub(crate) fn offers_of<'a>(&'a self, zone: &'a str) -> impl Iterator<Item = &'a Offer> {
        self.offers.iter().filter(move |it| it.zone == zone)
    }
}

#[cfg(test)]
mod tests {
    use ic_rows::listing::ListedPort;

    use super::*;

    #[test]
    fn port_addresses_may_be_separated_by_commas() {
        let port = ListedPort {
            name: "ts-az1".into(),
            switch: "ts".into(),
            kind: None,
            gateway: None,
            chassis: None,
            tunnel_key: 1,
            address: "02:00:00:00:00:01 169.254.100.1/24,fd00::1/112 10.0.0.1".into(),
            is_router: true,
        };
        let mut all = Interconnection::default();
        all.add_zone(ListedZone {
            ports: vec![port],
            ..ListedZone::default()
        });
        let networks: Vec<_> = all.ports[0].networks.iter().map(IpNet::to_string).collect();
        assert_eq!(networks, ["169.254.100.1/24", "fd00::1/112", "10.0.0.1/32"]);
    }
}
