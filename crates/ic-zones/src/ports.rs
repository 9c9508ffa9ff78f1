//! Compares a zone's copies of the transit ports with the interconnection: addresses, tunnel keys and gateways.

use std::collections::HashSet;

use ic_view::text::{Text, text};

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::interconnection::{Gateway, TransitPort};
use crate::zone::Zone;

impl Evidence {
    /// Returns the gateway that the interconnection has for a port.
    pub(crate) fn gateway_of(&self, port: &TransitPort) -> Result<&Gateway, Box<Fault>> {
        self.interconnection.gateway(port).ok_or_else(|| {
            let what = text!("port {:name} is bound to no gateway", port.name);
            let remedy = "Bind the router port to a running gateway chassis.";
            Box::new(Fault::new(Kind::NoGateway, &port.zone, what, remedy.into()))
        })
    }

    /// Returns the fault of a zone that no tunnel leads to, which explains why routes to it are missing.
    pub(crate) fn missing_gateway(&self, zone: &str) -> Option<Fault> {
        let all = &self.interconnection;
        if all.ports_of(zone).any(|it| all.gateway(it).is_some()) {
            return None;
        }
        if let Some(port) = all.ports_of(zone).next() {
            return self.gateway_of(port).err().map(|it| *it);
        }
        let what = if all.gateways.iter().any(|it| it.zone == zone) {
            "no router has a port on a transit switch"
        } else {
            "no node is a gateway"
        };
        let remedy = text!("Run `ovn-ic-db doctor` for the commands that connect the zone.");
        Some(Fault::new(Kind::NoGateway, zone, what.into(), remedy))
    }

    /// Returns why packets for a port are lost, if a zone's southbound database and the interconnection disagree on it.
    pub(crate) fn stale_binding(&self, zone: &Zone, port: &TransitPort) -> Option<Fault> {
        let southbound = &zone.southbound;
        let binding = southbound.stable_binding(&port.name)?;
        if binding.key.is_some_and(|it| it != port.key) {
            let what = text!(
                "port {:name} has another tunnel key than in the interconnection",
                port.name
            );
            let remedy = text!(
                "Check that `ovn-ic` and `ovn-northd` are running in {:name}: both are needed to propagate the key.",
                zone.name
            );
            return Some(Fault::new(Kind::OutOfSync, &zone.name, what, remedy));
        }
        let told = self.interconnection.gateway(port)?;
        let other_gateway = |name: &str| {
            let chassis = southbound.stable_binding(name)?.chassis;
            match chassis.and_then(|it| southbound.chassis.get(it)) {
                Some(chassis) if chassis.name == told.chassis => None,
                Some(chassis) => Some(text!("gateway {:name}", chassis.host)),
                None => Some(Text::from("no gateway")),
            }
        };
        let what = if port.zone == zone.name {
            let (_, own) = zone.router_behind(&port.name)?;
            let mac = southbound.stable_binding(&own.name).and_then(|it| it.mac);
            match mac.zip(port.mac) {
                Some((mac, told)) if mac != told => other_addresses(&own.name),
                _ => text!(
                    "port {:name} is bound to {}, but `ovn-ic` has not told the other zones, which still send to {:name}",
                    port.name,
                    other_gateway(&format!("cr-{}", own.name))?,
                    told.host
                ),
            }
        } else {
            text!(
                "packets for port {:name} of {:name} go to {}, although the port is on {:name}",
                port.name,
                port.zone,
                other_gateway(&port.name)?,
                told.host
            )
        };
        Some(Fault::out_of_sync(&zone.name, what))
    }

    /// Returns the ports of transit switches that differ between the zone and the interconnection.
    pub(crate) fn stale_ports(&self, zone: &Zone) -> Vec<Fault> {
        let mut stale = Vec::new();
        for (port, _, own) in self.attachments(zone) {
            let is_current = port.mac == own.mac
                && port
                    .networks
                    .iter()
                    .all(|it| own.networks.iter().any(|own| own.addr() == it.addr()));
            if port.mac.is_some() && !is_current {
                stale.push(other_addresses(&own.name));
            }
        }
        let switches: HashSet<_> = self
            .attachments(zone)
            .map(|(port, ..)| &port.switch)
            .collect();
        let ports = self
            .interconnection
            .ports
            .iter()
            .filter(|it| switches.contains(&it.switch));
        for port in ports.clone() {
            let what = match zone.ports.get(&port.name) {
                _ if port.zone == zone.name => continue,
                None => "is missing",
                Some(copy) if port.mac.is_some() && copy.mac != port.mac => "has a former address",
                Some(_) => continue,
            };
            stale.push(text!(
                "port {:name} of {:name} {}",
                port.name,
                port.zone,
                what
            ));
        }
        stale
            .into_iter()
            .map(|what| Fault::out_of_sync(&zone.name, what))
            .chain(ports.filter_map(|it| self.stale_binding(zone, it)))
            .collect()
    }
}

fn other_addresses(router_port: &str) -> Text {
    text!(
        "port {:name} has other addresses than other zones are told",
        router_port
    )
}
