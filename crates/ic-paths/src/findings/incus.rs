//! The keys that Incus keeps on its transit switches. Without them, it can neither add a zone to a peering nor end it.

use ic_view::finding::Issue;
use ic_view::text::text;
use ipnet::IpNet;

use crate::analysis::Analysis;
use crate::topology::TransitPort;

/// Returns whether Incus has created a switch that is gone. Its name tells, unless the integration has a pattern of its
/// own. Then the names of its ports and the form of their networks do.
pub(super) fn has_created(analysis: &Analysis, switch: &str) -> bool {
    let is_drawn = |port: &TransitPort| {
        let has_name = port.name == format!("{switch}-{}", analysis.zone_name(port.zone));
        has_name
            && matches!(addresses(port), [Some(IpNet::V4(v4)), Some(IpNet::V6(v6))]
                if v4.addr().is_link_local() && v4.prefix_len() == 28
                    && v6.addr().segments()[0] == 0xfd42 && v6.prefix_len() == 64)
    };
    switch.starts_with("ts-incus-") || analysis.topology.routed_ports(switch).any(is_drawn)
}

/// Returns the `external_ids` of such a switch, as far as its ports show them.
pub(super) fn external_ids(analysis: &Analysis, switch: &str) -> Vec<(String, String)> {
    let mut ids = vec![("incus-managed".to_owned(), "true".to_owned())];
    for (family, key) in ["incus-subnet-ipv4", "incus-subnet-ipv6"]
        .into_iter()
        .enumerate()
    {
        let network = analysis
            .topology
            .routed_ports(switch)
            .find_map(|port| addresses(port)[family]);
        ids.extend(network.map(|network| (key.to_owned(), network.trunc().to_string())));
    }
    let mut allocations = Vec::new();
    for port in analysis.topology.routed_ports(switch) {
        // Incus ignores an allocation that lacks one of the families.
        if let [Some(v4), Some(v6)] = addresses(port) {
            let key = format!("incus-allocation-{}", analysis.zone_name(port.zone));
            allocations.push((key, format!("{},{}", v4.addr(), v6.addr())));
        }
    }
    allocations.sort();
    allocations.dedup_by(|next, first| next.0 == first.0);
    ids.extend(allocations);
    ids
}

/// Tells in an issue whose commands recreate these switches what they cannot do for those of Incus.
pub fn add_caveat(issue: &mut Issue, analysis: &Analysis, switches: &[String]) {
    if switches.iter().any(|switch| has_created(analysis, switch)) {
        issue.effect = text!(
            "{} For a switch of Incus, a backup is better than the command, which knows only the zones whose ports \
             are here: Incus could give an absent zone's addresses out again.",
            issue.effect.clone()
        );
    }
}

/// Returns the first IPv4 and the first IPv6 address of a port, each with its length.
fn addresses(port: &TransitPort) -> [Option<IpNet>; 2] {
    [false, true].map(|is_ipv6| {
        let mut networks = port.addresses.networks.iter().copied();
        networks.find(|network| network.addr().is_ipv6() == is_ipv6)
    })
}
