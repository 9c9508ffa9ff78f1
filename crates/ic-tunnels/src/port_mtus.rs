//! The size of the packets that a tunnel must carry, which depends on the pods at both ends.

use std::collections::BTreeMap;

use ic_view::view::MIN_PACKET;
use serde::{Deserialize, Serialize};

use crate::store::Store;

/// The smallest MTU of each gateway's OVN ports, by chassis name, as far as the gateways have published it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortMtus(pub BTreeMap<String, u16>);

impl PortMtus {
    /// Returns the size that the tunnel to a gateway must carry, if the ports at this end have the MTU `own`. TCP sends
    /// no more than the smaller end takes.
    pub fn needed(&self, own: u16, far_chassis: &str) -> u16 {
        own.min(self.0.get(far_chassis).copied().unwrap_or(MIN_PACKET))
    }
}

impl Store {
    /// Returns the MTUs that the gateways have last published, however long ago.
    pub fn port_mtus(&self) -> PortMtus {
        let entries = self.entries.iter();
        let known =
            entries.filter_map(|(chassis, it)| Some((chassis.clone(), it.publication.port_mtu?)));
        PortMtus(known.collect())
    }
}
