//! Runs all checks.

use std::collections::HashSet;

use ic_view::finding::Issue;

use super::{
    addresses, duplicate_routes, gateways, invalid, joining, limit, networks, next_hops, overlaps,
    remedies, requested_ports, router_networks, shared_networks, switches, tunnels, withheld_ports,
    zones,
};
use crate::analysis::Analysis;

/// Returns the issues that only depend on ports, gateways, switches and the entrances of zones.
pub fn find_link_issues(analysis: &Analysis) -> Vec<Issue> {
    let free = &mut remedies::FreeAddresses::new(&analysis.topology);
    let kinds = [
        addresses::addresses_twice(analysis, free),
        withheld_ports::issues(analysis, free),
        gateways::ports_without_gateway(analysis),
        joining::no_port(analysis, free),
        joining::alone(analysis, free),
        networks::other_networks(analysis, free),
        shared_networks::networks_twice(analysis, free),
        zones::no_subnet(analysis),
        zones::silent_routers(analysis),
        next_hops::unknown_next_hops(analysis, free),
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
        overlaps::subnet_overlaps(analysis),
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
