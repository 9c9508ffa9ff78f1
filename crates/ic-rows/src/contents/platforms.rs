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
        let has_own_chassis_names = self.has_own_chassis_names(zone);
        let (mut platform, mut has_generated_port) = (Platform::Ovn, false);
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
            let has_random_mac = has_random_mac(address);
            match self.switches.platform(switch) {
                Platform::Incus => return Platform::Incus,
                // The mark and the name prove little: this server marks its default switch, and people choose such
                // names too.
                Platform::KubeOvn if is_generated && has_random_mac && !has_own_chassis_names => {
                    return Platform::KubeOvn;
                }
                // Kube-OVN before v1.15.3 does not mark its switches.
                _ if is_generated && !has_own_chassis_names => platform = Platform::Unknown,
                _ => has_generated_port |= is_generated && has_random_mac,
            }
        }
        // As for a zone without ports, the chassis names do not rule out a Kube-OVN that seems to be in use.
        if has_generated_port && self.switches.is_used_by(Platform::KubeOvn) {
            return Platform::Unknown;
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
pub fn has_random_mac(address: &str) -> bool {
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

    /// Returns the platforms of a zone with the port `ts-az1` and a gateway on `host`, and of one that only has a named
    /// gateway.
    fn platforms(mark: Platform, host: &str, mac: &str) -> [Platform; 2] {
        let mut rows = changes(&format!(
            "switch ts\nzone az1\ngateway az1 {host} 192.0.2.1\nport az1 ts 169.254.100.1 {host}\n\
             zone az2\ngateway az2 gw2 192.0.2.2"
        ));
        for (_, row) in &mut rows {
            match row {
                Some(Row::Port { address, .. }) => *address = format!("{mac} 169.254.100.1/24"),
                Some(Row::Switch { platform, .. }) => *platform = mark,
                _ => {}
            }
        }
        let mut contents = Contents::default();
        contents.apply(rows, &mut |_| {});
        [0, 1].map(|it| contents.zones()[it].platform)
    }

    #[test]
    fn chassis_names_marks_and_macs_decide_about_a_port_with_a_generated_name() {
        use Platform::{KubeOvn, Ovn, Unknown};
        let with_both_names =
            |mark, mac| ["worker", "gw1"].map(|host| platforms(mark, host, mac)[0]);
        for mac in ["00:00:00:5a:c1:07", "6e:00:b2:19:f0:4d"] {
            assert_eq!(with_both_names(KubeOvn, mac), [KubeOvn, Unknown], "{mac}");
            assert_eq!(with_both_names(Unknown, mac), [Unknown, Ovn], "{mac}");
            assert_eq!(platforms(KubeOvn, "worker", mac)[1], Unknown, "{mac}");
        }
        for mac in [
            "02:00:00:00:00:01",
            "00:00:00:00:ff:01",
            "aa:aa:aa:aa:aa:01",
            "00:00:00:01:00:01",
            "52:54:00:00:00:01",
        ] {
            for mark in [KubeOvn, Unknown] {
                assert_eq!(with_both_names(mark, mac), [Unknown, Ovn], "{mac}");
                assert_eq!(platforms(mark, "gw1", mac)[1], Ovn, "{mac}");
            }
        }
    }
}
