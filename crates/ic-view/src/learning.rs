//! Which subnets a zone learns from which other zones.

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
/// has a port on.
pub fn learned<'a>(view: &'a View, zone: &Zone) -> Vec<Learned<'a>> {
    let is_on = |switch: &String| zone.ports.iter().any(|port| port.switch == *switch);
    let others = view.zones.iter().filter(|other| other.name != zone.name);
    others
        .filter_map(|from| {
            let subnets = from.subnets.iter();
            let subnets: Vec<&Subnet> = subnets
                .filter(|subnet| subnet.switches.iter().any(is_on))
                .collect();
            (!subnets.is_empty()).then(|| Learned {
                from,
                subnets,
                hidden: from.subnet_count.saturating_sub(from.subnets.len()),
            })
        })
        .collect()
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
    }
}
