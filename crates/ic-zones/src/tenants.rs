//! Pairs the routers that the ends of a trace can be behind, so that no tenant is followed to another one's router.

use ic_view::view::SourceRouter;

use crate::Evidence;
use crate::interconnection::TransitPort;
use crate::sites::{Site, prefer};
use crate::tags::TagRule;

/// The routers of one tenant: the source's, each with one that the destination can be behind.
pub type Pairs<'s, 'a> = Vec<(&'s Site<'a>, &'s Site<'a>)>;

impl Evidence {
    /// Returns the pairs between two zones. Routers whose tag rules exclude each other are not meant to be one.
    pub(crate) fn zone_pairs<'s, 'a>(
        &self,
        sources: &'s [Site<'a>],
        targets: &'s [Site<'a>],
    ) -> Pairs<'s, 'a> {
        let pairs = sources
            .iter()
            .flat_map(|from| targets.iter().map(move |to| (from, to)));
        let mut pairs: Pairs = pairs.filter(|(from, to)| from.zone != to.zone).collect();
        prefer(&mut pairs, |(from, to)| from.is_neighbor_of(to));
        prefer(&mut pairs, |(from, to)| {
            self.admits(from, to) || self.admits(to, from)
        });
        pairs
    }

    /// Returns the pairs of each router that the source can be behind, and that shares a switch with the destination.
    /// If none does, all pairs count as one tenant's.
    pub(crate) fn tenant_pairs<'s, 'a>(
        &self,
        sources: &'s [Site<'a>],
        targets: &'s [Site<'a>],
    ) -> Vec<Pairs<'s, 'a>> {
        let mut tenants: Vec<Pairs> = Vec::new();
        for from in sources {
            let mut near: Vec<&Site> = targets
                .iter()
                .filter(|to| from.is_neighbor_of(to))
                .collect();
            // An unread zone is one site for all its routers, so only the other end tells its tenants apart.
            if from.router.is_none() {
                tenants.extend(near.into_iter().map(|to| vec![(from, to)]));
                continue;
            }
            prefer(&mut near, |to| self.admits(from, to));
            prefer(&mut near, |to| self.admits(to, from));
            self.keep_likeliest(&mut near);
            if !near.is_empty() {
                tenants.push(near.into_iter().map(|to| (from, to)).collect());
            }
        }
        if !tenants.is_empty() {
            self.drop_shadowed(&mut tenants);
            return tenants;
        }
        let [sources, targets] = [sources, targets].map(|sites| {
            let mut sites: Vec<&Site> = sites.iter().collect();
            self.keep_likeliest(&mut sites);
            sites
        });
        let pairs = sources
            .iter()
            .flat_map(|from| targets.iter().map(move |to| (*from, *to)));
        vec![pairs.filter(|(from, to)| from.zone != to.zone).collect()]
    }

    /// Of several sources whose routes the same router learns, keeps the likeliest: they belong to one tenant.
    fn drop_shadowed(&self, tenants: &mut Vec<Pairs>) {
        let firsts: Pairs = tenants
            .iter()
            .filter_map(|pairs| pairs.first().copied())
            .collect();
        tenants.retain(|pairs| {
            let Some(&(from, to)) = pairs.first() else {
                return false;
            };
            let rivals = firsts
                .iter()
                .filter(|(_, other)| to.router.is_some() && std::ptr::eq(*other, to));
            let mut rivals: Vec<&Site> = rivals
                .map(|(rival, _)| *rival)
                .filter(|rival| self.admits(to, rival))
                .collect();
            let has_own = |sites: &[&Site]| sites.iter().any(|site| std::ptr::eq(*site, from));
            let is_rival = has_own(&rivals);
            self.keep_likeliest(&mut rivals);
            !is_rival || has_own(&rivals)
        });
    }

    /// Returns whether the tag rules let a router learn another one's routes. Those of an unread zone are assumed to.
    fn admits(&self, learner: &Site, other: &Site) -> bool {
        let Some(zone) = self.zone(learner.zone) else {
            return true;
        };
        shared_ports(learner, other).any(|(own, far)| {
            let rule = zone
                .router_behind(&own.name)
                .and_then(|(_, port)| TagRule::of(zone, port));
            rule.is_none_or(|rule| rule.admits(self.interconnection.tag_of(far)))
        })
    }

    /// Returns what names the source's router in a trace.
    pub(crate) fn source_router(&self, pairs: &Pairs) -> SourceRouter {
        let Some((own, _)) = pairs
            .iter()
            .find_map(|(from, to)| shared_ports(from, to).next())
        else {
            return SourceRouter::default();
        };
        SourceRouter {
            zone: own.zone.clone(),
            switch: own.switch.clone(),
            tag: self.interconnection.tag_of(own).to_owned(),
            ..SourceRouter::default()
        }
    }
}

/// Returns the ports of two sites that are on the same switch.
fn shared_ports<'s>(
    site: &'s Site,
    other: &'s Site,
) -> impl Iterator<Item = (&'s TransitPort, &'s TransitPort)> {
    let pairs = site
        .ports
        .iter()
        .flat_map(|own| other.ports.iter().map(move |far| (*own, *far)));
    pairs.filter(|(own, far)| own.switch == far.switch)
}

/// Keeps the routers on a switch. An unread zone keeps only its ports there.
pub fn select_sources(sources: &mut Vec<Site>, switch: &str) {
    sources.retain(|site| site.ports.iter().any(|port| port.switch == switch));
    for site in sources.iter_mut().filter(|site| site.router.is_none()) {
        site.ports.retain(|port| port.switch == switch);
    }
}
