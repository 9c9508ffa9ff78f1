//! The source address of this process's client connections. A server may admit a host only by that address.

use std::net::IpAddr;
use std::sync::OnceLock;

static SOURCE: OnceLock<IpAddr> = OnceLock::new();

/// Makes client connections come from an address of this host, where [that is
/// possible](crate::connect::connect_from). Only the first call has an effect.
pub fn share(address: IpAddr) {
    let _ = SOURCE.set(address);
}

pub(crate) fn get() -> Option<IpAddr> {
    SOURCE.get().copied()
}
