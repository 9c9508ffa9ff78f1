//! Lets the paths through one tunnel share their work, as each tenant of two gateways has a path of its own.
//!
//! If each path retried by itself, one lost round would be followed by a flood that causes further loss. And of many
//! paths, some would always seem lossy by chance. So one path *leads* the tunnel: it is watched as if it were alone. The
//! others send their single echoes, take its largest packet and its loss, and take turns for anything more.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use crate::watch::{Lead, Watch};

/// Maximum number of bursts in a round, and of searches at one time, through one tunnel, besides those of its lead.
const EXTRA_WORK: usize = 2;

/// A watch with the place of its target.
pub(crate) type Placed<'a> = (usize, &'a Watch);

/// Returns the place of each tunnel's lead, and what it has measured. It is the first path that works, or else the first.
pub(crate) fn leads<'a>(
    watches: impl Iterator<Item = Placed<'a>>,
) -> HashMap<IpAddr, (usize, Lead)> {
    let mut leads: HashMap<IpAddr, Placed> = HashMap::new();
    for (place, watch) in watches {
        let lead = leads.entry(watch.far_gateway()).or_insert((place, watch));
        if watch.can_lead() && !lead.1.can_lead() {
            *lead = (place, watch);
        }
    }
    let leads = leads.into_iter();
    leads
        .map(|(far, (place, watch))| (far, (place, watch.as_lead())))
        .collect()
}

/// Returns the places of the watches that may send a burst in this round. The longest silence goes first.
pub(crate) fn bursts(watches: &[Placed]) -> HashSet<usize> {
    let mut wanting = Vec::from_iter(watches.iter().copied().filter(|it| it.1.needs_burst()));
    wanting.sort_by_key(|it| Reverse(it.1.misses));
    admit(wanting).collect()
}

/// Returns the places of those watches for which their tunnels have room, in the same order.
pub(crate) fn admit(watches: Vec<Placed>) -> impl Iterator<Item = usize> {
    let mut admitted: HashMap<IpAddr, usize> = HashMap::new();
    watches.into_iter().filter_map(move |(place, watch)| {
        if watch.is_lead() {
            return Some(place);
        }
        let count = admitted.entry(watch.far_gateway()).or_default();
        *count += 1;
        (*count <= EXTRA_WORK).then_some(place)
    })
}

/// Returns the tunnels through which nothing was answered in this round, not even a burst.
pub(crate) fn dead_tunnels<'a>(playing: impl Iterator<Item = &'a Watch>) -> HashSet<IpAddr> {
    let (mut tried, mut answering) = (HashSet::new(), HashSet::new());
    for watch in playing {
        if watch.has_answer_in_turn() {
            answering.insert(watch.far_gateway());
        } else if watch.has_burst_in_turn() {
            tried.insert(watch.far_gateway());
        }
    }
    &tried - &answering
}
