//! The source address of this process's client connections. A server may admit a host only by that address.

use std::sync::OnceLock;

use crate::address::Host;

static SOURCE: OnceLock<Host> = OnceLock::new();

/// Makes client connections come from an address of this host, where [that is
/// possible](crate::connect::connect_from). Only the first call has an effect.
pub fn share(host: Host) {
    let _ = SOURCE.set(host);
}

pub(crate) fn get() -> Option<&'static Host> {
    SOURCE.get()
}
