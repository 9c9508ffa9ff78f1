//! Checks for the individual links of a path. Findings and traces share these checks, so they cannot disagree.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ic_addresses::{is_link_local_hop, mac_text};
use ic_rows::routes::{Entrance, HopFault};
use ic_rows::row::{Row, RowId};

use crate::analysis::Analysis;
use crate::topology::{Topology, TransitGateway, TransitPort};

/// The tunnel type with only 12 bits for the key of a switch, and the largest key that fits.
pub const VXLAN: &str = "vxlan";
pub const MAX_VXLAN_KEY: i64 = 4095;

/// What only one port of a switch should have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Clash {
    Address(IpAddr),
    Mac([u8; 6]),
    TunnelKey(i64),
}

impl fmt::Display for Clash {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Clash::Address(address) => address.fmt(out),
            Clash::Mac(bytes) => out.write_str(&mac_text(*bytes)),
            Clash::TunnelKey(key) => write!(out, "tunnel key {key}"),
        }
    }
}

/// Why there is no tunnel to a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GatewayFault {
    Unbound,
    /// Its chassis is not a gateway of its zone.
    Unknown,
}

/// Why a switch carries no packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SwitchFault {
    /// The northbound database lacks it, so the zones delete it.
    Deleted,
    NoDatapath,
    SeveralDatapaths,
    /// Another datapath has its tunnel key.
    KeyTwice,
}

/// What two gateways must have in common: the type of a tunnel, and the family of its address.
pub type TunnelKind<'a> = (&'a str, &'static str);

impl TransitPort {
    /// Returns what no other port of its switch should have.
    pub(crate) fn claims(&self) -> BTreeSet<Clash> {
        let addresses = self.addresses.ips().map(Clash::Address);
        // Routers send to the MAC address of the next hop. Other ports may share one on purpose.
        let mac = self.addresses.mac.filter(|_| !self.router.is_empty());
        let others = mac.map(Clash::Mac).into_iter();
        addresses
            .chain(others)
            .chain([Clash::TunnelKey(self.key)])
            .collect()
    }

    /// Returns whether its router uses routes with this next hop: it must lie in a network of the port.
    pub fn accepts(&self, next_hop: IpAddr) -> bool {
        let addresses = &self.addresses;
        // Without a prefix length, the row does not show the network.
        addresses.networks.iter().any(|it| it.contains(&next_hop))
            || addresses
                .bare
                .iter()
                .any(|it| it.is_ipv6() == next_hop.is_ipv6())
    }
}

impl TransitGateway {
    /// Returns the kinds of its tunnels, each with its address. An address that cannot be read is left out.
    pub fn tunnel_kinds(&self) -> impl Iterator<Item = (TunnelKind<'_>, IpAddr)> {
        self.tunnels.iter().filter_map(|(kind, address)| {
            let address = address.ip()?;
            let family = match address {
                // No other host reaches it.
                _ if address.is_loopback() => "loopback",
                IpAddr::V4(_) => "IPv4",
                IpAddr::V6(_) => "IPv6",
            };
            Some(((kind.as_str(), family), address))
        })
    }
}

/// Returns the type and both addresses of a tunnel between two gateways. `None` if they have no kind in common.
pub fn common_tunnel<'a>(
    from: &'a TransitGateway,
    to: &TransitGateway,
) -> Option<(&'a str, IpAddr, IpAddr)> {
    from.tunnel_kinds().find_map(|(kind, source)| {
        let (_, destination) = to.tunnel_kinds().find(|(other, _)| *other == kind)?;
        Some((kind.0, source, destination))
    })
}

impl Topology {
    /// Returns the port that routes of a zone lead to, and its address.
    pub fn next_hop(
        &self,
        zone: RowId,
        entrance: &Entrance,
    ) -> Result<(&Arc<TransitPort>, IpAddr), HopFault> {
        let address = entrance.learnable_hop()?;
        let ports = self.claimants(&entrance.switch, Clash::Address(address));
        let port = ports.iter().find(|port| port.zone == zone);
        Ok((port.ok_or(HopFault::Unknown)?, address))
    }

