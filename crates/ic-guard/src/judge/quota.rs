//! Enforces a zone's route quota: decides which routes are published, and which wait for a free slot.
//!
//! The quota applies only to a zone whose rule has `max-prefixes`, and has two levels. A route needs a slot at both:
//!
//! | Slot | Limit |
//! |---|---|
//! | prefix slot | `max-prefixes` distinct prefixes in the zone |
//! | route slot | `MAX_ROUTES_PER_PREFIX` routes with the same prefix and scope |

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

/// A prefix's rank in the queue for slots: already published ones first, then connected ones. UUIDs play no part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_new: bool,
    is_static: bool,
    prefix: IpNet,
}

impl Rank {
    fn waiting(is_connected: bool, prefix: IpNet) -> Rank {
        Rank {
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
    waiting: BTreeMap<Rank, BTreeMap<Uuid, u64>>,
}

/// The routes that a transaction removes from a zone. A modified route counts as removed and added again.
#[derive(Default)]
struct Removals {
    /// All removed routes, withheld ones included.
    ids: HashSet<Uuid>,
    /// Number of removed routes that were published, by prefix.
    published: HashMap<IpNet, usize>,
    /// Number of removed routes that were published, by prefix and scope.
    published_in_scope: HashMap<(IpNet, u64), usize>,
}

impl Removals {
    fn of(removed: &[Route]) -> Removals {
        let mut removals: Removals = Removals::default();
        for route in removed {
            removals.ids.insert(route.id);
            if route.is_published
                && let Some(prefix) = route.prefix
            {
                let key: (IpNet, u64) = (prefix, route.scope);
                *removals.published.entry(prefix).or_default() += 1;
                *removals.published_in_scope.entry(key).or_default() += 1;
            }
        }
        removals
    }
}

/// Hands out the route slots during one transaction.
struct RouteSlots<'a> {
    routes: &'a ZoneRoutes,
    removals: &'a Removals,
    /// Number of routes that hold a slot or have asked for one, for each prefix and scope that was asked for.
    claims: HashMap<(IpNet, u64), usize>,
}

impl RouteSlots<'_> {
    /// Claims a slot for one more route. Returns whether one was free.
    fn try_claim(&mut self, prefix: IpNet, scope: u64) -> bool {
        let key: (IpNet, u64) = (prefix, scope);
        let published = count_of(&self.routes.published_in_scope, &key);
        let removed = count_of(&self.removals.published_in_scope, &key);
        let remaining = published.saturating_sub(removed);
        let claims = self.claims.entry(key).or_insert(remaining);
        *claims += 1;
        *claims <= MAX_ROUTES_PER_PREFIX
    }
}

fn limit_of(rules: &Rules, zone: &str) -> Option<usize> {
    usize::try_from(rules.rule_of(zone)?.max_prefixes?).ok()
}

/// Returns a route's prefix if the zone may advertise it, regardless of the quota.
fn allowed_prefix(rules: &Rules, zone: &str, route: &Route) -> Option<IpNet> {
    route.prefix.filter(|it| rules.may_advertise(zone, *it))
}

