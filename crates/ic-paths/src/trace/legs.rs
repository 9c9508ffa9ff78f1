//! Describes one step of a trace: its route, its switch and its tunnel.

use ic_rows::routes::{HopFault, Origin};
use ic_view::text::{Text, text};
use ic_view::unseen;
use ic_view::view::{Check, Leg, Link, LinkKind};

use super::wording::network_text;
use crate::analysis::Analysis;
use crate::links::{GatewayFault, MAX_VXLAN_KEY, SwitchFault, common_tunnel};
use crate::rival_routes::Rivalry;
use crate::topology::{TransitGateway, TransitPort};
use crate::walk::{Fault, Step};

impl Analysis {
    /// Returns the links of a step, up to the first one that is missing.
    pub(crate) fn leg(&self, step: &Step) -> Leg {
        let entrance = &step.entrance;
        let mut links = Vec::new();
        let mut add = |kind, is_missing, text| {
            links.push(Link {
                kind,
                is_missing,
                text,
                since: None,
            })
        };
        let broken = step.fault.map(link_of);
        add(LinkKind::Route, false, route_text(step));
        if let Some(to) = step.to.filter(|_| broken != Some(LinkKind::Route)) {
            if broken != Some(LinkKind::Switch) {
                let text = text!(
                    "{:name}, from port {:name}",
                    entrance.switch,
                    step.from.name
                );
                add(
                    LinkKind::Switch,
                    false,
                    text!("{} to port {:name}", text, to.name),
                );
            }
            if let Some(text) = self.tunnel_text(step).filter(|_| broken.is_none()) {
                add(LinkKind::Tunnel, false, text);
            }
        }
        if let Some(fault) = step.fault {
            add(link_of(fault), true, self.fault_texts(step, fault).1);
        }
        Leg {
            from: self.zone_name(step.from.zone),
            to: self.zone_name(step.zone),
            prefix: step.prefix.to_string(),
            next_hop: entrance.next_hop.to_string(),
            origin: step.origin.map(|origin| origin.name().to_owned()),
            route_table: entrance.table.clone(),
            tag: entrance.tag.clone(),
            switch: entrance.switch.clone(),
            links,
            tunnel_state: None,
        }
    }

    fn tunnel_text(&self, step: &Step) -> Option<Text> {
        let from = self.topology.gateway(step.from).ok()?;
        let to = self.topology.gateway(step.to?).ok()?;
        let (kind, source, destination) = common_tunnel(from, to)?;
        Some(text!(
            "{:name}, {:name} {:address} to {:name} {:address}",
            kind,
            from.host,
            source,
            to.host,
            destination
        ))
    }

    /// Returns the command that sends packets through the tunnel of a step.
    pub(crate) fn tunnel_check(&self, step: &Step) -> Option<Check> {
        let gateway = self.topology.gateway(step.from).ok()?;
        Some(unseen::ping(
            &gateway.host,
            Some(&self.zone_name(step.zone)),
        ))
    }

