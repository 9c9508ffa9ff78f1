//! Chooses the subnets of a zone that each router walks to, and counts those with a path.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use ic_rows::routes::{Origin, Route};
use ic_rows::row::RowId;
use ipnet::IpNet;

use super::ends::End;
use crate::analysis::Analysis;
use crate::walk::{Outcome, Site};

/// Maximum number of a tenant's subnets that a router walks to. After this many walks in all, further routers only walk
/// to what is new on their own switches, so that the cost does not grow with the square of the number of tenants.
const MAX_WALKS: usize = 1000;

/// The subnets that stand for a zone in one direction of a trace, and the results of the walks to them.
#[derive(Default)]
pub struct Subnets<'a> {
    /// The zone's routes by tenant. `None` until they are needed.
    routes: Option<BTreeMap<&'a str, Vec<&'a Route>>>,
    /// The same routes by switch.
    on_switches: HashMap<&'a str, Vec<&'a Route>>,
    /// The switches of the routers that have walked.
    walked: HashSet<&'a str>,
    walks: usize,
    /// For each subnet of a tenant: whether a walk has arrived, and whether one has a missing link.
    results: HashMap<(&'a str, IpNet), (bool, bool)>,
}

impl<'a> Subnets<'a> {
    /// Returns the subnets of a zone that a router walks to, and their tenant. The tenant is `None` if they belong to
    /// others, and only serve to show that there is no route.
    pub fn choose(
        &mut self,
        analysis: &'a Analysis,
        site: Site<'a>,
        (zone, to): (RowId, &End),
        family: Option<bool>,
    ) -> (Vec<IpNet>, Option<&'a str>) {
        if self.routes.is_none() {
            self.read(analysis, zone, family);
        }
        let routes = self.routes.iter().flatten();
        let tenant = analysis.topology.tenant_of(site);
        let own = tenant.and_then(|tenant| self.routes.as_ref()?.get(tenant));
        let limit = if self.walks < MAX_WALKS {
            usize::MAX
        } else {
            1
        };
        let Some(own) = own else {
            let others = routes
                .flat_map(|(_, routes)| routes)
                .filter(|_| to.switch.is_none());
            return (prefixes(others.take(limit)), None);
        };
        let switches = analysis
            .topology
            .switches_of(site)
            .iter()
            .map(String::as_str);
        let on_switch = |switch| self.on_switches.get(switch).into_iter().flatten();
        let mut subnets = if self.walks < MAX_WALKS {
            prefixes(own.iter())
        } else {
            let new = switches
                .clone()
                .filter(|switch| !self.walked.contains(switch));
            prefixes(new.flat_map(on_switch))
        };
        if subnets.is_empty() {
            subnets = prefixes(switches.clone().flat_map(on_switch).chain(own).take(1));
        }
        self.walked.extend(switches);
        (subnets, tenant)
    }

    fn read(&mut self, analysis: &'a Analysis, zone: RowId, family: Option<bool>) {
        let mut by_tenant: BTreeMap<&str, Vec<&Route>> = BTreeMap::new();
        let ids = analysis
            .zones
            .get(&zone)
            .into_iter()
            .flat_map(|rows| &rows.routes);
        for route in ids.filter_map(|id| analysis.routes.get(id)) {
            analysis.count_examined(1);
            let is_of_family =
                |prefix: IpNet| family.is_none_or(|is_ipv6| prefix.addr().is_ipv6() == is_ipv6);
            if route.offered_prefix().is_some_and(is_of_family) && !analysis.is_left_over(route) {
                let switch = route.entrance.switch.as_str();
                let tenant = analysis.topology.joined.tenant(switch);
                by_tenant.entry(tenant).or_default().push(route);
                self.on_switches.entry(switch).or_default().push(route);
            }
        }
        self.routes = Some(by_tenant);
    }

    /// Records a walk to a subnet.
    pub fn record(&mut self, tenant: Option<&'a str>, subnet: IpNet, outcome: Outcome) {
        self.walks += 1;
        if let Some(tenant) = tenant {
            let (has_arrived, is_broken) = self.results.entry((tenant, subnet)).or_default();
            *has_arrived |= outcome == Outcome::Arrived;
            *is_broken |= outcome == Outcome::Broken;
        }
    }

    /// Returns to how many subnets of all tenants there is a path, and how many were tried. `None` if none were.
    pub fn count(&self) -> Option<(usize, usize)> {
        let results = self.results.values();
        let arrived = results.filter(|(has_arrived, is_broken)| *has_arrived && !is_broken);
        (!self.results.is_empty()).then(|| (arrived.count(), self.results.len()))
    }
}

/// Returns the first subnets among some routes, or all their prefixes if none is a subnet.
fn prefixes<'a, 'r: 'a>(routes: impl Iterator<Item = &'a &'r Route>) -> Vec<IpNet> {
    let (mut subnets, mut others) = (BTreeSet::new(), BTreeSet::new());
    for route in routes {
        let set = if route.origin == Origin::Connected {
            &mut subnets
        } else {
            &mut others
        };
        if set.len() < MAX_WALKS {
            set.extend(route.offered_prefix());
        }
    }
    Vec::from_iter(if subnets.is_empty() { others } else { subnets })
}
