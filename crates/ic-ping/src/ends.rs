//! Works out the outer headers of the tunnels between this gateway and another one.

use std::net::IpAddr;

use ic_tunnels::causes::Cause;
use ic_tunnels::publication::MAX_ADDRESSES;
use ic_view::text::text;
use ic_zones::interconnection::{Gateway, Interconnection};

use crate::host::Host;
use crate::packet::Encapsulation;
use crate::path::Obstacle;
use crate::vswitch::Source;

/// A tunnel to one address of a far gateway, as Open vSwitch uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ends {
    pub(crate) encapsulation: Encapsulation,
    /// This gateway's address in the rows.
    pub(crate) own: IpAddr,
    pub source: IpAddr,
    pub far: IpAddr,
    pub udp_port: u16,
}

/// Returns the tunnels for the result of [`preferred_type`], in its order. There is at least one. OVN may use any of them.
pub(crate) fn ends(
    all: &Interconnection,
    host: &Host,
    encapsulation: Encapsulation,
    pairs: &[(IpAddr, IpAddr)],
) -> Result<Vec<Ends>, Cause> {
    let tunnel = |&(own, far): &(IpAddr, IpAddr)| {
        let (source, udp_port) = match &host.vswitch {
            Ok(vswitch) => vswitch.tunnel(encapsulation, own, far)?,
            Err(_) => (Source::Fixed(own), udp_port(all, encapsulation, far)),
        };
        let source = match source {
            Source::Fixed(source) => source,
            Source::Routed => (host.source_for)(far).unwrap_or(own),
        };
        Some(Ends {
            encapsulation,
            own,
            source,
            far,
            udp_port,
        })
    };
    let tunnels = Vec::from_iter(pairs.iter().filter_map(tunnel).take(MAX_ADDRESSES));
    if tunnels.is_empty() {
        let (_, address) = pairs[0];
        return Err(Cause::NoTunnel { address });
    }
    Ok(tunnels)
}

/// Returns the UDP port that the rows have for a tunnel address.
pub(crate) fn udp_port(
    all: &Interconnection,
    encapsulation: Encapsulation,
    address: IpAddr,
) -> u16 {
    let key = (encapsulation.name().to_owned(), address);
    let port = all.udp_ports.get(&key).copied();
    port.unwrap_or(encapsulation.default_port())
}

/// Returns the tunnel type that OVN prefers between two gateways, and their addresses for it, which are never empty.
pub(crate) fn preferred_type(
    host: &Host,
    near: &Gateway,
    far: &Gateway,
) -> Result<(Encapsulation, Vec<(IpAddr, IpAddr)>), Obstacle> {
    for encapsulation in Encapsulation::ALL {
        let pairs = address_pairs(host, near, far, encapsulation.name());
        if !pairs.is_empty() {
            return Ok((encapsulation, pairs));
        }
    }
    let mut kinds = near.tunnels.iter().map(|(kind, _)| kind);
    Err(
        match kinds.find(|it| !address_pairs(host, near, far, it).is_empty()) {
            Some(kind) => Obstacle::Untried(text!("this command cannot send over {:name}", kind)),
            None => Obstacle::Broken(
                "the gateways have no tunnel type and address family in common".into(),
            ),
        },
    )
}

/// Returns each far address of a tunnel type with an own one. Those that the route selects come first.
fn address_pairs(host: &Host, near: &Gateway, far: &Gateway, kind: &str) -> Vec<(IpAddr, IpAddr)> {
    let addresses = |gateway: &Gateway| {
        let tunnels = gateway.tunnels.iter().filter(|it| it.0 == kind);
        Vec::from_iter(tunnels.map(|it| it.1))
    };
    let sources = addresses(near);
    let mut ranked = Vec::new();
    for to in addresses(far) {
        let routed = (host.source_for)(to);
        let sources = sources.iter().filter(|it| it.is_ipv4() == to.is_ipv4());
        let ranks = sources.map(|&from| {
            let is_routed = routed == Some(from);
            let is_local = is_routed || (host.has_address)(from);
            (!is_routed, routed.is_none(), !is_local, from, to)
        });
        ranked.extend(ranks.min());
    }
    ranked.sort_unstable();
    ranked.dedup();
    ranked
        .into_iter()
        .map(|(.., from, to)| (from, to))
        .collect()
}
