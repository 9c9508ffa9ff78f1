//! Finds the options that prevent a zone's `ovn-ic` from learning or advertising a prefix.

use ic_addresses::parse_prefix;
use ic_view::finding::tool_argument;
use ic_view::text::{Text, text};
use ipnet::IpNet;

use crate::tables::is_on;
use crate::tags::TagRule;
use crate::zone::{Router, RouterPort, Zone};

/// Whether a zone learns a route or advertises it. OVN has separate options for each direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exchange {
    Learn,
    Advertise,
}

/// What keeps a prefix from being exchanged.
pub struct Obstacle {
    /// The reason, as a part of a sentence.
    pub why: Text,
    pub remedy: Text,
    /// The arguments of `ovn-nbctl` that show it.
    pub nbctl: String,
}

/// A row whose options have filters.
#[derive(Clone, Copy)]
enum Holder<'a> {
    Zone(&'a Zone),
    Router(&'a Router),
    Port(&'a RouterPort),
}

impl<'a> Holder<'a> {
    fn entries(self, key: &str) -> impl Iterator<Item = IpNet> + use<'a> {
        let options = match self {
            Holder::Zone(zone) => &zone.options,
            Holder::Router(router) => &router.options,
            Holder::Port(port) => &port.options,
        };
        let list = options.get(key).map_or("", String::as_str);
        list.split(',').filter_map(|it| parse_prefix(it.trim()))
    }

    /// Returns one of the row's options as a part of a sentence.
    fn option(self, key: &str) -> Text {
        match self {
            Holder::Zone(_) => text!("{:code}", key),
            Holder::Router(router) => text!("{:code} of router {:name}", key, router.name),
            Holder::Port(port) => text!("{:code} of port {:name}", key, port.name),
        }
    }

    fn obstacle(self, why: Text) -> Obstacle {
        let row = match self {
            Holder::Zone(_) => "NB_Global .".to_owned(),
            Holder::Router(router) => format!("Logical_Router {}", tool_argument(&router.name)),
            Holder::Port(port) => format!("Logical_Router_Port {}", tool_argument(&port.name)),
        };
        let mut remedy = Text::from("Change this option, or add a static route.");
        // Kube-OVN overwrites only the options of the whole zone.
        if let Holder::Zone(zone) = self {
            let for_kube_ovn = text!(
                "Change this option through Kube-OVN, or add a static route. The `auto-route` \
                setting in the ConfigMap `ovn-ic-config` enables route learning and advertising, and \
                `disableInterConnection` puts a subnet on the deny list."
            );
            remedy = zone.platform().remedy(for_kube_ovn, remedy);
        }
        let nbctl = format!("get {row} options");
        Obstacle { why, remedy, nbctl }
    }
}

/// Returns what keeps a prefix from being exchanged over a router's port.
pub fn obstacle(
    zone: &Zone,
    router: &Router,
    port: &RouterPort,
    exchange: Exchange,
    prefix: IpNet,
) -> Option<Obstacle> {
    if port.is_from_tsp {
        return Some(Obstacle {
            why: text!(
                "`ovn-ic` exchanges no routes over port {:name}, which was attached with `tsp-add`",
                port.name
            ),
            remedy: "Add a static route in each zone that must reach this subnet.".into(),
            nbctl: format!("lr-route-list {}", tool_argument(&router.name)),
        });
    }
    let end = match exchange {
        Exchange::Learn => "learn",
        Exchange::Advertise => "adv",
    };
    let switch = format!("ic-route-{end}");
    if !is_on(&zone.options, &switch) {
        return Some(Holder::Zone(zone).obstacle(text!("{:code} is off", switch)));
    }
    let (deny, allow) = (
        format!("ic-route-deny-{end}"),
        format!("ic-route-filter-{end}"),
    );
    let local = [Holder::Router(router), Holder::Port(port)];
    let global = [(Holder::Zone(zone), deny_list(zone))];
    for (holder, key) in global
        .into_iter()
        .chain(local.map(|it| (it, deny.as_str())))
    {
        if let Some(entry) = holder.entries(key).find(|it| it.contains(&prefix)) {
            return Some(holder.obstacle(text!("{} has {:address}", holder.option(key), entry)));
        }
    }
    // The lists of the router and its port count as one.
    let mut allowed = local.iter().flat_map(|it| it.entries(&allow));
    if !allowed.any(|it| it.contains(&prefix))
        && let Some(holder) = local.iter().find(|it| it.entries(&allow).next().is_some())
    {
        return Some(holder.obstacle(text!("{} lacks it", holder.option(&allow))));
    }
    None
}

/// Returns the name of the one zone-wide deny list that `ovn-ic` reads.
///
/// From OVN 24.09 on, the newer option overrides the older one, unless it is empty.
fn deny_list(zone: &Zone) -> &'static str {
    const NEWER: &str = "ic-route-denylist";
    let is_set = zone.options.get(NEWER).is_some_and(|it| !it.is_empty());
    if is_set && release(zone).is_none_or(|it| it >= (24, 9)) {
        NEWER
    } else {
        "ic-route-blacklist"
    }
}

/// Returns the rule by which a port does not learn the routes with a tag. `None` if it learns them.
pub fn tag_obstacle(zone: &Zone, port: &RouterPort, tag: &str) -> Option<Obstacle> {
    let rule = TagRule::of(zone, port).filter(|rule| !rule.admits(tag))?;
    let route = match tag {
        "" => text!("routes without a tag"),
        tag => text!("its tag {:name}", tag),
    };
    let why = text!(
        "port {:name} has {}, which excludes {}",
        port.name,
        rule.text(),
        route
    );
    Some(Obstacle {
        remedy: text!(
            "If the two are meant to reach each other, correct this rule, or the other port's `ic-route-tag`."
        ),
        ..Holder::Port(port).obstacle(why)
    })
}

/// Returns the year and the month of the zone's OVN release, or `None` if its `ovn-northd` has not recorded them.
pub fn release(zone: &Zone) -> Option<(u32, u32)> {
    let mut parts = zone.options.get("northd_internal_version")?.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// Returns an obstacle if the zone's release may deny an IPv6 prefix because of an unrelated entry.
pub fn ipv6_deny_bug(zone: &Zone, prefix: IpNet) -> Option<Obstacle> {
    // The first fix, in 24.03.0, still denies a prefix that has all the one bits of an entry.
    let (year, _) = release(zone)?;
    if prefix.addr().is_ipv4() || year >= 25 {
        return None;
    }
    let (holder, key) = (Holder::Zone(zone), deny_list(zone));
    let mut entries = holder.entries(key);
    let entry = entries.find(|it| it.addr().is_ipv6() && it.prefix_len() <= prefix.prefix_len())?;
    let why = text!(
        "{:code} has {:address}, which many releases before OVN 25.03 also apply to unrelated IPv6 prefixes",
        key,
        entry
    );
    let remedy =
        text!("If the zone's `ovn-ic` is running, upgrade its OVN, or add a static route.");
    Some(Obstacle {
        remedy,
        ..holder.obstacle(why)
    })
}
