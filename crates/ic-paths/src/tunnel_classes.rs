//! Compares the gateways on a switch. Gateways with the same kinds of tunnels form a class, and the larger class is
//! assumed to be correct.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::analysis::Analysis;
use crate::links::{TunnelKind, VXLAN, common_tunnel};
use crate::topology::{TransitGateway, TransitPort};

/// A gateway without a tunnel to that of another zone.
#[derive(Debug)]
pub struct TunnelMismatch {
    pub gateway: Arc<TransitGateway>,
    pub other: Arc<TransitGateway>,
    /// Set if the gateway only has VXLAN, and that cannot carry the key.
    pub long_key: Option<LongKey>,
}

/// The tunnel key of a switch or router that is too large for VXLAN.
#[derive(Debug, Clone)]
pub struct LongKey {
    pub switch: String,
    pub key: i64,
    pub cure: Cure,
}

/// What gives the gateways on a switch or router with a long key a working tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cure {
    /// `vxlan_mode`, with which `ovn-ic` gives switches small keys.
    SmallKey,
    /// Geneve, because routers never get a small key, or because another gateway has no VXLAN tunnel.
    Geneve,
    /// Geneve, because a zone is known to be older than `vxlan_mode`.
    GeneveOrUpgrade,
}

fn cure(analysis: &Analysis, switch: &str, gateways: &[&Arc<TransitGateway>]) -> Cure {
    let has_vxlan =
        |gateway: &&Arc<TransitGateway>| gateway.tunnel_kinds().any(|((kind, _), _)| kind == VXLAN);
    if analysis.switches.datapaths(switch).next().is_none() || !gateways.iter().all(has_vxlan) {
        Cure::Geneve
    } else if analysis.has_old_zone() {
        Cure::GeneveOrUpgrade
    } else {
        Cure::SmallKey
    }
}

/// Returns the gateways of these ports that have no usable tunnel in common with those of a larger class.
pub fn compare<'a>(
    analysis: &Analysis,
    switch: &str,
    ports: impl Iterator<Item = &'a Arc<TransitPort>>,
) -> Vec<TunnelMismatch> {
    let long_key = analysis.key_beyond_vxlan(switch);
    let is_key_small = long_key.is_none();
    let carries = |kind: &str| kind != VXLAN || is_key_small;
    let gateways = ports.filter_map(|port| analysis.topology.gateway(port).ok());
    let gateways: Vec<_> = gateways.collect();
    let mut classes: BTreeMap<BTreeSet<TunnelKind>, Vec<(usize, &Arc<TransitGateway>)>> =
        BTreeMap::new();
    let mut mismatches = Vec::new();
    let long_key: Option<LongKey> = long_key.map(|key| LongKey {
        switch: switch.to_owned(),
        key,
        cure: cure(analysis, switch, &gateways),
    });
    for (place, &gateway) in gateways.iter().enumerate() {
        let kinds: BTreeSet<_> = gateway.tunnel_kinds().map(|(kind, _)| kind).collect();
        if kinds.is_empty() || kinds.iter().any(|(kind, _)| carries(kind)) {
            classes.entry(kinds).or_default().push((place, gateway));
        } else if let Some(other) = gateways.iter().find(|it| it.zone != gateway.zone) {
            mismatches.push(TunnelMismatch {
                gateway: Arc::clone(gateway),
                other: Arc::clone(other),
                long_key: long_key.clone(),
            });
        }
    }
    let mut classes: Vec<_> = classes.into_iter().collect();
    // Geneve is what OVN recommends, and the only type that all its features work with.
    classes.sort_by_key(|(kinds, gateways)| {
        let is_local = kinds.iter().all(|(_, family)| *family == "loopback");
        let has_geneve = kinds.iter().any(|(kind, _)| *kind == "geneve");
        let first = gateways.first().map(|(place, _)| *place);
        (is_local, Reverse((gateways.len(), has_geneve)), first)
    });
    for (rank, (_, gateways)) in classes.iter().enumerate() {
        for &(_, gateway) in gateways {
            let mut others = classes[..rank].iter().filter_map(|(_, others)| {
                let mut others = others.iter().map(|(_, it)| *it);
                others.find(|it| it.zone != gateway.zone)
            });
            let has_tunnel = |other| common_tunnel(gateway, other).is_some_and(|it| carries(it.0));
            if let Some(other) = others.find(|it| !has_tunnel(it)) {
                mismatches.push(TunnelMismatch {
                    gateway: Arc::clone(gateway),
                    other: Arc::clone(other),
                    long_key: None,
                });
            }
        }
    }
    mismatches
}
