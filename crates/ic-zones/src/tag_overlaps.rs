//! Finds the routers that have learned overlapping routes with different tags. The server can only warn of these.

use std::collections::HashSet;
use std::net::IpAddr;

use ic_view::text::{Text, text};
use ic_view::view::{Finding, Severity, Subject};
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::interconnection::Offer;
use crate::zone::{Router, Zone};

/// A router that has both a subnet and a route of another tag that takes packets from it.
#[derive(Debug, Clone)]
pub struct TagOverlap {
    zone: String,
    router: String,
    outer: Offer,
    inner: Offer,
}

impl TagOverlap {
    /// Returns whether the two routes come from different zones. Two routers of one zone may share a subnet.
    pub fn is_between_zones(&self) -> bool {
        self.outer.zone != self.inner.zone
    }

    /// Returns whether a finding of the server is about these routes.
    pub fn is_part_of(&self, finding: &Finding) -> bool {
        let has_switch =
            finding.switches.is_empty() || finding.switches.contains(&self.inner.switch);
        // The subjects have only the first subnets of each zone.
        let is_named = |offer: &Offer| {
            let mut subjects = finding.subjects.iter();
            subjects.any(
                |subject| matches!(subject, Subject::Subnet { zone, .. } if *zone == offer.zone),
            )
        };
        let has_subnet = finding.subjects.iter().any(|subject| {
            matches!(subject, Subject::Subnet { network, .. } if *network == self.outer.prefix.to_string())
        });
        // More than two zones share a finding only by a subnet, so that a pair of them does not tell.
        let zones: HashSet<&str> = finding.subjects.iter().filter_map(Subject::zone).collect();
        self.is_between_zones()
            && has_switch
            && is_named(&self.outer)
            && is_named(&self.inner)
            && (has_subnet || zones.len() == 2)
    }

    pub fn fault(&self) -> Fault {
        let route = |offer: &Offer| match offer.tag.as_str() {
            "" => text!(
                "{:address} of {:name} without a tag",
                offer.prefix,
                offer.zone
            ),
            tag => text!(
                "{:address} of {:name} with the tag {:name}",
                offer.prefix,
                offer.zone,
                tag
            ),
        };
        let what = text!(
            "router {:name} has both {} and {}",
            self.router,
            route(&self.outer),
            route(&self.inner)
        );
        let remedy = text!(
            "Let its `ic-route-learn-tag-rules` admit only one of them, or renumber a subnet."
        );
        Fault::new(Kind::TagOverlap, &self.zone, what, remedy)
            .listed_by("lr-route-list", &self.router)
    }

    /// Returns the sentence that says what the router has.
    pub fn text(&self) -> Text {
        text!("In {:name}, {}.", self.zone, self.fault().what)
    }

    /// Makes the server's warning a critical finding.
    pub fn confirm(&self, mut finding: Finding, evidence: &Evidence) -> Finding {
        let fault = self.fault();
        finding.fingerprint = finding.confirmed_fingerprint();
        finding.severity = Severity::Critical;
        finding.remedy = text!("{} {}", self.text(), fault.remedy);
        finding.effect = "That router sends traffic to the wrong tenant.".into();
        finding.commands = fault.commands(evidence.platform(&self.zone));
        finding
    }
}

impl Evidence {
    /// Returns the overlaps at all routers of the zones that were read.
    pub(crate) fn tag_overlaps(&self) -> Vec<TagOverlap> {
        let routers = self
            .zones
            .iter()
            .flat_map(|zone| zone.routers.iter().map(move |router| (zone, router)));
        routers
            .flat_map(|(zone, router)| self.overlaps_at(zone, router))
            .collect()
    }

    /// Returns the fault of a router that has routes of different tags and zones to an address.
    pub(crate) fn tag_overlap_at(
        &self,
        zone: &Zone,
        router: &Router,
        address: IpAddr,
    ) -> Option<Fault> {
        let mut overlaps = self.overlaps_at(zone, router).into_iter();
        let overlap = overlaps.find(|overlap| {
            overlap.is_between_zones() && overlap.inner.prefix.contains(&address)
        })?;
        Some(overlap.fault())
    }

    /// What a router has learned counts, and not only what its rules admit: other filters can keep tenants apart too.
    fn overlaps_at(&self, zone: &Zone, router: &Router) -> Vec<TagOverlap> {
        let all = &self.interconnection.offers;
        if all.iter().all(|offer| offer.tag.is_empty()) {
            return Vec::new();
        }
        let learned = router.routes.iter().filter(|route| route.is_learned);
        let learned: HashSet<(IpNet, IpAddr)> = learned
            .filter_map(|route| Some((route.prefix, route.next_hop?)))
            .collect();
        let is_own = |name: &str| {
            let peer = zone
                .ports
                .get(name)
                .and_then(|port| port.router_port.as_ref());
            peer.is_some_and(|peer| router.ports.iter().any(|port| port.name == *peer))
        };
        let ports: Vec<_> = self
            .interconnection
            .ports_of(&zone.name)
            .filter(|port| is_own(&port.name))
            .collect();
        let has = |offer: &&Offer| {
            ports
                .iter()
                .filter(|port| port.switch == offer.switch)
                .any(|port| {
                    (offer.is_connected() && offer.leads_to(port))
                        || learned.contains(&(offer.prefix, offer.next_hop))
                })
        };
        let mut routes: Vec<&Offer> = all
            .iter()
            .filter(has)
            .filter(|offer| offer.prefix.prefix_len() > 0)
            .collect();
        // In this order, each subnet is directly followed by the routes within it.
        routes.sort_by_key(|offer| (offer.prefix, !offer.is_connected()));
        let mut overlaps = Vec::new();
        for (place, outer) in routes
            .iter()
            .enumerate()
            .filter(|(_, offer)| offer.is_connected())
        {
            let within = routes[place + 1..]
                .iter()
                .take_while(|inner| outer.prefix.contains(&inner.prefix));
            let rivals = within.filter(|inner| {
                let has_same_prefix = || {
                    all.iter()
                        .any(|own| own.zone == outer.zone && own.prefix == inner.prefix)
                };
                // A router's ports can have different tags, and its subnet then has one route with each.
                inner.tag != outer.tag
                    && inner.table == outer.table
                    && (inner.zone != outer.zone || inner.switch == outer.switch)
                    && inner
                        .origin
                        .takes_packets(inner.prefix == outer.prefix, has_same_prefix)
            });
            // One route of each zone and prefix is enough.
            let mut seen = HashSet::new();
            let rivals = rivals.filter(|inner| seen.insert((&inner.zone, inner.prefix)));
            overlaps.extend(rivals.map(|inner| TagOverlap {
                zone: zone.name.clone(),
                router: router.name.clone(),
                outer: (*outer).clone(),
                inner: (*inner).clone(),
            }));
        }
        overlaps
    }

    /// Returns a zone that was not read, and whose routers are offered the routes of a finding.
    pub(crate) fn unread_learner(&self, finding: &Finding) -> Option<&str> {
        let mut ports = self.interconnection.ports.iter();
        let port = ports.find(|port| {
            self.zone(&port.zone).is_none() && finding.switches.contains(&port.switch)
        })?;
        Some(&port.zone)
    }
}
