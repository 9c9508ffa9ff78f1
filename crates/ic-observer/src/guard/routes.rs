//! Tracks which of each zone's routes are published and which are withheld.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use ic_guard::rules::{Mode, Rules};
use ic_rows::contents::Contents;
use ic_rows::network::Network;
use ic_rows::row::{Row, RowChange, RowId};
use ic_rows::shrink::shrink_if_sparse;
use ic_view::finding::Issue;
use ic_view::name_order::compare_names;
use ic_view::view::{GuardedZone, ShownRule, Timestamp, WithheldReason, WithheldRoute};
use ipnet::IpNet;

use super::lone_default;

/// Maximum number of a zone's withheld prefixes that a view names.
const MAX_NAMED: usize = 10;

#[derive(Debug)]
struct MarkedRoute {
    network: Network,
    switch: String,
    next_hop: Option<IpAddr>,
}

/// The marked routes, and a summary per zone that is rebuilt when its rows or the rules change.
#[derive(Debug, Default)]
pub struct GuardedRoutes {
    /// The marked routes, by zone and row.
    marked: HashMap<RowId, HashMap<RowId, MarkedRoute>>,
    /// The zone, the switch and the addresses of each marked port.
    ports: HashMap<RowId, (RowId, String, Vec<IpAddr>)>,
    zone_of_marked: HashMap<RowId, RowId>,
    summaries: BTreeMap<String, Arc<GuardedZone>>,
    /// The findings about rules with a lone /0, by zone. Their commands depend on the routes.
    lone_defaults: BTreeMap<String, Issue>,
    /// The zones whose routes have changed since the last update.
    changed: BTreeSet<RowId>,
    /// Whether the summaries are valid apart from `changed`.
    is_valid: bool,
}

impl GuardedRoutes {
    /// Marks all summaries as outdated.
    pub fn invalidate(&mut self) {
        self.is_valid = false;
        self.changed.clear();
    }

    /// Records changed rows. Must be called before they are applied to `contents`.
    pub fn commit(&mut self, contents: &Contents, rows: &[RowChange]) {
        for (id, row) in rows {
            let unmarked = self.unmark(*id);
            let zone = row.as_ref().and_then(Row::zone);
            if let (Some(Row::Withheld(route)), Some(zone)) = (row, zone)
                && let Row::Route {
                    prefix,
                    switch,
                    next_hop,
                    ..
                } = &**route
            {
                let routes = self.marked.entry(zone).or_default();
                let (network, switch) = (Network::new(prefix), switch.clone());
                routes.insert(
                    *id,
                    MarkedRoute {
                        network,
                        switch,
                        next_hop: next_hop.parse().ok(),
                    },
                );
                self.zone_of_marked.insert(*id, zone);
            }
            let former_port = self.ports.remove(id).map(|(zone, ..)| zone);
            shrink_if_sparse(&mut self.ports);
            if let (Some(Row::Withheld(port)), Some(zone)) = (row, zone)
                && let Row::Port {
                    switch, address, ..
                } = &**port
            {
                let addresses = address
                    .split([' ', ',', '/'])
                    .filter_map(|it| it.parse().ok());
                self.ports
                    .insert(*id, (zone, switch.clone(), addresses.collect()));
            }
            let former = contents.zone_of(*id).map(|(zone, _)| zone);
            if former == Some(*id) || matches!(row, Some(Row::Zone { .. })) {
                // Summaries are keyed by zone name, which may have changed.
                self.invalidate();
            } else if self.is_valid {
                self.changed
                    .extend([unmarked, former_port, former, zone].into_iter().flatten());
            }
        }
    }

    /// Forgets a marked route. Returns its zone, or `None` if the row is not one.
    fn unmark(&mut self, id: RowId) -> Option<RowId> {
        let zone = self.zone_of_marked.remove(&id)?;
        let routes = self.marked.get_mut(&zone)?;
        routes.remove(&id);
        shrink_if_sparse(routes);
        if routes.is_empty() {
            self.marked.remove(&zone);
        }
        shrink_if_sparse(&mut self.zone_of_marked);
        Some(zone)
    }

    /// Returns the prefixes of a zone's marked routes, except routes through a withheld port, which has its own
    /// finding.
    fn marked_of(&self, zone: RowId) -> impl Iterator<Item = &Network> {
        let routes = self.marked.get(&zone);
        let ports = routes.iter().flat_map(|_| self.ports.values());
        let hops: HashSet<(&String, IpAddr)> = ports
            .filter(|(owner, ..)| *owner == zone)
            .flat_map(|(_, switch, addresses)| addresses.iter().map(move |it| (switch, *it)))
            .collect();
        let routes = routes
            .into_iter()
            .flat_map(HashMap::values)
            .filter(move |route| {
                route
                    .next_hop
                    .is_none_or(|it| !hops.contains(&(&route.switch, it)))
            });
        routes.map(|route| &route.network)
    }

