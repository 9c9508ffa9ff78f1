//! The hosts that may connect to a member, besides those of the other members.

use std::fmt;

use ovsdb_net::peer::Peer;

use super::shared::Shared;
use crate::wire::Address;

/// Decides about hosts that are not those of members.
pub trait PeerAdmission: fmt::Debug + Send + Sync {
    /// Returns whether a host may talk to this member. `is_new` is whether it has just connected; otherwise it asks to
    /// join on an open connection.
    fn admits_server(&self, peer: &Peer, is_new: bool) -> bool;
}

impl Shared {
    /// Returns whether a host may talk to this member. `peer` is `None` on a Unix socket.
    pub(super) fn admits(&self, peer: Option<&Peer>, is_new: bool) -> bool {
        let (Some(admission), Some(peer)) = (&self.config.admission, peer) else {
            return true;
        };
        let is_at_peer = |address: &String| self.is_at(address, peer);
        let is_member = self.state.lock().members.values().any(is_at_peer);
        is_member || admission.admits_server(peer, is_new)
    }

    /// Returns whether a member's address is on the host of a peer.
    pub(super) fn is_at(&self, address: &str, peer: &Peer) -> bool {
        let address = address.parse::<Address>().ok();
        let address = address.and_then(|address| address.ip_and_port());
        address.is_some_and(|(ip, _)| ip.to_canonical() == peer.address)
    }
}
