//! Lists of gateways.

use std::net::IpAddr;

use ic_view::short_list::{Remainder, short_list};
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
pub fn listed(items: impl Iterator<Item = Text>) -> Text {
    short_list(items, MAX_NAMED, Remainder::Plus)
}