    /// Rebuilds the outdated summaries. Returns whether there were any.
    pub fn update(&mut self, now: Timestamp, contents: &Contents, rules: &Rules) -> bool {
        let changed = std::mem::take(&mut self.changed).into_iter();
        let mut names: BTreeSet<String> = changed
            .filter_map(|id| contents.zone_of(id))
            .map(|(_, name)| name.to_owned())
            .collect();
        let was_valid = std::mem::replace(&mut self.is_valid, true);
        if !was_valid {
            names.extend(self.summaries.keys().chain(rules.zones().keys()).cloned());
            if rules.mode() != Mode::Off || !self.marked.is_empty() {
                names.extend(contents.registered_names().map(str::to_owned));
            }
        }
        for name in &names {
            match lone_default::issue(name, contents, rules) {
                Some(issue) => self.lone_defaults.insert(name.clone(), issue),
                None => self.lone_defaults.remove(name),
            };
            let former = self.summaries.remove(name);
            if let Some(mut zone) = self.summarize(name, contents, rules) {
                let since = former.and_then(|former| former.withheld_since);
                zone.withheld_since = (zone.withheld_count > 0).then(|| since.unwrap_or(now));
                self.summaries.insert(name.clone(), Arc::new(zone));
            }
        }
        !was_valid || !names.is_empty()
    }

    /// Returns the network and the switch of each marked route of a zone.
    pub fn marked_routes(&self, zone: RowId) -> BTreeSet<(String, String)> {
        let routes = self.marked.get(&zone).into_iter().flat_map(HashMap::values);
        routes
            .map(|it| (it.network.to_string(), it.switch.clone()))
            .collect()
    }

    pub fn lone_defaults(&self) -> impl Iterator<Item = &Issue> {
        self.lone_defaults.values()
    }

    pub fn withheld_ports(&self) -> usize {
        self.ports.len()
    }

    /// Returns the summaries by name.
    pub fn zones(&self) -> Vec<Arc<GuardedZone>> {
        let mut zones: Vec<_> = self.summaries.values().cloned().collect();
        zones.sort_by(|a, b| compare_names(&a.name, &b.name));
        zones
    }

    /// Returns the zone's longest withheld (or, in `report` mode, forbidden) prefix that contains `network`, with its
    /// length.
    pub fn withheld_around(
        &self,
        name: &str,
        network: IpNet,
        contents: &Contents,
        rules: &Rules,
    ) -> Option<(u8, WithheldRoute)> {
        let id = contents.zone_id(name)?;
        let marked = self.marked_of(id);
        let passing = contents
            .networks_of(id)
            .filter(|_| rules.mode() == Mode::Report);
        let all = marked.chain(passing.filter(|it| !is_allowed(rules, name, it)));
        let around = all.filter_map(|it| match it {
            Network::Prefix(prefix) if prefix.contains(&network) => Some((prefix.prefix_len(), it)),
            _ => None,
        });
        let (length, longest) = around.max()?;
        Some((length, withheld_route(rules, name, longest)))
    }

    /// Returns the summary of a zone. `None` if the guard has nothing to say about it.
    fn summarize(&self, name: &str, contents: &Contents, rules: &Rules) -> Option<GuardedZone> {
        let (id, rule) = (contents.zone_id(name), rules.rule_of(name));
        let marked = id.and_then(|id| self.marked.get(&id));
        if rule.is_none() && marked.is_none() && (id.is_none() || rules.mode() == Mode::Off) {
            return None;
        }
        let routes = id.into_iter().flat_map(|id| contents.networks_of(id));
        let mut passing: BTreeSet<&Network> = routes.collect();
        let mut withheld: BTreeSet<&Network> =
            id.iter().flat_map(|id| self.marked_of(*id)).collect();
        // Which prefixes would be above the limit depends on their order of arrival, so `report` only counts them.
        let mut unnamed = 0;
        if rules.mode() == Mode::Report {
            withheld.extend(passing.iter().filter(|it| !is_allowed(rules, name, it)));
            passing.retain(|network| !withheld.contains(network));
            let limit = rule.and_then(|rule| rule.max_prefixes);
            unnamed = limit.map_or(0, |limit| passing.len().saturating_sub(limit as usize));
        }
        let (above_limit, forbidden): (Vec<&Network>, Vec<&Network>) =
            withheld.iter().partition(|it| is_allowed(rules, name, it));
        let named = forbidden.iter().chain(&above_limit).take(MAX_NAMED);
        Some(GuardedZone {
            name: name.to_owned(),
            rule: rule.map(ShownRule::from),
            routes: passing.len() - unnamed,
            withheld_count: withheld.len() + unnamed,
            above_limit: above_limit.len() + unnamed,
            withheld: named.map(|it| withheld_route(rules, name, it)).collect(),
            ..GuardedZone::default()
        })
    }
}

fn is_allowed(rules: &Rules, zone: &str, network: &Network) -> bool {
    matches!(network, Network::Prefix(prefix) if rules.may_advertise(zone, *prefix))
}

fn withheld_route(rules: &Rules, zone: &str, network: &Network) -> WithheldRoute {
    let reason = if rules.rule_of(zone).is_none() {
        WithheldReason::NoRule
    } else if is_allowed(rules, zone, network) {
        WithheldReason::Limit
    } else {
        WithheldReason::NotAllowed
    };
    let owner = match network {
        Network::Prefix(prefix) if reason != WithheldReason::Limit => rules
            .prefix_owners()
            .containing(*prefix)
            .find(|(owner, _)| *owner != rules.present_name(zone)),
        _ => None,
    };
    WithheldRoute {
        network: network.to_string(),
        reason,
        owner: owner.map(|(owner, _)| owner.to_owned()),
    }
}