    /// Returns a missing link as the end of the headline, and as a line of its own.
    pub(crate) fn fault_texts(&self, step: &Step, fault: Fault) -> (Text, Text) {
        let (from, to) = (self.zone_text(step.from.zone), self.zone_text(step.zone));
        let hop = || text!("{:address}", step.entrance.next_hop);
        let switch = || text!("{:name}", step.entrance.switch);
        let port = |port: &TransitPort| text!("port {:name}", port.name);
        match fault {
            Fault::Overlap(Rivalry {
                zone,
                inner,
                owner,
                outer,
                ..
            }) => {
                let mut zones = [zone, owner];
                zones.sort_by_key(|zone| ic_view::name_order::OrderedName(self.zone_name(*zone)));
                let both = text!(
                    "{} and {}",
                    self.zone_text(zones[0]),
                    self.zone_text(zones[1])
                );
                if inner == outer {
                    let line = text!("{} advertises it too", self.zone_text(owner));
                    return (text!("{} both advertise {:address}", both, inner), line);
                }
                let line = text!(
                    "{} of {} lies within {} of {}",
                    network_text(inner),
                    self.zone_text(zone),
                    network_text(outer),
                    self.zone_text(owner)
                );
                (text!("subnets of {} overlap", both), line)
            }
            Fault::Table => (
                text!(
                    "the routes are in route tables where {} advertises nothing",
                    from
                ),
                text!(
                    "{} does not appear to use that table: it advertises no route in it",
                    from
                ),
            ),
            Fault::Hop(HopFault::Unknown) => (
                text!("the route of {} does not point to any of its ports", to),
                text!(
                    "{} has no port on {} with the address {}",
                    to,
                    switch(),
                    hop()
                ),
            ),
            Fault::Hop(HopFault::LinkLocal) => (
                text!("the port of {} has no IPv6 address", to),
                "no zone learns a route with a link-local next hop".into(),
            ),
            Fault::Family | Fault::Network => {
                let own: Vec<String> = step
                    .from
                    .addresses
                    .networks
                    .iter()
                    .map(ToString::to_string)
                    .collect();
                let line = if own.is_empty() {
                    text!("{} has no address", port(step.from))
                } else {
                    text!(
                        "{} has {:address}, and {} is outside that port's networks",
                        port(step.from),
                        own.join(", "),
                        hop()
                    )
                };
                (
                    text!("their ports on {} are in different networks", switch()),
                    line,
                )
            }
            Fault::Exit(exit) => (
                text!(
                    "the router of {} uses the same network on {} and {:name}",
                    from,
                    switch(),
                    exit.switch
                ),
                text!("packets for {} may leave through {}", hop(), port(exit)),
            ),
            Fault::LongKey(key) => (
                text!("vxlan cannot carry the tunnel key of {}", switch()),
                text!("vxlan carries keys up to {}, not {}", MAX_VXLAN_KEY, key),
            ),
            Fault::Clash(clash, own, other) => (
                text!(
                    "two ports on {} have {:address}",
                    switch(),
                    clash.to_string()
                ),
                text!(
                    "{} and {} both have {:address}",
                    port(own),
                    port(other),
                    clash.to_string()
                ),
            ),
            Fault::Switch(fault) => {
                let line = text!(
                    "{}{}",
                    switch(),
                    match fault {
                        SwitchFault::Deleted => " is missing from the northbound database",
                        SwitchFault::NoDatapath => " has no datapath",
                        SwitchFault::SeveralDatapaths => " has several datapaths",
                        SwitchFault::KeyTwice => " shares its tunnel key with another datapath",
                    }
                );
                (text!("transit switch {}", line), line)
            }
            Fault::Gateway(fault, own) => {
                let bound = text!("{} is ", port(own));
                let line = match (fault, &own.chassis) {
                    (GatewayFault::Unknown, Some(chassis)) => text!(
                        "{}bound to {:name}, which is not a gateway of its zone",
                        bound,
                        chassis
                    ),
                    _ => text!("{}not bound to a gateway", bound),
                };
                (
                    text!("the port of {} has no gateway", self.zone_text(own.zone)),
                    line,
                )
            }
            Fault::Tunnel => {
                let ports = [Some(step.from), step.to].into_iter().flatten();
                let gateways = ports.filter_map(|port| self.topology.gateway(port).ok());
                let line = gateways
                    .map(|it| it.tunnels_text())
                    .reduce(|a, b| text!("{}, but {}", a, b));
                (
                    "their gateways have incompatible tunnel settings".into(),
                    line.unwrap_or_default(),
                )
            }
        }
    }
}

impl TransitGateway {
    /// Returns `az1-gw has geneve 192.168.42.145`.
    pub fn tunnels_text(&self) -> Text {
        let tunnels = self.tunnels.iter().take(4);
        let tunnels = tunnels.map(|(kind, address)| text!("{:name} {:address}", kind, address));
        let tunnels = tunnels.reduce(|a, b| text!("{} and {}", a, b));
        text!(
            "{:name} uses {}",
            self.host,
            tunnels.unwrap_or_else(|| "no tunnel".into())
        )
    }
}

fn link_of(fault: Fault) -> LinkKind {
    match fault {
        Fault::Overlap(_) | Fault::Table | Fault::Hop(_) => LinkKind::Route,
        Fault::Family | Fault::Network | Fault::Exit(_) | Fault::Clash(..) | Fault::Switch(_) => {
            LinkKind::Switch
        }
        Fault::Gateway(..) | Fault::Tunnel | Fault::LongKey(_) => LinkKind::Tunnel,
    }
}

fn route_text(step: &Step) -> Text {
    let hop = step.entrance.next_hop.to_string();
    let Some(origin) = step.origin else {
        return text!("{:address} is on the switch itself", hop);
    };
    let text = text!("{:address} via {:address}", step.prefix, hop);
    let text = match origin {
        Origin::Connected => text,
        Origin::Static => text!("{}, static", text),
        Origin::Overriding => text!("{}, static with `override-connected`", text),
        Origin::Dynamic => text!("{}, dynamic", text),
        Origin::LoadBalancer => text!("{}, load balancer", text),
    };
    let text = match step.entrance.table.as_str() {
        "" => text,
        table => text!("{}, in table {:name}", text, table),
    };
    match step.entrance.tag.as_str() {
        "" => text,
        tag => text!("{}, tag {:name}", text, tag),
    }
}
