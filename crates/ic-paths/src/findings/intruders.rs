//! Explains an overlap in which one zone has the subnet, and another one a dynamic or overriding route that equals it.

use ic_rows::network::Network;
use ic_rows::routes::{Origin, Route};
use ic_rows::row::RowId;
use ic_view::finding::Issue;
use ic_view::text::text;
use ipnet::IpNet;

use super::named_zones::NamedZone;
use super::overlaps::remove_route;
use super::remedies;
use crate::analysis::Analysis;
use crate::overlaps::Overlap;

/// A route that is no subnet, and equals the subnet of `owner`.
pub struct Intruder<'a> {
    route: &'a Route,
    prefix: IpNet,
    owner: RowId,
}

impl<'a> Intruder<'a> {
    /// Returns the cause of an overlap. `None` if subnets overlap too, as one of them must then be renumbered.
    pub fn find(analysis: &'a Analysis, overlap: &Overlap) -> Option<Intruder<'a>> {
        let Network::Prefix(prefix) = overlap.network else {
            return None;
        };
        let conflicts = analysis.overlaps.conflicts_at(prefix).iter();
        let mut conflicts =
            conflicts.filter(|conflict| conflict.outer == prefix && !conflict.is_between_tags);
        let conflict = conflicts.next().filter(|_| !overlap.has_inner)?;
        // Two subnets conflict with each other, so both zones would be owners.
        if conflicts.any(|other| other.owner != conflict.owner) {
            return None;
        }
        let is_intruder = |route: &&Route| {
            route.zone == conflict.zone
                && matches!(route.origin, Origin::Dynamic | Origin::Overriding)
        };
        let route = analysis.routes.at(prefix).find(is_intruder)?;
        Some(Intruder {
            route,
            prefix,
            owner: conflict.owner,
        })
    }

    /// Replaces the advice to renumber a subnet.
    pub fn explain(&self, analysis: &Analysis, issue: &mut Issue) {
        let (zone, owner) = (
            NamedZone::new(analysis, self.route.zone),
            analysis.zone_name(self.owner),
        );
        if self.route.origin == Origin::Overriding {
            issue.remedy = text!(
                "In {:name}, remove the static route to {:address}, which has `override-connected`. If it is meant to \
                 take the traffic of {:name}, accept this finding.",
                zone.name,
                self.prefix,
                owner
            );
            issue.evidence = text!(
                "A route with `override-connected` beats a subnet, even in the subnet's own zone."
            );
            issue.effect = text!(
                "Traffic to {:address} is sent to {:name} instead of {:name}.",
                self.prefix,
                zone.name,
                owner
            );
            issue.commands = remove_route(analysis, &zone, self.route);
            return;
        }
        issue.remedy = text!(
            "{:name} has learned the subnet of {:name} by dynamic routing. Filter it from that routing session, or add \
             it to `ic-route-deny-adv` of the router.",
            zone.name,
            owner
        );
        issue.evidence = text!("Routers rank a dynamic route like a subnet, and may use either.");
        issue.effect = text!(
            "Traffic to {:address} can be sent to {:name} instead of {:name}.",
            self.prefix,
            zone.name,
            owner
        );
        let port = analysis
            .topology
            .next_hop(zone.id, &self.route.entrance)
            .ok();
        issue.commands = zone.nbctl(|nbctl| {
            let router = remedies::router(nbctl, port.map(|(port, _)| port.as_ref()));
            format!("{nbctl} get Logical_Router {router} options")
        });
    }
}
