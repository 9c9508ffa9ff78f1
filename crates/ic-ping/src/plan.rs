//! Finds this host among the gateways, and the ports that it can ping.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use ic_view::text::{Text, text};
use ic_view::view::MIN_PACKET;
use ic_zones::interconnection::{Gateway, Interconnection, TransitPort};

use crate::host::Host;
use crate::path::{Obstacle, Path, paths};
use crate::vswitch::Setup;
use crate::wording::{gateway_at, listed};

/// A port of another zone.
#[derive(Debug, Clone)]
pub struct Target<'a> {
    /// This zone's port on the same switch.
    pub own: &'a TransitPort,
    pub port: &'a TransitPort,
    /// The host name of the port's gateway. Empty if it has none.
    pub host: &'a str,
    pub path: Result<Path, Obstacle>,
    /// The paths to the further tunnel addresses of that gateway.
    pub other_paths: Vec<Path>,
}

impl Target<'_> {
    /// Returns the path to each tunnel address of the far gateway, the most likely first.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.path.iter().chain(&self.other_paths)
    }

    /// Returns the chassis name of the far gateway. Empty if the port has none.
    pub(crate) fn chassis(&self) -> &str {
        self.port.gateway.as_deref().unwrap_or_default()
    }
}

/// The local gateway and the targets that it pings.
#[derive(Debug)]
pub struct Plan<'a> {
    pub all: &'a Interconnection,
    pub gateway: &'a Gateway,
    pub targets: Vec<Target<'a>>,
    /// The address that is pinged. `None` for the ports' own ones.
    pub address: Option<IpAddr>,
    /// `None` if Open vSwitch could not be read.
    pub setup: Option<Setup>,
}

impl Plan<'_> {
    /// Returns the MTU of this gateway's OVN ports, or the usual one if it is not known.
    pub(crate) fn port_mtu(&self) -> u16 {
        self.setup.map_or(MIN_PACKET, |it| it.port_mtu)
    }
}

/// Plans the pings to all zones, or to the one that `wanted` names or has as an address.
///
/// # Errors
/// A sentence that says why nothing can be tried.
pub fn plan<'a>(
    all: &'a Interconnection,
    host: &Host,
    wanted: Option<&str>,
) -> Result<Plan<'a>, Text> {
    let gateway = local_gateway(all, host)?;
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
    let is_wanted = |port: &TransitPort| {
        let has = |address| port.networks.iter().any(|it| it.addr() == address);
        let mut equal = all
            .offers
            .iter()
            .filter(|it| route.is_some_and(|best| best.prefix == it.prefix) && !it.is_withheld);
        zone.is_none_or(|it| it == port.zone)
            && address.is_none_or(|address| {
                has(address) || equal.any(|it| it.switch == port.switch && has(it.next_hop))
            })
    };
    // A port that is not a router's is pinged only by its address, and is the source only for lack of a router.
    let routers = all.ports_of(&gateway.zone).filter(|it| it.is_router);
    let with_router = HashSet::<&String>::from_iter(routers.map(|it| &it.switch));
    let mut targets = targets(all, host, gateway, address, |own, port| {
        (own.is_router || !with_router.contains(&own.switch)) && is_wanted(port)
    });
    let shares_switch = !targets.is_empty();
    targets.retain(|it| it.port.is_router || address.is_some());
    let others = zone
        .filter(|it| *it != gateway.zone)
        .unwrap_or("another zone");
    match (targets.is_empty(), address) {
        (false, _) => Ok(Plan {
            all,
            gateway,
            targets,
            address,
            setup: host.setup(),
        }),
        (true, Some(address)) => Err(text!(
            "No other zone advertises {:address} to {:name}. To ping a zone's router, specify the zone name.",
            address,
            gateway.zone
        )),
        (true, None) if shares_switch => Err(text!(
            "{:name} shares no transit switch with a router of {:name}. To ping another port, specify its address.",
            gateway.zone,
            others
        )),
        (true, None) => Err(text!(
            "{:name} shares no transit switch with {:name}.",
            gateway.zone,
            others
        )),
    }
}

/// Plans the pings from the routers' ports that are bound to this host, to the other routers. A standby has no target.
///
/// # Errors
/// A sentence that says why this host is no gateway.
pub fn plan_own_ports<'a>(all: &'a Interconnection, host: &Host) -> Result<Plan<'a>, Text> {
    let gateway = local_gateway(all, host)?;
    Ok(Plan {
        all,
        gateway,
        targets: targets(all, host, gateway, None, |own, port| {
            own.is_router && port.is_router && all.gateway(own) == Some(gateway)
        }),
        address: None,
        setup: host.setup(),
    })
}

fn local_gateway<'a>(all: &'a Interconnection, host: &Host) -> Result<&'a Gateway, Text> {
    let mut local = all.gateways.iter().filter(|it| host.is_gateway(it));
    let gateway = local.next().ok_or_else(|| not_a_gateway(all, host))?;
    match local.find(|it| it.zone != gateway.zone) {
        Some(other) => Err(text!(
            "This host has tunnel addresses of both {:name} and {:name}, so its zone is not known.",
            gateway.zone,
            other.zone
        )),
        None => Ok(gateway),
    }
}

/// Returns the ports of other zones that share a switch with a port of this one, if both are wanted.
fn targets<'a>(
    all: &'a Interconnection,
    host: &Host,
    gateway: &'a Gateway,
    address: Option<IpAddr>,
    is_wanted: impl Fn(&TransitPort, &TransitPort) -> bool,
) -> Vec<Target<'a>> {
    let mut by_switch: HashMap<&str, Vec<&TransitPort>> = HashMap::new();
    for port in all.ports.iter().filter(|it| it.zone != gateway.zone) {
        by_switch.entry(&port.switch).or_default().push(port);
    }
    let mut targets = Vec::new();
    for own in all.ports_of(&gateway.zone) {
        let others = by_switch.get(&*own.switch).into_iter().flatten().copied();
        for port in others.filter(|it| is_wanted(own, it)) {
            let mut other_paths = Vec::new();
            let path = paths(all, host, gateway, (own, port), address).map(|mut paths| {
                other_paths = paths.split_off(1);
                paths.remove(0)
            });
            targets.push(Target {
                own,
                port,
                host: all.gateway(port).map_or("", |it| &it.host),
                path,
                other_paths,
            });
        }
    }
    targets
}

fn not_a_gateway(all: &Interconnection, host: &Host) -> Text {
    if all.gateways.is_empty() {
        return "No zone has a gateway.".into();
    }
    let names = all
        .gateways
        .iter()
        .map(|it| gateway_at(it, it.tunnels.first().map(|it| it.1)));
    let nat = host.vswitch.as_ref().err().map(|why| {
        text!(
            " A gateway behind NAT is recognized by its Open vSwitch, which was not read: {}.",
            why
        )
    });
    text!(
        "This host does not have the tunnel address of a gateway. Run the command on a gateway: {}. A container needs `--network=host`; with Kube-OVN, use {}.{}",
        listed(names),
        ic_view::kube_ovn::POD_FOR_PING,
        nat.unwrap_or_default()
    )
}
