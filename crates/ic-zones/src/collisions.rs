//! Finds names and addresses that a zone uses internally, and that collide with those of other zones.
//!
//! `ovn-ic` copies the ports and gateways of all other zones in one transaction per database. If one of the copies
//! violates a unique index, none of `ovn-ic`'s changes to that database take effect any more.

use std::collections::{BTreeMap, HashMap, HashSet};

use ic_view::finding::column_argument;
use ic_view::text::{Text, text};

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::zone::Zone;

impl Evidence {
    pub(crate) fn collisions(&self, zone: &Zone) -> Vec<Fault> {
        let mut faults = Vec::new();
        let mut add = |other: &str, what: Text, change: &str| {
            let remedy = text!(
                "Give one of the two a different {}. Until then, {:name} cannot apply changes from other zones.",
                change,
                zone.name
            );
            let mut fault = Fault::new(Kind::Collision, &zone.name, what, remedy);
            fault.zones.push(other.to_owned());
            faults.push(fault);
        };
        let router_ports: HashSet<&String> = zone.router_ports().map(|(_, it)| &it.name).collect();
        for port in self
            .interconnection
            .ports
            .iter()
            .filter(|it| it.zone != zone.name)
        {
            let inner = zone.ports.get(&port.name);
            let switch = inner.and_then(|it| zone.switches.get(it.switch));
            let place = match switch.filter(|it| **it != port.switch) {
                Some(switch) => text!("switch {:name}", switch),
                None if router_ports.contains(&port.name) => "a router".into(),
                None => continue,
            };
            let what = text!(
                "{} has a port {:name}, which is also the name of the port of {:name} on {:name}",
                place,
                port.name,
                port.zone,
                port.switch
            );
            add(&port.zone, what, "name");
        }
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
