//! Finds this host among the gateways, and the ports that it can ping.

use std::net::IpAddr;

use ic_view::text::{Text, text};
use ic_zones::interconnection::{Gateway, Interconnection, TransitPort};

use crate::packet::{Encapsulation, Tunnel};

/// Maximum number of gateways that an error names.
const MAX_NAMED: usize = 10;

/// Why nothing is sent to a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// The rows show that no packet can pass.
    Broken(Text),
    /// Packets may pass, but this command cannot tell.
    Untried(Text),
}

/// A port of another zone.
#[derive(Debug, Clone)]
pub struct Target {
    pub zone: String,
    pub switch: String,
    pub tunnel: Result<Tunnel, Obstacle>,
}

/// The gateway that this host is, and what it pings.
#[derive(Debug)]
pub struct Plan<'a> {
    pub gateway: &'a Gateway,
    pub targets: Vec<Target>,
    /// The address that is pinged. `None` for the ports' own ones.
    pub address: Option<IpAddr>,
}

/// Plans the pings to all zones, or to the one that `wanted` names or has as an address.
///
/// # Errors
/// A sentence that says why nothing can be tried.
pub fn plan<'a>(
    all: &'a Interconnection,
    is_local: impl Fn(IpAddr) -> bool,
    wanted: Option<&str>,
) -> Result<Plan<'a>, Text> {
    let mut local = all
        .gateways
        .iter()
        .filter(|it| it.tunnels.iter().any(|(_, address)| is_local(*address)));
    let gateway = local.next().ok_or_else(|| not_a_gateway(all))?;
    if let Some(other) = local.find(|it| it.zone != gateway.zone) {
        return Err(text!(
            "This host has tunnel addresses of both {:name} and {:name}, so its zone is not known.",
            gateway.zone,
            other.zone
        ));
    }
    let (zone, address) = match wanted {
        None => (None, None),
        Some(name) if all.zones.iter().any(|it| it == name) => (Some(name), None),
        Some(typed) => {
            let address = typed.trim().trim_matches(['[', ']']).parse();
            (
                None,
                Some(address.map_err(|_| {
                    text!(
                        "\"{:name}\" is not an address or the name of a zone.",
                        typed
                    )
                })?),
            )
        }
    };
    let route = address.and_then(|it| all.best_offer(&gateway.zone, it));
    let is_wanted = |port: &&TransitPort| {
        let has = |address| port.networks.iter().any(|it| it.addr() == address);
        let mut equal = all
            .offers
            .iter()
            .filter(|it| route.is_some_and(|best| best.prefix == it.prefix) && !it.is_withheld);
        port.zone != gateway.zone
            && zone.is_none_or(|it| it == port.zone)
            && address.is_none_or(|address| {
                has(address) || equal.any(|it| it.switch == port.switch && has(it.next_hop))
            })
    };
    let mut targets = Vec::new();
    for own in all.ports_of(&gateway.zone) {
        let others = all
            .ports
            .iter()
            .filter(|it| it.switch == own.switch)
            .filter(is_wanted);
        targets.extend(others.map(|other| Target {
            zone: other.zone.clone(),
            switch: other.switch.clone(),
            tunnel: tunnel(all, gateway, (own, other), address, &is_local),
        }));
    }
    match (targets.is_empty(), address) {
        (false, _) => Ok(Plan {
            gateway,
            targets,
            address,
        }),
        (true, Some(address)) => Err(text!(
            "No other zone advertises {:address} to {:name}. Name the zone, to ping its router.",
            address,
            gateway.zone
        )),
        (true, None) => Err(text!(
            "{:name} shares no transit switch with {:name}.",
            gateway.zone,
            zone.filter(|it| *it != gateway.zone)
                .unwrap_or("another zone")
        )),
    }
}

fn not_a_gateway(all: &Interconnection) -> Text {
    let mut names = all
        .gateways
        .iter()
        .take(MAX_NAMED)
        .map(|it| match it.tunnels.first() {
            Some((_, address)) => {
                text!("{:name} of {:name} ({:address})", it.host, it.zone, address)
            }
            None => text!("{:name} of {:name}", it.host, it.zone),
        });
    let Some(first) = names.next() else {
        return "No zone has a gateway.".into();
    };
    let names = names.fold(first, |names, name| text!("{}, {}", names, name));
    text!(
        "This host has the tunnel address of no gateway. Run the command on one, in a container with `--network=host`: {}{}.",
        names,
        ic_view::format::more(all.gateways.len().saturating_sub(MAX_NAMED))
    )
}

fn tunnel(
    all: &Interconnection,
    local: &Gateway,
    (own, other): (&TransitPort, &TransitPort),
    address: Option<IpAddr>,
    is_local: impl Fn(IpAddr) -> bool,
) -> Result<Tunnel, Obstacle> {
    let gateway = |port: &TransitPort| {
        all.gateway(port).ok_or_else(|| {
            Obstacle::Broken(text!("port {:name} is bound to no gateway", port.name))
        })
    };
    let (near, far) = (gateway(own)?, gateway(other)?);
    if near.chassis != local.chassis {
        return Err(Obstacle::Untried(text!(
            "this gateway is not the active one; answers go to {:name}, so ping there",
            near.host
        )));
    }
    let ends = |kind: &str| {
        let mut sources = near
            .tunnels
            .iter()
            .filter(|it| it.0 == kind && is_local(it.1));
        sources.find_map(|(_, source)| {
            let (_, target) = far
                .tunnels
                .iter()
                .find(|it| it.0 == kind && it.1.is_ipv4() == source.is_ipv4())?;
            Some((*source, *target))
        })
    };
    let Some((encapsulation, outer)) = Encapsulation::ALL
        .into_iter()
        .find_map(|it| Some((it, ends(it.name())?)))
    else {
        return Err(match near.tunnels.iter().find(|it| ends(&it.0).is_some()) {
            Some((kind, _)) => {
                Obstacle::Untried(text!("this command cannot send by {:name}", kind))
            }
            None => Obstacle::Broken(
                "the gateways have no tunnel type and address family in common".into(),
            ),
        });
    };
    let (max_switch, max_port) = match encapsulation {
        Encapsulation::Geneve => (0xff_ffff, 0x7fff),
        Encapsulation::Vxlan => (0xfff, 0x7ff),
    };
    let key = |key: i64, max: i64| match (1..=max).contains(&key) {
        true => Ok(key as u32),
        false => Err(Obstacle::Broken(text!(
            "the tunnel key {} does not fit {}",
            key,
            encapsulation.name()
        ))),
    };
    let switch_key = key(
        all.switch_keys.get(&own.switch).copied().unwrap_or(0),
        max_switch,
    )?;
    let port_keys = (
        key(own.key, max_port)? as u16,
        key(other.key, max_port)? as u16,
    );
    let inner = own.networks.iter().filter_map(|source| {
        let target = address.or_else(|| {
            other
                .networks
                .iter()
                .map(|it| it.addr())
                .find(|it| it.is_ipv4() == source.addr().is_ipv4())
        })?;
        (target.is_ipv4() == source.addr().is_ipv4()).then_some((source.addr(), target))
    });
    match (own.mac.zip(other.mac), inner.min()) {
        (Some(macs), Some(inner)) => Ok(Tunnel {
            encapsulation,
            outer,
            switch_key,
            port_keys,
            macs,
            inner,
        }),
        _ => Err(Obstacle::Untried(
            "the rows of the two ports have no addresses of one family".into(),
        )),
    }
}
