//! The host that sends the pings: its addresses, its routes, and the tunnels of its Open vSwitch.

use std::net::IpAddr;

use ic_zones::interconnection::Gateway;

use crate::flows::OutputPorts;
use crate::vswitch::{Setup, Vswitch};

/// The host that pings.
pub struct Host<'a> {
    pub has_address: &'a dyn Fn(IpAddr) -> bool,
    /// The source address that the route to a target selects. `None` if there is no route.
    pub source_for: &'a dyn Fn(IpAddr) -> Option<IpAddr>,
    /// Its Open vSwitch, or why that could not be read.
    pub vswitch: Result<Vswitch, String>,
    /// What its flows do on the transit switches. Empty if they could not be read.
    pub output_ports: OutputPorts,
}

impl Host<'_> {
    /// Returns what the settings of its Open vSwitch mean, or `None` if that could not be read.
    pub(crate) fn setup(&self) -> Option<Setup> {
        Some(self.vswitch.as_ref().ok()?.setup)
    }

    /// Returns whether this host is a gateway. Behind NAT, only its Open vSwitch has the tunnel address.
    pub fn is_gateway(&self, gateway: &Gateway) -> bool {
        let setting = |key| self.vswitch.as_ref().ok()?.setting(key);
        let is_configured = |address| {
            let mut own = setting("ovn-encap-ip").unwrap_or_default().split(',');
            setting("system-id") == Some(&gateway.chassis)
                && own.any(|it| it.trim().parse() == Ok(address))
        };
        let mut addresses = gateway.tunnels.iter().map(|it| it.1);
        addresses.any(|it| (self.has_address)(it) || is_configured(it))
    }
}
