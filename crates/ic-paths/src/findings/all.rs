//! Runs all checks.

use std::collections::HashSet;

use ic_view::finding::Issue;

use super::{
    addresses, duplicate_routes, gateways, invalid, joining, limit, networks, next_hops, overlaps,
    remedies, requested_ports, router_networks, shared_networks, switches, tunnels, withheld_ports,
    zones,
};
use crate::analysis::Analysis;
use crate::selection::Scope;

/// Returns the issues that only depend on ports, gateways, switches and the entrances of zones.
pub fn find_link_issues(analysis: &Analysis) -> Vec<Issue> {
    let free = &mut remedies::FreeAddresses::new(&analysis.topology);
    let all = Scope::default();
    let kinds = [
        addresses::addresses_twice(analysis, free, all),
        withheld_ports::issues(analysis, free),
        gateways::ports_without_gateway(analysis, all),
        joining::no_port(analysis, free),
        joining::alone(analysis, free),
        networks::other_networks(analysis, free, all),
        shared_networks::networks_twice(analysis, free),
        zones::no_subnet(analysis),
        zones::routers_without_routes(analysis, all),
        next_hops::unknown_next_hops(analysis, free, all),
        tunnels::tunnel_mismatches(analysis),
        tunnels::tunnel_keys_twice(analysis),
        tunnels::port_keys_twice(analysis),
        tunnels::tunnel_addresses_twice(analysis),
        switches::switch_mismatches(analysis),
        invalid::invalid_addresses(analysis),
        requested_ports::without_binding(analysis),
        router_networks::clashes(analysis),
        router_networks::invalid_networks(analysis),
        zones::unknown_check_targets(analysis),
    ];
    kinds.into_iter().flat_map(limit).collect()
}

/// Returns all issues: those that any route can change, and those that [`find_link_issues`] has found.
pub fn find_issues(analysis: &Analysis) -> Vec<Issue> {
    let kinds = [
        overlaps::subnet_overlaps(analysis, Scope::default()),
        zones::no_gateway(analysis),
        joining::no_way_back(analysis),
        zones::old_routes(analysis),
        duplicate_routes::issues(analysis),
        zones::unregistered_zones(analysis),
        invalid::invalid_routes(analysis),
    ];
    let issues = kinds.into_iter().flat_map(limit);
    let of_links = analysis.link_issues.iter().flatten().cloned();
    let mut issues: Vec<Issue> = issues.chain(of_links).collect();
    let mut keys = HashSet::new();
    for issue in &mut issues {
        // Names that are replaced by the beginning of a UUID can be equal.
        while !keys.insert(issue.key.clone()) {
            issue.key.push_str(".2");
        }
    }
    issues
}

/// Runs the checks that put the faults of several switches into one issue, for one of these switches.
pub(crate) fn find_issues_on(analysis: &Analysis, scope: Scope) -> Vec<Issue> {
    let free = &mut remedies::FreeAddresses::new(&analysis.topology);
    let kinds = [
        addresses::addresses_twice(analysis, free, scope),
        gateways::ports_without_gateway(analysis, scope),
        networks::other_networks(analysis, free, scope),
        zones::routers_without_routes(analysis, scope),
        next_hops::unknown_next_hops(analysis, free, scope),
        overlaps::subnet_overlaps(analysis, scope),
    ];
    kinds.into_iter().flatten().collect()
}
