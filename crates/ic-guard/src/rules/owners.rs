//! An index of the networks that belong to zones.

use std::collections::BTreeSet;

use ipnet::IpNet;

use super::network::enclosing;

/// Networks with their owners. A lookup does not depend on how many zones share a network.
#[derive(Debug, Clone, Default)]
pub struct NetworkOwners {
    /// The zones, sorted.
    zones: Vec<String>,
    /// Each network with a position in `zones`, sorted. A network is thus directly followed by those within it.
    entries: Vec<(IpNet, usize)>,
    lengths: BTreeSet<u8>,
}

impl NetworkOwners {
    /// Indexes the networks of distinct zones.
    pub fn new<'a, N: IntoIterator<Item = IpNet>>(
        zones: impl IntoIterator<Item = (&'a str, N)>,
    ) -> NetworkOwners {
        let mut zones = Vec::from_iter(zones);
        zones.sort_by_key(|(zone, _)| *zone);
        let mut index = NetworkOwners::default();
        for (position, (zone, networks)) in zones.into_iter().enumerate() {
            index.zones.push(zone.to_owned());
            for network in networks {
                index.lengths.insert(network.prefix_len());
                index.entries.push((network.trunc(), position));
            }
        }
        index.entries.sort();
        index.entries.dedup();
        index
    }

    /// Returns whether a zone has exactly this network.
    pub fn has(&self, zone: &str, network: IpNet) -> bool {
        let position = self.zones.binary_search_by(|it| it.as_str().cmp(zone));
        position.is_ok_and(|it| self.entries.binary_search(&(network, it)).is_ok())
    }

    /// Returns whether a network lies within one that a zone has.
    pub fn covers(&self, zone: &str, network: IpNet) -> bool {
        enclosing(&self.lengths, network).any(|outer| self.has(zone, outer))
    }

    /// Returns the networks that contain a network or are equal to it, each with its zone, the longest first.
    pub fn containing(&self, network: IpNet) -> impl Iterator<Item = (&str, IpNet)> {
        enclosing(&self.lengths, network).flat_map(move |outer| {
            self.entries_from((outer, 0))
                .take_while(move |(_, it)| *it == outer)
        })
    }

    /// Returns the networks of other zones that contain a network, and then those within it, each with its zone.
    pub fn overlapping<'a>(
        &'a self,
        zone: &str,
        network: IpNet,
    ) -> impl Iterator<Item = (&'a str, IpNet)> {
        let following = self.entries_from((network.trunc(), usize::MAX));
        let within = following.take_while(move |(_, it)| network.contains(it));
        let all = self.containing(network).chain(within);
        all.filter(move |(owner, _)| *owner != zone)
    }

    fn entries_from(&self, first: (IpNet, usize)) -> impl Iterator<Item = (&str, IpNet)> {
        let start = self.entries.partition_point(|it| *it < first);
        let entries = self.entries[start..].iter();
        entries.map(|(network, position)| (self.zones[*position].as_str(), *network))
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

    use proptest::prelude::*;

    use super::*;

    fn network() -> impl Strategy<Value = IpNet> {
        (any::<bool>(), any::<u8>(), 0..5_u8).prop_map(|(is_ipv4, first, length)| {
            let address: IpAddr = if is_ipv4 {
                Ipv4Addr::new(first, 0, 0, 0).into()
            } else {
                Ipv6Addr::from_bits(u128::from(first) << 120).into()
            };
            IpNet::new_assert(address, length).trunc()
        })
    }

    proptest! {
        #[test]
        fn lookups_agree_with_a_scan(
            zones in prop::collection::btree_map("[a-d]", prop::collection::btree_set(network(), 0..6), 0..4),
            asked in network(),
        ) {
            let index = NetworkOwners::new(zones.iter().rev().map(|(zone, all)| (zone.as_str(), all.clone())));
            let all = zones.iter().flat_map(|(zone, all)| all.iter().map(move |it| (zone.as_str(), *it)));
            let (own, mut others): (Vec<_>, Vec<_>) = all.partition(|(zone, _)| *zone == "b");
            prop_assert_eq!(index.has("b", asked), own.contains(&("b", asked)));
            prop_assert_eq!(index.covers("b", asked), own.iter().any(|(_, it)| it.contains(&asked)));
            others.retain(|(_, it)| it.contains(&asked) || asked.contains(it));
            let mut found = Vec::from_iter(index.overlapping("b", asked));
            found.sort();
            prop_assert_eq!(found, others);
        }
    }
}
