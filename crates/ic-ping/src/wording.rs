//! Lists of gateways.

use std::net::IpAddr;

use ic_view::format::more;
use ic_view::text::{Text, text};
use ic_zones::interconnection::Gateway;

/// Maximum number of items that a list names. The others are counted.
const MAX_NAMED: usize = 10;

/// Names a gateway with its zone and one of its addresses.
pub fn gateway_at(gateway: &Gateway, address: Option<IpAddr>) -> Text {
    let address = address.map(|it| text!(" ({:address})", it));
    text!(
        "{:name} of {:name}{}",
        gateway.host,
        gateway.zone,
        address.unwrap_or_default()
    )
}

/// Joins the first items with commas, and counts the others.
pub fn listed(mut items: impl Iterator<Item = Text>) -> Text {
    let named = items
        .by_ref()
        .take(MAX_NAMED)
        .reduce(|list, item| text!("{}, {}", list, item));
    text!("{}{}", named.unwrap_or_default(), more(items.count()))
}
