//! The contents of a zone's southbound database, and the northbound rows that `ovn-northd` has not translated into it.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;

use ic_addresses::{Mac, parse_mac, parse_subnet, route_prefix};
use ic_view::text::text;
use ipnet::IpNet;
use ovsdb::json::{Document, Json};

use crate::fault::{Fault, Kind};
use crate::tables::{SOUTHBOUND, integer, is_on, options, string, strings};
use crate::zone::Zone;

#[derive(Debug, Default)]
pub struct Southbound {
    pub is_read: bool,
    pub chassis: Vec<Chassis>,
    /// The rows of `Port_Binding`, by the port's name.
    bindings: HashMap<String, Binding>,
    /// The tunnel key of each switch and router that has a datapath.
    pub datapath_keys: Vec<i64>,
    pub backlog: BTreeSet<Untranslated>,
    /// The prefixes that the zone's routers have learned by dynamic routing.
    pub dynamic_routes: HashSet<IpNet>,
}

#[derive(Debug)]
pub struct Chassis {
    pub name: String,
    /// The host name, or the chassis name if it has none.
    pub host: String,
    /// Whether `ovn-ic` has made it for a gateway of another zone.
    pub is_remote: bool,
    /// The type and the address of each tunnel.
    pub tunnels: Vec<(String, IpAddr)>,
}

#[derive(Debug)]
pub struct Binding {
    /// A place in [`Southbound::chassis`]. `None` if the port is not bound.
    pub chassis: Option<usize>,
    pub mac: Option<Mac>,
    pub key: Option<i64>,
    version: String,
    /// Whether the row has changed between two readings.
    is_changing: bool,
}

/// A northbound change that the southbound database lacks. Those that say most about lost packets come first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Untranslated {
    Route(IpNet),
    /// A router policy with this match.
    Policy(String),
    Port(String),
    /// The Ethernet address of this port.
    Address(String),
    /// Whatever follows this value of `sb_cfg`.
    Counter(i64),
}

impl Untranslated {
    pub fn fault(&self, zone: &Zone) -> Fault {
        // A switch or router without a key has neither ports nor flows, although `ovn-northd` runs.
        if !matches!(self, Untranslated::Counter(_))
            && let Some(fault) = zone.out_of_keys()
        {
            return fault;
        }
        let change = match self {
            Untranslated::Route(prefix) => text!("the learned route to {:address}", prefix),
            Untranslated::Policy(condition) => {
                text!("the router policy that matches {:code}", condition)
            }
            Untranslated::Port(name) => text!("port {:name}", name),
            Untranslated::Address(name) => text!("the new address of port {:name}", name),
            Untranslated::Counter(_) => text!("the last change of `nb_cfg`"),
        };
        let what = text!(
            "`ovn-northd` has not written {} to the southbound database",
            change
        );
        let remedy = text!(
            "Check that the `ovn-northd` of {:name} is running, can reach both databases, and is neither paused nor overloaded.",
            zone.name
        );
        let remedy = zone.platform().remedy(
            text!("{} It runs in the `ovn-central` pods.", remedy),
            remedy,
        );
        Fault::new(Kind::OutOfSync, &zone.name, what, remedy)
    }
}

impl Southbound {
    /// Returns a port's binding, unless it keeps changing, as when two gateways claim it. The interconnection is read at
    /// another moment, so a comparison would then blame an `ovn-ic` that works.
    pub fn stable_binding(&self, port: &str) -> Option<&Binding> {
        self.bindings.get(port).filter(|it| !it.is_changing)
    }

    pub fn has_binding(&self, port: &str) -> bool {
        self.bindings.contains_key(port)
    }

    pub fn ignore_changes_since(&mut self, earlier: &Southbound) {
        if !earlier.is_read {
            return;
        }
        self.backlog.retain(|it| earlier.backlog.contains(it));
        for (name, binding) in &mut self.bindings {
            binding.is_changing = earlier
                .bindings
                .get(name)
                .is_none_or(|it| it.version != binding.version);
        }
    }
}

