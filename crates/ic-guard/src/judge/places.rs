//! Enforces a zone's route quota: decides which routes are published, and which wait for a free slot.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::Hash;

use ipnet::IpNet;
use ovsdb::Uuid;

use crate::mark::MAX_ROUTES_PER_PREFIX;
use crate::rules::Rules;

/// The properties of a route that decide whether it is published.
#[derive(Debug, Clone, Copy)]
pub(super) struct Route {
    pub(super) id: Uuid,
    /// The masked prefix, or `None` if it does not parse or the route leads to a withheld port.
    pub(super) prefix: Option<IpNet>,
    /// A hash of its switch and route table.
    pub(super) scope: u64,
    pub(super) is_connected: bool,
    /// Whether other zones see it before the transaction.
    pub(super) is_published: bool,
}

/// A prefix's priority for a slot: already published prefixes first, then connected ones. It does not depend on UUIDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    is_new: bool,
    is_static: bool,
    prefix: IpNet,
}

impl Turn {
    fn waiting(is_connected: bool, prefix: IpNet) -> Turn {
        Turn {
            is_new: true,
            is_static: !is_connected,
            prefix,
        }
    }
}

/// The index of one zone's stored routes.
#[derive(Debug, Default)]
pub(super) struct ZoneRoutes {
    stored: usize,
    /// Number of published routes by prefix. Empty if the zone has no limit.
    published: HashMap<IpNet, usize>,
    /// Number of published routes by prefix and scope. Empty if the zone has no limit.
    published_in_scope: HashMap<(IpNet, u64), usize>,
    /// The routes that are withheld only because of a limit, each with its scope.
    waiting: BTreeMap<Turn, BTreeMap<Uuid, u64>>,
}

fn limit_of(rules: &Rules, zone: &str) -> Option<usize> {
    usize::try_from(rules.rule_of(zone)?.max_prefixes?).ok()
}

fn count_down<K: Hash + Eq>(counts: &mut HashMap<K, usize>, key: &K) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        _ => drop(counts.remove(key)),
    }
}

impl ZoneRoutes {
    /// Returns the number of routes, withheld ones included.
    pub(super) fn stored(&self) -> usize {
        self.stored
    }

    pub(super) fn add(&mut self, rules: &Rules, zone: &str, route: Route) {
        self.stored += 1;
        let (Some(prefix), Some(_)) = (route.prefix, limit_of(rules, zone)) else {
            return;
        };
        if route.is_published {
            *self.published.entry(prefix).or_default() += 1;
            *self
                .published_in_scope
                .entry((prefix, route.scope))
                .or_default() += 1;
        } else if rules.may_advertise(zone, prefix) {
            let turn = Turn::waiting(route.is_connected, prefix);
            self.waiting
                .entry(turn)
                .or_default()
                .insert(route.id, route.scope);
        }
    }

    /// Removes a route that was added with the same values.
    pub(super) fn remove(&mut self, route: Route) {
        self.stored -= 1;
        let Some(prefix) = route.prefix else { return };
        let turn = Turn::waiting(route.is_connected, prefix);
        if route.is_published {
            count_down(&mut self.published, &prefix);
            count_down(&mut self.published_in_scope, &(prefix, route.scope));
        } else if let Some(ids) = self.waiting.get_mut(&turn) {
            ids.remove(&route.id);
            if ids.is_empty() {
                self.waiting.remove(&turn);
            }
        }
    }

    /// Decides about a transaction that replaces the routes `removed` by `added`. Returns whether each added route is
    /// published, and the waiting routes that move up. The time is proportional to these.
    pub(super) fn place(
        &self,
        rules: &Rules,
        zone: &str,
        removed: &[Route],
        added: &[Route],
    ) -> Vec<(Uuid, bool)> {
        let allowed = |route: &Route| route.prefix.filter(|it| rules.may_advertise(zone, *it));
        let Some(limit) = limit_of(rules, zone) else {
            return added
                .iter()
                .map(|it| (it.id, allowed(it).is_some()))
                .collect();
        };
        let gone: HashSet<Uuid> = removed.iter().map(|route| route.id).collect();
        let mut lost: HashMap<IpNet, usize> = HashMap::new();
        let mut freed: HashMap<(IpNet, u64), usize> = HashMap::new();
        for route in removed.iter().filter(|it| it.is_published) {
            if let Some(prefix) = route.prefix {
                *lost.entry(prefix).or_default() += 1;
                *freed.entry((prefix, route.scope)).or_default() += 1;
            }
        }
        let stays =
            |prefix: &IpNet| self.published.get(prefix) > Some(lost.get(prefix).unwrap_or(&0));
        let taken = self.published.len() - lost.keys().filter(|it| !stays(it)).count();
        let room = limit.saturating_sub(taken);

        // A prefix has two turns at most, so these include the first `room` prefixes that wait.
        let waiting =
            (self.waiting.iter()).filter(|(_, ids)| ids.keys().any(|id| !gone.contains(id)));
        let mut turns: Vec<Turn> = waiting
            .map(|(turn, _)| *turn)
            .filter(|turn| !stays(&turn.prefix))
            .take(room.saturating_mul(2))
            .collect();
        turns.extend(added.iter().filter_map(|route| {
            let prefix = allowed(route)?;
            Some(Turn {
                is_new: !route.is_published && !self.published.contains_key(&prefix),
                is_static: !route.is_connected,
                prefix,
            })
        }));
        turns.sort_unstable();
        let mut placed = BTreeSet::new();
        for turn in turns.iter().filter(|turn| !stays(&turn.prefix)) {
            if placed.len() == room {
                break;
            }
            placed.insert(turn.prefix);
        }

        let has_place = |prefix| stays(&prefix) || placed.contains(&prefix);
        let mut counts = HashMap::new();
        let mut take_place = |key: (IpNet, u64)| {
            let count = counts.entry(key).or_insert_with(|| {
                let published = self.published_in_scope.get(&key).unwrap_or(&0);
                published.saturating_sub(*freed.get(&key).unwrap_or(&0))
            });
            *count += 1;
            *count <= MAX_ROUTES_PER_PREFIX
        };
        let mut added: Vec<&Route> = added.iter().collect();
        added.sort_by_key(|it| (!it.is_published, !it.is_connected, it.id));
        let mut places = Vec::new();
        for route in added {
            let prefix = allowed(route).filter(|it| has_place(*it));
            places.push((
                route.id,
                prefix.is_some_and(|it| take_place((it, route.scope))),
            ));
        }
        let opened = lost.keys().filter(|it| stays(it)).chain(&placed);
        for turn in opened.flat_map(|prefix| [true, false].map(|it| Turn::waiting(it, *prefix))) {
            for (id, scope) in self.waiting.get(&turn).into_iter().flatten() {
                if !gone.contains(id) && take_place((turn.prefix, *scope)) {
                    places.push((*id, true));
                }
            }
        }
        places
    }
}
