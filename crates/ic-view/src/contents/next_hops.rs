//! The next hops of routes, and those that no port has.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

use super::claims::count;
use super::network::Address;
use crate::input::RowId;

/// An address on a transit switch.
pub type SwitchAddress = (String, Address);

/// Routes and ports by their address on a transit switch.
#[derive(Debug, Default)]
pub struct NextHops {
    uses: HashMap<SwitchAddress, AddressUse>,
    /// The addresses that routes lead to and no port has.
    unknown: BTreeSet<SwitchAddress>,
}

/// How often an address is used.
#[derive(Debug, Default)]
struct AddressUse {
    ports: usize,
    /// The number of routes of each zone that lead to it.
    routes: BTreeMap<RowId, usize>,
}

impl NextHops {
    /// Adds a port's address, or removes it.
    pub fn set_port(&mut self, switch: &str, address: IpAddr, is_present: bool) {
        self.change(switch, Address::Ip(address), |address| {
            count(&mut address.ports, is_present);
        });
    }

    /// Adds a route to a next hop, or removes it.
    pub fn set_route(&mut self, switch: &str, next_hop: &Address, zone: RowId, is_present: bool) {
        self.change(switch, next_hop.clone(), |address| {
            let routes = address.routes.entry(zone).or_default();
            count(routes, is_present);
            if *routes == 0 {
                address.routes.remove(&zone);
            }
        });
    }

    fn change(&mut self, switch: &str, address: Address, change: impl FnOnce(&mut AddressUse)) {
        let key = (switch.to_owned(), address);
        let Some(address) = self.uses.get_mut(&key) else {
            let mut address = AddressUse::default();
            change(&mut address);
            if address.is_unknown() {
                self.unknown.insert(key.clone());
            }
            self.uses.insert(key, address);
            return;
        };
        let was_unknown = address.is_unknown();
        change(address);
        let is_unused = address.ports == 0 && address.routes.is_empty();
        match (was_unknown, address.is_unknown()) {
            (false, true) => drop(self.unknown.insert(key.clone())),
            (true, false) => drop(self.unknown.remove(&key)),
            _ => {}
        }
        if is_unused {
            self.uses.remove(&key);
        }
    }

    /// Returns the next hops that no port has, each with a zone that routes to it and the number of these routes.
    pub fn unknown(&self) -> impl Iterator<Item = (&SwitchAddress, RowId, usize)> + '_ {
        self.unknown.iter().flat_map(|key| {
            let routes = self.uses.get(key).map(|address| address.routes.iter());
            let routes = routes.into_iter().flatten();
            routes.map(move |(zone, count)| (key, *zone, *count))
        })
    }
}

impl AddressUse {
    fn is_unknown(&self) -> bool {
        self.ports == 0 && !self.routes.is_empty()
    }
}