impl Zone {
    /// Adds the reply to the request of [`SOUTHBOUND`].
    ///
    /// # Errors
    /// Why it is not the reply of a zone's southbound database.
    pub fn add_southbound(&mut self, reply: &[u8]) -> Result<(), String> {
        let reply = Document::parse(reply).map_err(|error| error.to_string())?;
        let [
            chassis,
            encaps,
            bindings,
            datapaths,
            route_flows,
            policy_flows,
        ] = SOUTHBOUND.rows(reply.root())?;
        let mut tunnels: HashMap<String, Vec<_>> = HashMap::new();
        for row in encaps.elements() {
            let tunnel = string(row, "ip")
                .parse()
                .map(|ip| (string(row, "type"), ip));
            tunnels
                .entry(string(row, "chassis_name"))
                .or_default()
                .extend(tunnel);
        }
        let mut places = HashMap::new();
        for row in chassis.elements() {
            let (name, host) = (string(row, "name"), string(row, "hostname"));
            places.insert(string(row, "_uuid"), self.southbound.chassis.len());
            self.southbound.chassis.push(Chassis {
                host: if host.is_empty() { name.clone() } else { host },
                is_remote: is_on(&options(row, "other_config"), "is-remote"),
                tunnels: tunnels.remove(&name).unwrap_or_default(),
                name,
            });
        }
        for row in bindings.elements() {
            let binding = Binding {
                chassis: places.get(&string(row, "chassis")).copied(),
                mac: strings(row, "mac").find_map(|it| parse_mac(it.split_whitespace().next()?)),
                key: integer(row, "tunnel_key"),
                version: string(row, "_version"),
                is_changing: false,
            };
            self.southbound
                .bindings
                .insert(string(row, "logical_port"), binding);
        }
        self.southbound.datapath_keys = datapaths
            .elements()
            .filter_map(|row| integer(row, "tunnel_key"))
            .collect();
        let dynamic_routes = SOUTHBOUND.optional_rows(reply.root());
        self.southbound.dynamic_routes = dynamic_routes
            .filter_map(|row| route_prefix(&string(row, "ip_prefix")))
            .collect();
        let mut backlog = self.untranslated_ports();
        backlog.extend(self.untranslated_routes(route_flows));
        backlog.extend(self.untranslated_policy(policy_flows));
        backlog.extend(self.lagging_counter.map(Untranslated::Counter));
        (self.southbound.backlog, self.southbound.is_read) = (backlog, true);
        Ok(())
    }

    /// Returns the fault of a zone whose `ovn-northd` is behind.
    pub(crate) fn northd_fault(&self) -> Option<Fault> {
        Some(self.southbound.backlog.first()?.fault(self))
    }

    fn untranslated_ports(&self) -> BTreeSet<Untranslated> {
        let bindings = &self.southbound.bindings;
        let missing = self.ports.keys().filter(|it| !bindings.contains_key(*it));
        let remote = self.ports.iter().filter(|(_, it)| it.kind == "remote");
        let macs = remote
            .map(|(name, it)| (name, it.mac))
            .chain(self.router_ports().map(|(_, it)| (&it.name, it.mac)));
        let changed = macs.filter(|(name, mac)| {
            let bound = bindings.get(*name).and_then(|it| it.mac);
            bound.zip(*mac).is_some_and(|(bound, mac)| bound != mac)
        });
        let changed = changed.map(|(name, _)| Untranslated::Address(name.clone()));
        missing
            .cloned()
            .map(Untranslated::Port)
            .chain(changed)
            .collect()
    }

    /// Returns the learned routes that no router has a flow for. Without any flow, the release may name its stages
    /// differently, so nothing is concluded.
    fn untranslated_routes(&self, flows: Json<'_>) -> Vec<Untranslated> {
        let mut prefixes = HashSet::new();
        for condition in flows.elements().map(|it| string(it, "match")) {
            let words = condition.split([' ', '(', ')']);
            prefixes.extend(words.filter_map(|it| Some(parse_subnet(it).ok()?.trunc())));
        }
        let routers = self
            .routers
            .iter()
            .filter(|it| !it.is_disabled && !prefixes.is_empty());
        let routes = routers.flat_map(|router| {
            // `ovn-northd` ignores a route whose next hop is in none of the router's networks.
            let is_reached = |hop| {
                router
                    .ports
                    .iter()
                    .any(|it| !it.is_disabled && it.has_network_of(hop))
            };
            let missing = router
                .routes
                .iter()
                .filter(|it| it.is_learned && !it.has_bfd && !prefixes.contains(&it.prefix));
            missing.filter(move |it| it.next_hop.is_some_and(is_reached))
        });
        routes.map(|it| Untranslated::Route(it.prefix)).collect()
    }

    /// Returns the first allowing policy that no router has a flow for.
    fn untranslated_policy(&self, flows: Json<'_>) -> Option<Untranslated> {
        let mut conditions = HashSet::new();
        for condition in flows.elements().map(|it| string(it, "match")) {
            // With chains of policies, a flow has a register before the policy's own match.
            let inner = condition
                .split_once('(')
                .and_then(|(_, it)| it.strip_suffix(')'));
            conditions.extend(inner.map(str::to_owned));
            conditions.insert(condition);
        }
        let routers = self
            .routers
            .iter()
            .filter(|it| !it.is_disabled && !conditions.is_empty());
        let missing = routers
            .flat_map(|it| &it.allowing_policies)
            .filter(|it| !conditions.contains(*it));
        missing.min().cloned().map(Untranslated::Policy)
    }
}
