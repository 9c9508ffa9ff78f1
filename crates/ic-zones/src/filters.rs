//! Finds the options that prevent a zone's `ovn-ic` from learning or advertising a prefix.

use ic_addresses::parse_prefix;
use ic_view::text::{Text, text};
use ipnet::IpNet;

use crate::tables::{Options, is_on};
use crate::zone::{Router, RouterPort, Zone};

/// The names of the zone-wide deny list, from OVN 24.09 on and before.
const DENY_LISTS: [&str; 2] = ["ic-route-denylist", "ic-route-blacklist"];

/// Whether a zone learns a route or advertises it. OVN has separate options for each direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exchange {
    Learn,
    Advertise,
}

/// Returns what keeps a prefix from being exchanged over a router's port, as a part of a sentence.
pub fn obstacle(
    zone: &Zone,
    router: &Router,
    port: &RouterPort,
    exchange: Exchange,
    prefix: IpNet,
) -> Option<Text> {
    if port.is_from_tsp {
        return Some(text!(
            "`ovn-ic` exchanges no routes over port {:name}, which was attached with `tsp-add`",
            port.name
        ));
    }
    let end = match exchange {
        Exchange::Learn => "learn",
        Exchange::Advertise => "adv",
    };
    let switch = format!("ic-route-{end}");
    if !is_on(&zone.options, &switch) {
        return Some(text!("{:code} is off", switch));
    }
    for key in DENY_LISTS {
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
    let key = tag_filter(zone, port).filter(|_| exchange == Exchange::Learn)?;
    Some(text!(
        "port {:name} has {:code}, which may exclude it",
        port.name,
        key
    ))
}

/// Returns the option by which a port selects the routes to learn by their tags.
///
/// From OVN 26.09 on, valid rules override the older option. `ovn-ic` ignores rules without an action or a tag.
fn tag_filter(zone: &Zone, port: &RouterPort) -> Option<&'static str> {
    const RULES: &str = "ic-route-learn-tag-rules";
    const FILTER: &str = "ic-route-filter-tag";
    let rules = port.options.get(RULES).and_then(|it| it.split_once(':'));
    let has_rules = rules.is_some_and(|(action, tags)| {
        matches!(action, "allow" | "block") && tags.split(',').any(|tag| !tag.is_empty())
    });
    if has_rules && release(zone).is_none_or(|it| it >= (26, 9)) {
        return Some(RULES);
    }
    port.options.contains_key(FILTER).then_some(FILTER)
}

/// Returns the year and the month of the zone's OVN release, or `None` if its `ovn-northd` has not recorded them.
fn release(zone: &Zone) -> Option<(u32, u32)> {
    let mut parts = zone.options.get("northd_internal_version")?.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// Returns the reason and the remedy, if the zone's release may deny an IPv6 prefix because of an unrelated entry.
pub fn ipv6_deny_bug(zone: &Zone, prefix: IpNet) -> Option<(Text, Text)> {
    // The first fix, in 24.03.0, still denies a prefix that has all the one bits of an entry.
    let (year, _) = release(zone)?;
    if prefix.addr().is_ipv4() || year >= 25 {
        return None;
    }
    let (key, entry) = DENY_LISTS.into_iter().find_map(|key| {
        let mut entries = entries(&zone.options, key);
        Some((
            key,
            entries.find(|it| it.addr().is_ipv6() && it.prefix_len() <= prefix.prefix_len())?,
        ))
    })?;
    let why = text!(
        "{:code} has {:address}, which many releases before OVN 25.03 also apply to unrelated IPv6 prefixes",
        key,
        entry
    );
    let remedy =
        text!("If the zone's `ovn-ic` is running, upgrade its OVN, or add a static route.");
    Some((why, remedy))
}

fn entries<'a>(options: &'a Options, key: &str) -> impl Iterator<Item = IpNet> + use<'a> {
    let list = options.get(key).map_or("", String::as_str);
    list.split(',').filter_map(|it| parse_prefix(it.trim()))
}
