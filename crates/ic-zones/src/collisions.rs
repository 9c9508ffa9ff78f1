//! Finds names and addresses that a zone uses internally, and that collide with those of other zones.
//!
//! `ovn-ic` copies the ports and gateways of all other zones in one transaction per database. If one of the copies
//! violates a unique index, none of `ovn-ic`'s changes to that database take effect any more. After OVN 26.09,
//! it skips a switch port whose name is taken, and then writes nothing that the server could see.

use std::collections::{BTreeMap, HashMap, HashSet};

use ic_view::finding::{column_argument, tool_argument};
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Platform};

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::interconnection::TransitPort;
use crate::zone::{SwitchPort, Zone};

impl Evidence {
    pub(crate) fn collisions(&self, zone: &Zone) -> Vec<Fault> {
        let mut faults = self.port_collisions(zone);
        let mut add = |other: &str, what: Text, change: &str| {
            faults.push(collision(zone, other, what, change));
        };
        let nodes = zone.southbound.chassis.iter().filter(|it| !it.is_remote);
        let by_name: HashSet<&String> = nodes.clone().map(|it| &it.name).collect();
        let tunnels = nodes.flat_map(|node| node.tunnels.iter().map(move |it| (it, node)));
        let by_tunnel: HashMap<_, _> = tunnels.collect();
        for gateway in self
            .interconnection
            .gateways
            .iter()
            .filter(|it| it.zone != zone.name)
        {
            let same = gateway
                .tunnels
                .iter()
                .find_map(|it| by_tunnel.get_key_value(it));
            if let Some(((_, address), node)) = same {
                let what = text!(
                    "node {:name} has the tunnel address {:address}, as has gateway {:name} of {:name}",
                    node.host,
                    address,
                    gateway.host,
                    gateway.zone
                );
                add(&gateway.zone, what, "tunnel address");
            } else if by_name.contains(&gateway.chassis) {
                let what = text!(
                    "a node has the chassis name {:name}, as has a gateway of {:name}",
                    gateway.chassis,
                    gateway.zone
                );
                add(&gateway.zone, what, "`system-id`");
            }
        }
        faults.extend(self.duplicate_switches(zone));
        faults
    }

    /// Finds the ports of switches and routers that have the name of another zone's port on a transit switch.
    fn port_collisions(&self, zone: &Zone) -> Vec<Fault> {
        let mut faults = Vec::new();
        let router_ports: HashSet<&String> = zone.router_ports().map(|(_, it)| &it.name).collect();
        for port in &self.interconnection.ports {
            if port.zone == zone.name {
                continue;
            }
            let fault = |place: Text| {
                let what = text!(
                    "{} has a port {:name}, which is also the name of the port of {:name} on {:name}",
                    place,
                    port.name,
                    port.zone,
                    port.switch
                );
                collision(zone, &port.zone, what, "name")
            };
            let inner = zone.ports.get(&port.name);
            match inner.and_then(|inner| Some((inner, zone.switches.get(inner.switch)?))) {
                Some((inner, switch)) if *switch != port.switch || !is_copy(inner, port) => {
                    let mut fault = fault(text!("switch {:name}", switch));
                    let is_bindable = matches!(inner.kind.as_str(), "router" | "switch");
                    if is_bindable && self.interconnection.switch_keys.contains_key(switch) {
                        fault.symptoms = &[FindingKind::NoPort];
                        fault.nbctl = self.rename(zone, &port.name, inner);
                    }
                    faults.push(fault);
                }
                _ if router_ports.contains(&port.name) => faults.push(fault("a router".into())),
                _ => {}
            }
        }
        faults
    }

    /// Returns the command that gives a router's port on a transit switch a name of its own. `None` if a controller
    /// chooses the name, or if the router has got a second port meanwhile.
    fn rename(&self, zone: &Zone, name: &str, port: &SwitchPort) -> Option<String> {
        let ports = zone.ports.values();
        let attached = ports.filter(|other| other.router_port == port.router_port);
        if port.kind != "router" || attached.count() > 1 || zone.platform() == Platform::KubeOvn {
            return None;
        }
        let new = format!("{name}-{}", zone.name);
        let is_taken = zone.ports.contains_key(&new)
            || zone.router_ports().any(|(_, other)| other.name == new)
            || self
                .interconnection
                .ports
                .iter()
                .any(|other| other.name == new);
        let (old, new) = (tool_argument(name), column_argument("name", &new));
        (!is_taken).then(|| format!("set Logical_Switch_Port {old} {new}"))
    }

    /// Finds the switches that have the name of a transit switch besides the one that `ovn-ic` has created.
    fn duplicate_switches(&self, zone: &Zone) -> Vec<Fault> {
        let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
        for name in &zone.switches {
            if self.interconnection.switch_keys.contains_key(name) {
                *counts.entry(name).or_default() += 1;
            }
        }
        let duplicates = counts.into_iter().filter(|(_, count)| *count > 1);
        let faults = duplicates.map(|(name, count)| {
            let what = text!("{} switches are named {:name}, as is a transit switch", count, name);
            let remedy = text!(
                "Keep the switch that has `other_config:interconn-ts` and the ports of the other zones, and rename or \
                 delete the others by their UUIDs. Until then, commands that name the switch fail, and a controller \
                 may connect the router to the wrong one."
            );
            let mut fault = Fault::new(Kind::Collision, &zone.name, what, remedy);
            let condition = column_argument("name", name);
            fault.nbctl = Some(format!("find Logical_Switch {condition}"));
            fault
        });
        faults.collect()
    }
}

fn collision(zone: &Zone, other: &str, what: Text, change: &str) -> Fault {
    let remedy = text!(
        "Give one of the two a different {}. Until then, {:name} misses some or all changes from other zones.",
        change,
        zone.name
    );
    let mut fault = Fault::new(Kind::Collision, &zone.name, what, remedy);
    fault.zones.push(other.to_owned());
    fault
}

/// Returns whether `ovn-ic` has created a port for the binding of the same name on the same switch.
fn is_copy(inner: &SwitchPort, binding: &TransitPort) -> bool {
    match inner.kind.as_str() {
        "remote" => true,
        // All zones have a port from `tsp-add` without a chassis. The options of a port without a type are not read.
        "" => binding.gateway.is_none(),
        _ => inner.is_from_tsp,
    }
}
