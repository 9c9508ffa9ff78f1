//! Works out the tunnel that Open vSwitch uses between two ports of a transit switch.

use std::net::IpAddr;

use ic_tunnels::causes::Cause;
use ic_view::text::{Text, text};
use ic_zones::interconnection::{Gateway, Interconnection, TransitPort};

use crate::ends::{Ends, ends, preferred_type, udp_port};
use crate::host::Host;
use crate::packet::{Encapsulation, Tunnel};
use crate::search::MAX_MTU;

/// Why nothing is sent to a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// The rows show that no packet can pass.
    Broken(Text),
    /// The local Open vSwitch lacks the tunnel, or has outdated flows.
    Local(Cause),
    /// Packets may pass, but this command cannot tell.
    Untried(Text),
    /// The own port is bound to the gateway with this host name, which would get the answers.
    Elsewhere(String),
}

/// The way to a port of another zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Path {
    pub tunnel: Tunnel,
    /// The same tunnel with the router as its target. `None` unless an address behind the router is pinged.
    pub to_router: Option<Tunnel>,
    /// This gateway's address in the rows, from which the other gateway expects packets.
    pub own_address: IpAddr,
    /// This gateway's UDP port in the rows, which the other gateway uses in both directions.
    pub own_udp_port: u16,
    /// Whether `own_address` is not on this host.
    pub is_behind_nat: bool,
    /// Another source that Open vSwitch may use, and why that is not known.
    pub possible_source: Option<(IpAddr, String)>,
}

impl Path {
    /// Returns the size of the largest packet that is ever tried.
    pub(crate) fn max_packet(&self) -> u16 {
        self.tunnel.largest_within(MAX_MTU)
    }

    /// Returns why the kernel may refuse to send.
    pub(crate) fn not_sent(&self) -> Cause {
        Cause::NotSent {
            source: self.tunnel.outer.0,
            is_behind_nat: self.is_behind_nat,
        }
    }

    /// Returns what is known of a far gateway that does not answer for any port.
    pub(crate) fn silence(&self, host_answers: bool) -> Cause {
        let (source, udp_port) = (self.tunnel.outer.0, self.tunnel.udp_port);
        if udp_port != self.own_udp_port {
            Cause::PortsDiffer {
                near: udp_port,
                far: self.own_udp_port,
            }
        } else if source != self.own_address && !self.is_behind_nat {
            Cause::OtherSource {
                source,
                own: self.own_address,
                host_answers,
            }
        } else if host_answers {
            Cause::SilentTunnel { udp_port }
        } else {
            Cause::SilentHost { udp_port }
        }
    }

    /// Returns why answers do not show that real packets pass. `None` if they do.
    pub(crate) fn doubt(&self) -> Option<Cause> {
        let (possible, _) = self.possible_source.as_ref()?;
        Some(Cause::UnknownSource {
            own: self.own_address,
            possible: *possible,
        })
    }
}

/// Returns the paths from the port `own` to the port `other`, or to an address behind it: one for each tunnel address
/// of the far gateway, the most likely first. There is at least one.
pub(crate) fn paths(
    all: &Interconnection,
    host: &Host,
    local: &Gateway,
    (own, other): (&TransitPort, &TransitPort),
    address: Option<IpAddr>,
) -> Result<Vec<Path>, Obstacle> {
    let gateway = |port: &TransitPort| {
        all.gateway(port).ok_or_else(|| {
            Obstacle::Broken(text!("port {:name} is not bound to a gateway", port.name))
        })
    };
    let (near, far) = (gateway(own)?, gateway(other)?);
    if near.chassis != local.chassis {
        return Err(Obstacle::Elsewhere(near.host.clone()));
    }
    let (encapsulation, pairs) = preferred_type(host, near, far)?;
    let (switch_key, port_keys) = keys(all, encapsulation, own, other)?;
    // The sender looks up the output port, so an outdated key of the own port does no harm here.
    if let Some(cause) = outdated_key(all, host, other) {
        return Err(Obstacle::Local(cause));
    }
    let (Some(macs), Some(inner)) = (own.mac.zip(other.mac), inner_addresses(own, other, address))
    else {
        return Err(Obstacle::Untried(
            "the two ports have no address family in common".into(),
        ));
    };
    let is_behind_router = other.networks.iter().all(|it| it.addr() != inner.1);
    let router = inner_addresses(own, other, None).filter(|_| is_behind_router);
    let path = |ends: Ends| {
        let tunnel = |inner| Tunnel {
            encapsulation,
            outer: (ends.source, ends.far),
            udp_port: ends.udp_port,
            switch_key,
            port_keys,
            macs,
            inner,
        };
        let possible_source = host.vswitch.as_ref().err().and_then(|why| {
            let routed = (host.source_for)(ends.far)?;
            (routed != ends.source).then(|| (routed, why.clone()))
        });
        Path {
            tunnel: tunnel(inner),
            to_router: router.map(tunnel),
            own_address: ends.own,
            own_udp_port: udp_port(all, encapsulation, ends.own),
            is_behind_nat: !(host.has_address)(ends.own),
            possible_source,
        }
    };
    let tunnels = ends(all, host, encapsulation, &pairs).map_err(Obstacle::Local)?;
    Ok(tunnels.into_iter().map(path).collect())
}

/// Returns the tunnel keys of the switch and of both ports.
fn keys(
    all: &Interconnection,
    encapsulation: Encapsulation,
    own: &TransitPort,
    other: &TransitPort,
) -> Result<(u32, (u16, u16)), Obstacle> {
    let (max_switch, max_port) = match encapsulation {
        Encapsulation::Geneve => (0xff_ffff, 0x7fff),
        Encapsulation::Vxlan => (0xfff, 0x7ff),
    };
    let key = |key: i64, max: i64| {
        if (1..=max).contains(&key) {
            Ok(key as u32)
        } else {
            Err(Obstacle::Broken(text!(
                "the tunnel key {} does not fit {}",
                key,
                encapsulation.name()
            )))
        }
    };
    let switch_key = key(
        all.switch_keys.get(&own.switch).copied().unwrap_or(0),
        max_switch,
    )?;
    let port_keys = (
        key(own.key, max_port)? as u16,
        key(other.key, max_port)? as u16,
    );
    Ok((switch_key, port_keys))
}

/// Returns how the key of a port differs between the local flows and the rows. `None` if it is not known to differ.
fn outdated_key(all: &Interconnection, host: &Host, port: &TransitPort) -> Option<Cause> {
    let switch = *all.switch_keys.get(&port.switch)?;
    let in_flows = *host.output_ports.get(&(switch, port.mac?))?;
    let (key, in_rows) = (i64::from(in_flows), port.key);
    // If ports share a MAC address, the flow has the key of any of them.
    let mut ports = all
        .ports
        .iter()
        .filter(|it| it.mac == port.mac && it.switch == port.switch);
    (key != in_rows && ports.all(|it| it.key != key))
        .then_some(Cause::OutdatedKey { in_flows, in_rows })
}

/// Returns the source and the destination of an echo to `address`, or else to the other port. IPv4 is preferred.
fn inner_addresses(
    own: &TransitPort,
    other: &TransitPort,
    address: Option<IpAddr>,
) -> Option<(IpAddr, IpAddr)> {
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
    inner.min()
}
