//! Events for a zone's gateways: additions, removals, and ports that move between them.

use std::collections::HashMap;

use ic_view::text::{Text, text};
use ic_view::view::{Gateway, Port, Zone};

/// Returns the differences between two states of a zone's gateways, as events.
pub fn gateway_events(before: &Zone, after: &Zone) -> Vec<Text> {
    let (former, present) = (by_chassis(before), by_chassis(after));
    let named = |gateway: &Gateway| text!("gateway {:name}", gateway.host);
    let mut events = Vec::new();
    for gateway in &before.gateways {
        if !present.contains_key(&*gateway.chassis) {
            events.push(text!("{} removed", named(gateway)));
        }
    }
    for gateway in &after.gateways {
        let what = match former.get(&*gateway.chassis) {
            None => " added",
            Some(former) if former.addresses != gateway.addresses => " changed its tunnels",
            Some(_) => continue,
        };
        let mut what = text!("{}{}", named(gateway), what);
        if !gateway.addresses.is_empty() {
            let addresses = gateway.addresses.iter().map(|it| text!("{:address}", it));
            what = text!("{}, at ", what).with_list(addresses, "and");
        }
        events.push(what);
    }
    events.extend(binding_events(&before.ports, &after.ports));
    events
}

fn by_chassis(zone: &Zone) -> HashMap<&str, &Gateway> {
    let gateways = zone.gateways.iter();
    gateways.map(|it| (it.chassis.as_str(), it)).collect()
}

/// Returns an event for each existing port whose gateway has changed.
fn binding_events(before: &[Port], after: &[Port]) -> Vec<Text> {
    let former: HashMap<(&str, &str), Option<&str>> = before
        .iter()
        .map(|port| ((&*port.switch, &*port.name), port.gateway.as_deref()))
        .collect();
    let changed = after.iter().filter_map(|port| {
        let text = text!("the gateway of {:name}", port.switch);
        let from = *former.get(&(&*port.switch, &*port.name))?;
        match (from, port.gateway.as_deref()) {
            (Some(from), Some(to)) if from != to => {
                Some(text!("{} moved from {:name} to {:name}", text, from, to))
            }
            (Some(from), None) => Some(text!("{} is now unset; it was {:name}", text, from)),
            (None, Some(to)) => Some(text!("{} is now {:name}; it was unset", text, to)),
            _ => None,
        }
    });
    changed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a zone from its gateways (chassis, host, address) and the gateway of its port.
    fn zone(gateways: &[[&str; 3]], active: Option<&str>) -> Zone {
        let gateways = gateways.iter().map(|[chassis, host, address]| Gateway {
            chassis: (*chassis).to_owned(),
            host: (*host).to_owned(),
            addresses: vec![(*address).to_owned()],
            ..Gateway::default()
        });
        let port = Port {
            switch: "ts".to_owned(),
            gateway: active.map(str::to_owned),
            ..Port::default()
        };
        Zone {
            gateways: gateways.collect(),
            ports: vec![port],
            ..Zone::default()
        }
    }

    #[test]
    fn gateways_come_go_and_take_over() {
        let (a, b) = (["1", "a", "10.0.0.1"], ["2", "b", "10.0.0.2"]);
        let states = [
            zone(&[a], None),
            zone(&[a], Some("a")),
            zone(&[a, b], Some("a")),
            zone(&[a, b], Some("a")),
            zone(&[b], Some("b")),
            zone(&[["2", "b", "10.0.0.3"]], Some("b")),
            zone(&[["3", "b", "10.0.0.3"]], None),
        ];
        let events = states.windows(2).map(|pair| {
            let events = gateway_events(&pair[0], &pair[1]);
            events
                .iter()
                .map(Text::to_string)
                .collect::<Vec<_>>()
                .join(" | ")
        });
        let expected = [
            "the gateway of ts is now a; it was unset",
            "gateway b added, at 10.0.0.2",
            "",
            "gateway a removed | the gateway of ts moved from a to b",
            "gateway b changed its tunnels, at 10.0.0.3",
            "gateway b removed | gateway b added, at 10.0.0.3 | the gateway of ts is now unset; it was b",
        ];
        assert_eq!(events.collect::<Vec<_>>(), expected);
    }
}
