//! Decides which hosts may connect to a member, in addition to the other members' hosts.

use std::fmt;

use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::peer::Peer;

use super::shared::Shared;

/// The admission policy for hosts that run no known member.
pub trait PeerAdmission: fmt::Debug + Send + Sync {
    /// Returns whether a host may communicate with this member. `is_new` is whether it has just connected; otherwise it
    /// asks to join on an open connection.
    fn admits_server(&self, peer: &Peer, is_new: bool) -> bool;

    /// Returns whether the leader may add a server. `source` is the other end of the connection on which it asks, and
    /// `address` the one that it would have as a member.
    fn admits_member(&self, source: &Host, address: &str) -> bool;
}

impl Shared {
    /// Returns whether a host may communicate with this member. `peer` is `None` on a Unix socket.
    pub(super) fn admits(&self, peer: Option<&Peer>, is_new: bool) -> bool {
        let (Some(admission), Some(peer)) = (&self.config.admission, peer) else {
            return true;
        };
        let is_at_peer = |address: &String| self.is_at(address, peer);
        let is_member = self.state.lock().members.values().any(is_at_peer);
        is_member || admission.admits_server(peer, is_new)
    }

    /// Returns whether a member's address has the IP address of a peer, or a name that resolves to it.
    pub(super) fn is_at(&self, address: &str, peer: &Peer) -> bool {
        Host::of_address(address).is_some_and(|host| names::has_address(&host, peer.address))
    }
}
