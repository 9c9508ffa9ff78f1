//! Keeps addresses that may move between hosts out of `OVN_IC_DB_LISTEN`.
//!
//! The server exits if this host lacks an IP address of that setting. A row's listener waits for its address instead, as
//! it does in `ovsdb-server`, and so does one for a host name.

use super::access::{Access, ListenAddress, Listener, Source};

/// Returns whether an address is known to belong to this host.
fn is_fixed(address: &ListenAddress, old: &[Access]) -> bool {
    let is_own = |old: &Access| {
        let of_command = old.at_port().filter(|it| it.source == Source::Command);
        let mut own = of_command.map(|it| &it.address).chain(&old.raft_address);
        own.any(|it| it.is_same(address))
    };
    address.is_wildcard() || address.is_loopback() || old.iter().any(is_own)
}

/// Returns whether only rows supply an IP address, so that a later start may not find it on this host.
pub fn may_move(address: &ListenAddress, old: &[Access]) -> bool {
    let is_in = |old: &Access| old.at_port().any(|it| it.address.is_same(address));
    !address.host.is_name() && old.iter().any(is_in) && !is_fixed(address, old)
}

/// Returns whether the rows of both databases open an address that the setting lacks.
pub fn has_rows(address: &ListenAddress, old: &[Access]) -> bool {
    let is_there = |it: &Listener| it.is_row() && it.address.is_same(address);
    !address.is_wildcard() && old.iter().all(|it| it.at_port().any(is_there))
}

/// Leaves it to the rows to open those addresses that are not fixed. All stay if the setting would become empty.
pub fn without_those_of_rows(addresses: Vec<ListenAddress>, old: &[Access]) -> Vec<ListenAddress> {
    let mut needed = addresses.clone();
    needed.retain(|it| is_fixed(it, old) || !has_rows(it, old));
    if needed.is_empty() { addresses } else { needed }
}
