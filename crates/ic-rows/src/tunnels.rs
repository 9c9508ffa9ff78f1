//! The addresses of the gateways' tunnels.

use std::collections::{BTreeSet, HashMap};

use crate::claims::Claims;
use crate::network::Address;
use crate::row::RowId;
use crate::shrink::shrink_if_sparse;

/// Tunnels with the gateways that have them. Both can be added first.
#[derive(Debug, Default)]
pub struct Tunnels {
    tunnels: HashMap<RowId, Tunnel>,
    addresses: Claims<Address>,
}

#[derive(Debug, Default)]
struct Tunnel {
    /// `None` as long as there is no row.
    address: Option<Address>,
    /// Zone and gateway.
    gateways: BTreeSet<(RowId, RowId)>,
}

impl Tunnels {
    /// Adds the row of a tunnel, or removes it.
    pub fn set_tunnel(&mut self, id: RowId, address: &str, is_present: bool) {
        let address = Address::new(address);
        let tunnel = self.tunnels.entry(id).or_default();
        for &(zone, _) in &tunnel.gateways {
            self.addresses.set(address.clone(), zone, is_present);
        }
        tunnel.address = is_present.then_some(address);
        self.drop_if_unused(id);
    }

    /// Adds a gateway that has a tunnel, or removes it.
    pub fn set_gateway(&mut self, id: RowId, zone: RowId, gateway: RowId, is_present: bool) {
        let tunnel = self.tunnels.entry(id).or_default();
        if is_present {
            tunnel.gateways.insert((zone, gateway));
        } else {
            tunnel.gateways.remove(&(zone, gateway));
        }
        if let Some(address) = &tunnel.address {
            self.addresses.set(address.clone(), zone, is_present);
        }
        self.drop_if_unused(id);
    }

    fn drop_if_unused(&mut self, id: RowId) {
        let tunnel = self.tunnels.get(&id);
        if tunnel.is_some_and(|tunnel| tunnel.address.is_none() && tunnel.gateways.is_empty()) {
            self.tunnels.remove(&id);
            shrink_if_sparse(&mut self.tunnels);
        }
    }

    pub fn address(&self, id: RowId) -> Option<&Address> {
        self.tunnels.get(&id)?.address.as_ref()
    }

    /// Returns the zones that have a gateway with this tunnel.
    pub fn zones(&self, id: RowId) -> impl Iterator<Item = RowId> + '_ {
        let gateways = self.tunnels.get(&id).map(|tunnel| tunnel.gateways.iter());
        gateways.into_iter().flatten().map(|(zone, _)| *zone)
    }

    /// Returns the addresses that gateways of several zones have, with these zones.
    pub fn shared_addresses(&self) -> impl Iterator<Item = (&Address, Vec<RowId>)> + '_ {
        self.addresses.shared()
    }
}
