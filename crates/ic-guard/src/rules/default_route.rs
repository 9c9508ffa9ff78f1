//! What a /0 means among the prefixes of a rule.
//!
//! Beside other prefixes of its address family, a /0 permits only the default route, and owns nothing. A *lone* /0 is
//! a network like any other, so it owns every address of its family.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use super::ZoneRule;

const DEFAULT_ROUTES: [IpNet; 2] = [
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0),
];

/// Returns whether a prefix is `0.0.0.0/0` or `::/0`.
pub fn is_default_route(prefix: &IpNet) -> bool {
    prefix.prefix_len() == 0
}

/// Returns whether a prefix is the unspecified address. It stands beside the /0 of a zone that has no subnet of that
/// family. No host has this address, so any number of rules can list it.
fn is_placeholder(prefix: &IpNet) -> bool {
    prefix.addr().is_unspecified() && prefix.prefix_len() == prefix.max_prefix_len()
}

/// Returns the placeholders that keep a list of prefixes from having a lone /0.
pub fn missing_placeholders(prefixes: &[IpNet]) -> impl Iterator<Item = IpNet> {
    lone_defaults(prefixes).map(|default| default.addr().into())
}

/// Returns a short list of prefixes that permits these routes and the networks within them, but no lone /0.
pub fn summarize_routes(routes: impl IntoIterator<Item = IpNet>) -> Vec<IpNet> {
    let (mut prefixes, subnets): (Vec<IpNet>, Vec<IpNet>) =
        routes.into_iter().partition(is_default_route);
    for summary in IpNet::aggregate(&subnets) {
        match summary.subnets(1) {
            Ok(halves) if is_default_route(&summary) => prefixes.extend(halves),
            _ => prefixes.push(summary),
        }
    }
    prefixes.extend(Vec::from_iter(missing_placeholders(&prefixes)));
    prefixes.sort();
    prefixes.dedup();
    prefixes
}

fn lone_defaults(prefixes: &[IpNet]) -> impl Iterator<Item = IpNet> {
    DEFAULT_ROUTES.into_iter().filter(|default| {
        let mut family = prefixes.iter().filter(|it| default.contains(*it));
        family.next() == Some(default) && family.all(is_default_route)
    })
}

impl ZoneRule {
    /// Returns each /0 that is the only prefix of its address family.
    pub fn lone_defaults(&self) -> impl Iterator<Item = IpNet> {
        lone_defaults(&self.prefixes)
    }

    /// Returns a lone /0 that stood beside other prefixes of its family in an earlier version of the rule.
    pub fn widened_default(&self, earlier: &ZoneRule) -> Option<IpNet> {
        let is_subnet = |default: &IpNet, it: &IpNet| default != it && default.contains(it);
        self.lone_defaults()
            .find(|default| earlier.prefixes.iter().any(|it| is_subnet(default, it)))
    }

    /// Returns the networks within which the zone may advertise, and zones without prefixes may not.
    pub fn owned_prefixes(&self) -> impl Iterator<Item = IpNet> {
        let prefixes = self.prefixes.iter().copied();
        let subnets = prefixes.filter(|it| !is_default_route(it) && !is_placeholder(it));
        self.lone_defaults().chain(subnets)
    }
}
