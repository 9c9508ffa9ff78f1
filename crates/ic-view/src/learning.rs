//! Computes which subnets a zone learns from each other zone.

use crate::view::{Subnet, View, Zone};

/// What a zone learns from another one.
#[derive(Debug)]
pub struct Learned<'a> {
    /// The zone that advertises.
    pub from: &'a Zone,
    /// The subnets, as far as the view has them.
    pub subnets: Vec<&'a Subnet>,
    /// How many subnets of that zone the view leaves out.
    pub hidden: usize,
}

/// Returns what a zone learns from each other zone. A zone learns what is advertised over the transit switches that it
/// has a port on, and IPv6 subnets only if both ports have IPv6 addresses.
pub fn learned<'a>(view: &'a View, zone: &Zone) -> Vec<Learned<'a>> {
    let others = view.zones.iter().filter(|other| other.name != zone.name);
    others
        .filter_map(|from| {
            let is_learned = |subnet: &&Subnet| {
                let mut switches = subnet.switches.iter();
                switches.any(|switch| {
                    if subnet.network.contains(':') {
                        has_ipv6_on(zone, switch) && has_ipv6_on(from, switch)
                    } else {
                        zone.ports.iter().any(|port| port.switch == *switch)
                    }
                })
            };
            let subnets = from.subnets.iter();
            let subnets: Vec<&Subnet> = subnets.filter(is_learned).collect();
            (!subnets.is_empty()).then(|| Learned {
                from,
                subnets,
                hidden: from.subnet_count.saturating_sub(from.subnets.len()),
            })
        })
        .collect()
}

fn has_ipv6_on(zone: &Zone, switch: &str) -> bool {
    let ports = zone.ports.iter().filter(|port| port.switch == switch);
    let mut addresses = ports.flat_map(|port| &port.addresses);
    addresses.any(|address| address.contains(':'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::examples;

    #[test]
    fn zones_without_a_common_switch_learn_nothing() {
        let mut view = examples::healthy();
        let zone = view.zones[2].clone();
        let names = |view: &View| -> Vec<String> {
            let learned = learned(view, &zone);
            learned
                .iter()
                .map(|learned| learned.from.name.clone())
                .collect()
        };
        assert_eq!(names(&view), ["az1", "az2"]);
        let mut az1 = Zone::clone(&view.zones[0]);
        for subnet in &mut az1.subnets {
            subnet.switches = vec!["ts1".to_owned()];
        }
        view.zones[0] = az1.into();
        assert_eq!(names(&view), ["az2"]);
        let mut az2 = Zone::clone(&view.zones[1]);
        az2.subnets.truncate(1);
        az2.subnets[0].network = "fd00::/64".to_owned();
        view.zones[1] = az2.into();
        assert!(names(&view).is_empty(), "the ports have no IPv6 address");
    }
}