    /// Returns the ports of a switch that have something.
    pub fn claimants(&self, switch: &str, claim: Clash) -> &[Arc<TransitPort>] {
        let ports = self
            .switches
            .get(switch)
            .and_then(|it| it.claims.get(&claim));
        ports.map_or(&[], Vec::as_slice)
    }

    /// Returns another port of the switch that has what only this one should have.
    pub fn clash(&self, port: &TransitPort) -> Option<(Clash, &Arc<TransitPort>)> {
        port.claims().into_iter().find_map(|claim| {
            let mut ports = self.claimants(&port.switch, claim).iter();
            Some((claim, ports.find(|other| other.id != port.id)?))
        })
    }

    /// Returns all that several ports of a switch have, with these ports.
    pub fn clashes(&self) -> impl Iterator<Item = (&str, Clash, &[Arc<TransitPort>])> {
        self.switches.iter().flat_map(|(name, switch)| {
            let shared = switch.claims.iter().filter(|(_, ports)| ports.len() > 1);
            shared.map(|(claim, ports)| (name.as_str(), *claim, ports.as_slice()))
        })
    }

    /// Returns another port through which the router of `from` may send what is meant for an address of `to`. A router
    /// takes any port whose network contains the next hop, whatever switch it has learned the route on.
    pub fn wrong_exit(
        &self,
        from: &TransitPort,
        to: &TransitPort,
        next_hop: IpAddr,
    ) -> Option<&Arc<TransitPort>> {
        self.rival(from).filter(|rival| {
            let mut networks = rival.addresses.networks.iter();
            let mut there = self
                .claimants(&rival.switch, Clash::Address(next_hop))
                .iter();
            !is_link_local_hop(next_hop)
                && networks.any(|it| it.contains(&next_hop))
                && !there.any(|it| (it.zone, &it.router) == (to.zone, &to.router))
        })
    }

    /// Returns the gateway that a port is bound to.
    pub fn gateway(&self, port: &TransitPort) -> Result<&Arc<TransitGateway>, GatewayFault> {
        let chassis = port.chassis.as_ref().ok_or(GatewayFault::Unbound)?;
        let gateway = self.gateways.get(chassis).filter(|it| it.zone == port.zone);
        gateway.ok_or(GatewayFault::Unknown)
    }
}

impl Analysis {
    /// Returns the tunnel key of a switch or router if VXLAN cannot carry it.
    pub(crate) fn key_beyond_vxlan(&self, switch: &str) -> Option<i64> {
        let datapath: Option<RowId> = self.switches.datapaths(switch).next();
        match self
            .rows
            .get(&datapath.or_else(|| self.switches.router_datapath(switch))?)?
        {
            Row::Datapath { key, .. } => Some(*key).filter(|key| *key > MAX_VXLAN_KEY),
            _ => None,
        }
    }

    /// Returns whether the routes of a zone show that it is older than OVN 23.09.
    pub(crate) fn has_old_zone(&self) -> bool {
        self.zones.values().any(|it| it.routes_without_router > 0)
    }

    /// Returns why a switch carries no packets.
    pub(crate) fn switch_fault(&self, name: &str) -> Option<SwitchFault> {
        if !self.is_northbound_unknown && !self.switches.is_wanted(name) {
            return Some(SwitchFault::Deleted);
        }
        let mut datapaths = self.switches.datapaths(name);
        match (datapaths.next(), datapaths.next()) {
            (None, _) => Some(SwitchFault::NoDatapath),
            (Some(_), Some(_)) => Some(SwitchFault::SeveralDatapaths),
            (Some(id), None) => {
                let mut shared = self.tunnel_keys.shared();
                let is_shared = shared.any(|(_, owners)| owners.contains(&id));
                is_shared.then_some(SwitchFault::KeyTwice)
            }
        }
    }
}
