//! The options by which a zone's `ovn-ic` neither learns nor advertises a prefix.

use ic_view::text::{Text, text};
use ipnet::IpNet;

use crate::interconnection::parse_network;
use crate::tables::{Options, is_on};
use crate::zone::{Router, RouterPort, Zone};

/// The direction of a route, as the names of OVN's options end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exchange {
    Learn,
    Advertise,
}

/// Returns the option that keeps a prefix from being exchanged over a router's port, as a part of a sentence.
pub fn obstacle(
    zone: &Zone,
    router: &Router,
    port: &RouterPort,
    exchange: Exchange,
    prefix: IpNet,
) -> Option<Text> {
    let end = match exchange {
        Exchange::Learn => "learn",
        Exchange::Advertise => "adv",
    };
    let switch = format!("ic-route-{end}");
    if !is_on(&zone.options, &switch) {
        return Some(text!("{:code} is off", switch));
    }
    for key in ["ic-route-denylist", "ic-route-blacklist"] {
        if let Some(entry) = entries(&zone.options, key).find(|it| it.contains(&prefix)) {
            return Some(text!("{:code} has {:address}", key, entry));
        }
    }
    let (deny, allow) = (
        format!("ic-route-deny-{end}"),
        format!("ic-route-filter-{end}"),
    );
    let of_router = |key| entries(&router.options, key).chain(entries(&port.options, key));
    if let Some(entry) = of_router(&deny).find(|it| it.contains(&prefix)) {
        return Some(text!(
            "{:code} of router {:name} has {:address}",
            deny,
            router.name,
            entry
        ));
    }
    if of_router(&allow).next().is_some() && !of_router(&allow).any(|it| it.contains(&prefix)) {
        return Some(text!(
            "{:code} of router {:name} lacks it",
            allow,
            router.name
        ));
    }
    // Tags are columns of the offered routes that are not read, so this is only a possible reason.
    let has_tag_filter =
        exchange == Exchange::Learn && port.options.contains_key("ic-route-filter-tag");
    has_tag_filter.then(|| {
        text!(
            "port {:name} has `ic-route-filter-tag`, which may exclude it",
            port.name
        )
    })
}

fn entries<'a>(options: &'a Options, key: &str) -> impl Iterator<Item = IpNet> + use<'a> {
    let list = options.get(key).map_or("", String::as_str);
    list.split(',').filter_map(|it| parse_network(it.trim()))
}
