//! IPv6 addresses on the loopback device of one network namespace.

use std::ffi::OsString;
use std::net::Ipv6Addr;

use anyhow::Result;

use crate::namespace::Namespace;

/// The namespace that has all addresses.
#[derive(Debug)]
pub struct Ipv6(Namespace);

impl Ipv6 {
    /// Creates the namespace with the addresses of `nodes` nodes.
    ///
    /// # Errors
    /// If the machine does not permit namespaces, or has no IPv6.
    pub fn make(nodes: usize) -> Result<Self> {
        let namespace = Namespace::network()?;
        let addresses = (0..nodes).map(|node| {
            let address = Self::address(node);
            format!("addr add {address}/128 dev lo nodad\n")
        });
        let lines: String = addresses.collect();
        namespace.ip(&format!("link set lo up\n{lines}"))?;
        Ok(Self(namespace))
    }

    /// Returns the address of a node.
    #[must_use]
    pub fn address(node: usize) -> Ipv6Addr {
        Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, node as u16 + 1)
    }

    /// Returns the start of a command line that runs in the namespace of the addresses.
    #[must_use]
    pub fn enter(&self) -> Vec<OsString> {
        self.0.enter()
    }
}
