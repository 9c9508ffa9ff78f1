//! The zones and their prefixes, for the guard.

use ipnet::IpNet;

use super::{Contents, Network};
use crate::input::RowId;

impl Contents {
    /// Returns the names of the registered zones.
    pub fn registered_names(&self) -> impl Iterator<Item = &str> {
        self.zone_names.iter().map(|(name, _)| name.0.as_str())
    }

    /// Returns the length of the longest offered prefix that contains a network. `None` if there is none.
    pub fn longest_offer(&self, network: IpNet) -> Option<u8> {
        let mut around = self.routes.around(network).rev();
        let longest = around.find(|prefix| self.routes.at(*prefix).next().is_some());
        longest.map(|prefix| prefix.prefix_len())
    }

    /// Returns the network of each route of a zone that is not withheld.
    pub fn networks_of(&self, zone: RowId) -> impl Iterator<Item = &Network> {
        let routes = self.zones.get(&zone).into_iter().flat_map(|it| &it.routes);
        routes.filter_map(|id| Some(&self.routes.get(id)?.network))
    }
}
