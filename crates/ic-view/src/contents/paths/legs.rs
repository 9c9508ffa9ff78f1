//! Puts a step into words: its route, its switch and its tunnel.

use super::links::{GatewayFault, HopFault, MAX_VXLAN_KEY, SwitchFault, common_tunnel};
use super::topology::{TransitGateway, TransitPort};
use super::walk::{Fault, Step};
use super::wording::network_text;
use crate::contents::Contents;
use crate::contents::routes::Origin;
use crate::text::Text;
use crate::unseen::{self, TunnelEnds};
use crate::view::{Check, Leg, Link, LinkKind, Platform};

impl Contents {
    /// Returns the links of a step, up to the first one that is missing.
    pub(super) fn leg(&self, step: &Step) -> Leg {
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
                let text = Text::new()
                    .name(&entrance.switch)
                    .plain(", from port ")
                    .name(&step.from.name);
                add(
                    LinkKind::Switch,
                    false,
                    text.plain(" to port ").name(&to.name),
                );
            }
            if let Some(tunnel) = self.tunnel(step).filter(|_| broken.is_none()) {
                let text = Text::new()
                    .name(tunnel.kind)
                    .plain(", ")
                    .name(tunnel.from.0)
                    .plain(" ");
                let text = text
                    .address(tunnel.from.1.to_string())
                    .plain(" to ")
                    .name(tunnel.to.0);
                add(
                    LinkKind::Tunnel,
                    false,
                    text.plain(" ").address(tunnel.to.1.to_string()),
                );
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
            switch: entrance.switch.clone(),
            links,
        }
    }

    fn tunnel<'a>(&'a self, step: &Step) -> Option<TunnelEnds<'a>> {
        let (from, to) = (
            self.topology.gateway(step.from).ok()?,
            self.topology.gateway(step.to?).ok()?,
        );
        let (kind, source, destination) = common_tunnel(from, to)?;
        Some(TunnelEnds {
            kind,
            from: (&from.host, source),
            to: (&to.host, destination),
        })
    }

    /// Returns the commands that show what the rows do not show of a step.
    pub(super) fn checks(&self, step: &Step) -> Vec<Check> {
        let mut checks = self.route_checks(step);
        checks.extend(self.tunnel(step).iter().flat_map(unseen::tunnel_checks));
        checks
    }

    /// Returns the commands that show whether the router has learned the route of a step.
    pub(super) fn route_checks(&self, step: &Step) -> Vec<Check> {
        let zone = step.from.zone;
        let platform = self
            .zones
            .get(&zone)
            .map_or(Platform::Unknown, |rows| self.platform(rows));
        unseen::route_checks(&self.zone_name(zone), platform, &step.from.router)
    }

    /// Returns a missing link as the end of the headline, and as a line of its own.
    pub(super) fn fault_texts(&self, step: &Step, fault: Fault) -> (Text, Text) {
        let (from, to) = (self.zone_text(step.from.zone), self.zone_text(step.zone));
        let hop = || Text::new().address(step.entrance.next_hop.to_string());
        let switch = || Text::new().name(&step.entrance.switch);
        let port = |port: &TransitPort| Text::from("port ").name(&port.name);
        match fault {
            Fault::Overlap {
                zone,
                inner,
                owner,
                outer,
            } => {
                let mut zones = [zone, owner];
                zones.sort_by_key(|zone| crate::contents::OrderedName(self.zone_name(*zone)));
                let both = self
                    .zone_text(zones[0])
                    .plain(" and ")
                    .append(self.zone_text(zones[1]));
                if inner == outer {
                    let line = self.zone_text(owner).plain(" advertises it too");
                    return (
                        both.plain(" both advertise ").address(inner.to_string()),
                        line,
                    );
                }
                let line = network_text(inner)
                    .plain(" of ")
                    .append(self.zone_text(zone))
                    .plain(" lies within ");
                let line = line
                    .append(network_text(outer))
                    .plain(" of ")
                    .append(self.zone_text(owner));
                (
                    Text::from("subnets of ").append(both).plain(" overlap"),
                    line,
                )
            }
            Fault::Table => (
                Text::from("its routes are in route tables, and ")
                    .append(from.clone())
                    .plain(" advertises none in them"),
                from.plain(" is not seen to use that table: it advertises no route in it"),
            ),
            Fault::Hop(HopFault::Unknown) => (
                Text::from("the route of ")
                    .append(to.clone())
                    .plain(" leads to none of its ports"),
                Text::from("no port of ")
                    .append(to)
                    .plain(" on ")
                    .append(switch())
                    .plain(" has ")
                    .append(hop()),
            ),
            Fault::Hop(HopFault::LinkLocal) => (
                Text::from("the port of ")
                    .append(to)
                    .plain(" has no IPv6 address"),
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
                let line = match own.is_empty() {
                    true => port(step.from).plain(" has no address"),
                    false => port(step.from)
                        .plain(" has ")
                        .address(own.join(", "))
                        .plain(", which does not contain ")
                        .append(hop()),
                };
                (
                    Text::from("their ports on ")
                        .append(switch())
                        .plain(" are in different networks"),
                    line,
                )
            }
            Fault::Exit(exit) => (
                Text::from("the router of ")
                    .append(from)
                    .plain(" has one network on ")
                    .append(switch())
                    .plain(" and ")
                    .name(&exit.switch),
                Text::from("packets for ")
                    .append(hop())
                    .plain(" may leave through ")
                    .append(port(exit)),
            ),
            Fault::LongKey(key) => (
                Text::from("vxlan cannot carry the tunnel key of ").append(switch()),
                Text::new().plain(format!(
                    "vxlan carries keys up to {MAX_VXLAN_KEY}, not {key}"
                )),
            ),
            Fault::Clash(clash, own, other) => (
                Text::from("two ports on ")
                    .append(switch())
                    .plain(" have ")
                    .address(clash.to_string()),
                port(own)
                    .plain(" and ")
                    .append(port(other))
                    .plain(" both have ")
                    .address(clash.to_string()),
            ),
            Fault::Switch(fault) => {
                let line = switch().plain(match fault {
                    SwitchFault::Deleted => " is missing in the northbound database",
                    SwitchFault::NoDatapath => " has no datapath",
                    SwitchFault::SeveralDatapaths => " has several datapaths",
                    SwitchFault::KeyTwice => " has the tunnel key of another datapath",
                });
                (Text::from("transit switch ").append(line.clone()), line)
            }
            Fault::Gateway(fault, own) => {
                let bound = port(own).plain(" is bound to ");
                let line = match (fault, &own.chassis) {
                    (GatewayFault::Unknown, Some(chassis)) => bound
                        .name(chassis)
                        .plain(", which is not a gateway of its zone"),
                    _ => bound.plain("no gateway"),
                };
                (
                    Text::from("the port of ")
                        .append(self.zone_text(own.zone))
                        .plain(" has no gateway"),
                    line,
                )
            }
            Fault::Tunnel => {
                let ports = [Some(step.from), step.to].into_iter().flatten();
                let gateways = ports.filter_map(|port| self.topology.gateway(port).ok());
                let line = gateways
                    .map(|it| it.tunnels_text())
                    .reduce(|a, b| a.plain(", but ").append(b));
                (
                    "their gateways have no tunnel in common".into(),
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
        let tunnels = tunnels.map(|(kind, address)| {
            Text::new()
                .name(kind)
                .plain(" ")
                .address(address.to_string())
        });
        let tunnels = tunnels.reduce(|a, b| a.plain(" and ").append(b));
        Text::new()
            .name(&self.host)
            .plain(" has ")
            .append(tunnels.unwrap_or_else(|| "no tunnel".into()))
    }
}

fn link_of(fault: Fault) -> LinkKind {
    match fault {
        Fault::Overlap { .. } | Fault::Table | Fault::Hop(_) => LinkKind::Route,
        Fault::Family | Fault::Network | Fault::Exit(_) | Fault::Clash(..) | Fault::Switch(_) => {
            LinkKind::Switch
        }
        Fault::Gateway(..) | Fault::Tunnel | Fault::LongKey(_) => LinkKind::Tunnel,
    }
}

fn route_text(step: &Step) -> Text {
    let hop = step.entrance.next_hop.to_string();
    let Some(origin) = step.origin else {
        return Text::new().address(hop).plain(" is on the switch itself");
    };
    let text = Text::new()
        .address(step.prefix.to_string())
        .plain(" via ")
        .address(hop);
    let text = match origin {
        Origin::Connected => text,
        Origin::Static => text.plain(", static"),
        Origin::Dynamic => text.plain(", dynamic"),
        Origin::LoadBalancer => text.plain(", load balancer"),
    };
    match step.entrance.table.as_str() {
        "" => text,
        table => text.plain(", in table ").name(table),
    }
}
