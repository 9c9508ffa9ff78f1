//! An index for longest-prefix matching.

use std::collections::{BTreeSet, HashMap};

use ipnet::IpNet;

/// A map from networks, whose lookups take one step for each prefix length in use.
#[derive(Debug, Clone, Default)]
pub(super) struct NetworkMap<T> {
    values: HashMap<IpNet, T>,
    lengths: BTreeSet<u8>,
}

impl<T: Default> NetworkMap<T> {
    pub(super) fn entry(&mut self, network: IpNet) -> &mut T {
        self.lengths.insert(network.prefix_len());
        self.values.entry(network.trunc()).or_default()
    }

    /// Returns the entries that contain a network or are equal to it, the longest first.
    pub(super) fn containing(&self, network: IpNet) -> impl Iterator<Item = &T> {
        enclosing(&self.lengths, network).filter_map(|outer| self.values.get(&outer))
    }
}

/// Returns the networks with these prefix lengths that contain a network or are equal to it, the longest first.
pub(super) fn enclosing(lengths: &BTreeSet<u8>, network: IpNet) -> impl Iterator<Item = IpNet> {
    let lengths = lengths.range(..=network.prefix_len()).rev();
    lengths.filter_map(move |length| Some(IpNet::new(network.addr(), *length).ok()?.trunc()))
}
