//! Tells what manages a zone from the marks of its switches and the names of its ports.

use ic_view::view::Platform;

use super::Contents;
use super::zone_rows::ZoneRows;
use crate::row::Row;

impl Contents {
    /// Returns what manages the zone with these rows.
    pub fn platform(&self, zone: &ZoneRows) -> Platform {
        if zone.ports.is_empty() {
            return self.platform_without_ports(zone);
        }
        let mut platform = Platform::Ovn;
        for port in zone.ports.iter().filter_map(|id| self.rows.get(id)) {
            let Row::Port { name, switch, .. } = port else {
                continue;
            };
            // Kube-OVN and Incus both name a port after its switch and its zone.
            let is_generated = after_switch(name, switch) == zone.name.as_deref();
            match self.switches.platform(switch) {
                Platform::Incus => return Platform::Incus,
                Platform::KubeOvn if is_generated => return Platform::KubeOvn,
                // Kube-OVN before v1.15.3 does not mark its switches.
                _ if is_generated => platform = Platform::Unknown,
                _ => {}
            }
        }
        platform
    }

    /// Kube-OVN names each chassis by a UUID. Other names rule it out, unless it seems to manage other zones.
    fn platform_without_ports(&self, zone: &ZoneRows) -> Platform {
        let is_uuid = |name: &str| name.len() == 36 && name.split('-').count() == 5;
        let mut gateways = zone.gateways.iter().filter_map(|id| self.rows.get(id));
        let has_own_names = gateways
            .any(|gateway| matches!(gateway, Row::Gateway { chassis, .. } if !is_uuid(chassis)));
        if !has_own_names || self.switches.is_used_by(Platform::KubeOvn) {
            Platform::Unknown
        } else if self.switches.is_used_by(Platform::Incus) {
            Platform::Incus
        } else {
            Platform::Ovn
        }
    }
}

/// Returns what follows the switch in a port's name: `az1` for `ts-az1`.
pub fn after_switch<'a>(port: &'a str, switch: &str) -> Option<&'a str> {
    port.strip_prefix(switch)?.strip_prefix('-')
}