fn count_of<K: Hash + Eq>(counts: &HashMap<K, usize>, key: &K) -> usize {
    counts.get(key).copied().unwrap_or(0)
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
            let rank: Rank = Rank::waiting(route.is_connected, prefix);
            self.waiting
                .entry(rank)
                .or_default()
                .insert(route.id, route.scope);
        }
    }

    /// Removes a route that was added with the same values.
    pub(super) fn remove(&mut self, route: Route) {
        self.stored -= 1;
        let Some(prefix) = route.prefix else { return };
        let rank: Rank = Rank::waiting(route.is_connected, prefix);
        if route.is_published {
            count_down(&mut self.published, &prefix);
            count_down(&mut self.published_in_scope, &(prefix, route.scope));
        } else if let Some(ids) = self.waiting.get_mut(&rank) {
            ids.remove(&route.id);
            if ids.is_empty() {
                self.waiting.remove(&rank);
            }
        }
    }

    /// Applies the quota to a transaction that replaces the routes `removed` with `added`. Returns whether each added
    /// route is published, followed by the waiting routes that are published now. The time is proportional to these.
    pub(super) fn apply_quota(
        &self,
        rules: &Rules,
        zone: &str,
        removed: &[Route],
        added: &[Route],
    ) -> Vec<(Uuid, bool)> {
        let allowed = |route: &Route| allowed_prefix(rules, zone, route);
        let Some(max_prefixes) = limit_of(rules, zone) else {
            return added
                .iter()
                .map(|it| (it.id, allowed(it).is_some()))
                .collect();
        };
        let removals: Removals = Removals::of(removed);
        let added_ranks: Vec<Rank> = added
            .iter()
            .filter_map(|route| Some(self.rank_of_added(route, allowed(route)?)))
            .collect();
        let admitted: BTreeSet<IpNet> = self.admit_prefixes(max_prefixes, &removals, added_ranks);

        let mut slots: RouteSlots<'_> = RouteSlots {
            routes: self,
            removals: &removals,
            claims: HashMap::new(),
        };
        let mut decisions: Vec<(Uuid, bool)> = Vec::new();
        for route in in_claim_order(added) {
            let is_published = allowed(route).is_some_and(|prefix| {
                (self.keeps_prefix_slot(&removals, &prefix) || admitted.contains(&prefix))
                    && slots.try_claim(prefix, route.scope)
            });
            decisions.push((route.id, is_published));
        }
        for id in self.promote_waiting_routes(&removals, &admitted, &mut slots) {
            decisions.push((id, true));
        }
        decisions
    }

    /// Returns whether a prefix still has a published route after the removals.
    fn keeps_prefix_slot(&self, removals: &Removals, prefix: &IpNet) -> bool {
        count_of(&self.published, prefix) > count_of(&removals.published, prefix)
    }

    /// Returns the number of prefix slots that are free after the removals.
    fn free_prefix_slots(&self, max_prefixes: usize, removals: &Removals) -> usize {
        let vacated_slots = removals
            .published
            .keys()
            .filter(|prefix| !self.keeps_prefix_slot(removals, prefix))
            .count();
        max_prefixes.saturating_sub(self.published.len() - vacated_slots)
    }

    /// A prefix that was published before the transaction is not new, even if all of its routes are replaced.
    fn rank_of_added(&self, route: &Route, prefix: IpNet) -> Rank {
        Rank {
            is_new: !route.is_published && !self.published.contains_key(&prefix),
            is_static: !route.is_connected,
            prefix,
        }
    }

    /// Returns the ranks of the prefixes that still wait for a slot after the removals. The best come first, and there
    /// are at most `max_ranks`.
    fn waiting_ranks(&self, removals: &Removals, max_ranks: usize) -> Vec<Rank> {
        self.waiting
            .iter()
            .filter(|(_, ids)| ids.keys().any(|id| !removals.ids.contains(id)))
            .map(|(rank, _)| *rank)
            .filter(|rank| !self.keeps_prefix_slot(removals, &rank.prefix))
            .take(max_ranks)
            .collect()
    }

    /// Returns the prefixes that get the free prefix slots: the best ranked among the waiting and the added ones.
    fn admit_prefixes(
        &self,
        max_prefixes: usize,
        removals: &Removals,
        added_ranks: Vec<Rank>,
    ) -> BTreeSet<IpNet> {
        let free_slots = self.free_prefix_slots(max_prefixes, removals);
        // A prefix has at most two ranks, connected and static, so these cover the first `free_slots` waiting prefixes.
        let mut candidates: Vec<Rank> = self.waiting_ranks(removals, free_slots.saturating_mul(2));
        candidates.extend(added_ranks);
        candidates.sort_unstable();
        let mut admitted: BTreeSet<IpNet> = BTreeSet::new();
        for candidate in candidates {
            if admitted.len() == free_slots {
                break;
            }
            if !self.keeps_prefix_slot(removals, &candidate.prefix) {
                admitted.insert(candidate.prefix);
            }
        }
        admitted
    }

    /// Gives the remaining route slots to waiting routes, connected ones first, and returns those that get one. Only
    /// a prefix that has just been admitted, or that has lost some of its published routes, can have any to give.
    fn promote_waiting_routes(
        &self,
        removals: &Removals,
        admitted: &BTreeSet<IpNet>,
        slots: &mut RouteSlots<'_>,
    ) -> Vec<Uuid> {
        let shrunk_prefixes = removals
            .published
            .keys()
            .filter(|prefix| self.keeps_prefix_slot(removals, prefix));
        let mut promoted: Vec<Uuid> = Vec::new();
        for prefix in shrunk_prefixes.chain(admitted) {
            for is_connected in [true, false] {
                let rank: Rank = Rank::waiting(is_connected, *prefix);
                for (id, scope) in self.waiting.get(&rank).into_iter().flatten() {
                    if !removals.ids.contains(id) && slots.try_claim(*prefix, *scope) {
                        promoted.push(*id);
                    }
                }
            }
        }
        promoted
    }
}

/// Returns the routes in the order in which they claim route slots: already published ones first, then connected ones.
fn in_claim_order(added: &[Route]) -> Vec<&Route> {
    let mut routes: Vec<&Route> = added.iter().collect();
    routes.sort_by_key(|it| (!it.is_published, !it.is_connected, it.id));
    routes
}
