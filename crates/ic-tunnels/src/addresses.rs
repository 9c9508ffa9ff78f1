//! What the results say about gateways with several tunnel addresses.
//!
//! OVN takes any one of its tunnels to a remote gateway. An echo shows that some address answers, but its reply follows
//! the far gateway's real flows. So if OVN has taken a dead address, only the publisher at that address sees it.

use std::net::IpAddr;

use ic_view::text::{Text, text};
use ic_view::view::PathState;

use crate::findings::Fault;
use crate::survey::{Listed, Survey};

/// Returns `192.0.2.1 or 192.0.2.2`.
pub fn any_of(addresses: impl IntoIterator<Item = IpAddr>) -> Text {
    let addresses = addresses.into_iter().map(|it| text!("{:address}", it));
    Text::new().with_list(addresses, "or")
}

impl Survey<'_> {
    /// Returns the addresses of a path's far gateway that do not answer, if the rows have them.
    fn silent_addresses(&self, path: &Listed) -> Vec<IpAddr> {
        let Some(far) = self.layout.ends[path.to].gateway else {
            return Vec::new();
        };
        let tunnels = &self.layout.gateway(far).tunnels;
        let mut silent = path.result.silent_addresses.clone();
        silent.retain(|address| tunnels.iter().any(|it| it.1 == *address));
        silent
    }

    /// Returns the addresses of the measuring gateway that the far one cannot reach, although it reaches another one.
    fn dead_return_addresses(&self, path: &Listed) -> Vec<IpAddr> {
        match self.find(path.to, path.from) {
            Some(back) if back.result.state.answers() => self.silent_addresses(back),
            _ => Vec::new(),
        }
    }

    /// Returns whether the far gateway may send the answers of a path to an address that it cannot reach.
    pub(crate) fn may_return_to_dead_address(&self, path: &Listed) -> bool {
        if self.state(path.to, path.from) != PathState::NotTested {
            return !self.dead_return_addresses(path).is_empty();
        }
        // If the far publisher has stopped, the last verdict stands.
        let layout = self.layout;
        let has_several = |near: usize| {
            let tunnels = &layout.gateway(near).tunnels;
            tunnels.iter().any(|it| it.1 != tunnels[0].1)
        };
        let pair = layout.fault_key(Fault::Down, path.from, path.to);
        layout.ends[path.from].gateway.is_some_and(has_several)
            && self.former.failing.contains_key(&pair)
    }

    /// Adds to the note about a path which addresses are concerned.
    pub(crate) fn with_addresses(&self, path: &Listed, mut note: Text) -> Text {
        let (host, silent) = (self.layout.host(path.to), self.silent_addresses(path));
        if path.result.state == PathState::Down {
            if !silent.is_empty() {
                note = text!("{} (nothing usable from {})", note, any_of(silent));
            }
            let dead = self.dead_return_addresses(path);
            if !dead.is_empty() {
                note = text!(
                    "{}; OVN on {:name} may send to {}, which it cannot reach",
                    note,
                    host,
                    any_of(dead)
                );
            }
        } else if path.result.state.answers() && note.is_empty() && !silent.is_empty() {
            note = text!(
                "{:name} answers, but not at {}, which OVN may choose",
                host,
                any_of(silent)
            );
        }
        note
    }
}
