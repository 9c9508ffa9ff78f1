//! Infers the platform that manages a zone, such as Kube-OVN or Incus, from the marks on its switches and from
//! generated names and addresses.

use ic_addresses::PortAddresses;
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
            let Row::Port {
                name,
                switch,
                address,
                ..
            } = port
            else {
                continue;
            };
            // Kube-OVN and Incus both name a port after its switch and its zone.
            let is_generated = after_switch(name, switch) == zone.name.as_deref();
            match self.switches.platform(switch) {
                Platform::Incus => return Platform::Incus,
                // The mark and the name prove little: this server marks its default switch, and people choose such
                // names too.
                Platform::KubeOvn
                    if is_generated
                        && has_random_mac(address)
                        && !self.has_own_chassis_names(zone) =>
                {
                    return Platform::KubeOvn;
                }
                // Kube-OVN before v1.15.3 does not mark its switches.
                _ if is_generated => platform = Platform::Unknown,
                _ => {}
            }
        }
        platform
    }

    /// Returns whether a gateway has a chassis name that is not a UUID, which is what Kube-OVN uses.
    fn has_own_chassis_names(&self, zone: &ZoneRows) -> bool {
        let is_uuid = |name: &str| name.len() == 36 && name.split('-').count() == 5;
        let mut gateways = zone.gateways.iter().filter_map(|id| self.rows.get(id));
        gateways.any(|gateway| matches!(gateway, Row::Gateway { chassis, .. } if !is_uuid(chassis)))
    }

    /// The chassis names can rule Kube-OVN out, unless it seems to manage other zones.
    fn platform_without_ports(&self, zone: &ZoneRows) -> Platform {
        if !self.has_own_chassis_names(zone) || self.switches.is_used_by(Platform::KubeOvn) {
            Platform::Unknown
        } else if self.switches.is_used_by(Platform::Incus) {
            Platform::Incus
        } else {
            Platform::Ovn
        }
    }
}

/// Returns whether a port's MAC address looks as Kube-OVN draws it: all random, or random after `00:00:00` in older
/// releases. People fill an address up with one byte, as in `02:00:00:00:00:01`.
fn has_random_mac(address: &str) -> bool {
    match PortAddresses::new(address).mac {
        Some([0, 0, 0, rest @ ..]) => !rest.contains(&0),
        Some([_, rest @ ..]) => {
            let is_repeated = rest[0] == rest[1] && rest[1] == rest[2];
            !is_repeated && rest.iter().filter(|byte| **byte == 0).count() < 2
        }
        None => false,
    }
}

/// Returns what follows the switch in a port's name: `az1` for `ts-az1`.
pub fn after_switch<'a>(port: &'a str, switch: &str) -> Option<&'a str> {
    port.strip_prefix(switch)?.strip_prefix('-')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::rows::changes;

    #[test]
    fn zone_is_only_taken_for_kube_ovn_with_generated_chassis_names_and_macs() {
        let platform = |host: &str, mac: &str| {
            let mut rows = changes(&format!(
                "switch ts\nzone az1\ngateway az1 {host} 192.0.2.1\nport az1 ts 169.254.100.1 {host}"
            ));
            if let Some((_, Some(Row::Port { address, .. }))) = rows.last_mut() {
                *address = format!("{mac} 169.254.100.1/24");
            }
            let mut contents = Contents::default();
            contents.apply(rows, &mut |_| {});
            contents.zones()[0].platform
        };
        for mac in ["00:00:00:5a:c1:07", "6e:00:b2:19:f0:4d"] {
            assert_eq!(platform("worker", mac), Platform::KubeOvn, "{mac}");
            assert_eq!(platform("gw1", mac), Platform::Unknown, "{mac}");
        }
        for mac in [
            "02:00:00:00:00:01",
            "00:00:00:00:ff:01",
            "aa:aa:aa:aa:aa:01",
            "00:00:00:01:00:01",
            "52:54:00:00:00:01",
        ] {
            assert_eq!(platform("worker", mac), Platform::Unknown, "{mac}");
        }
    }
}
