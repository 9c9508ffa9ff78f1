//! Finds the routers that have learned overlapping routes with different tags. The server can only warn of these.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;

use ic_view::text::{Text, text};
use ic_view::view::{Finding, Severity, Subject};
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::interconnection::{Offer, TransitPort};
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

/// The transit ports of a zone, by the name of the router port behind each.
type AttachedPorts<'a> = HashMap<&'a str, &'a TransitPort>;

/// The offered routes, indexed so that a router costs only as much as the routes that it has.
struct OfferIndex<'a> {
    all: &'a [Offer],
    /// The positions of the routes with each switch and next hop.
    by_entrance: HashMap<(&'a str, IpAddr), Vec<usize>>,
    /// The prefixes that each zone offers.
    prefixes: HashSet<(&'a str, IpNet)>,
}

impl<'a> OfferIndex<'a> {
    /// Returns `None` if no route has a tag.
    fn new(all: &'a [Offer]) -> Option<OfferIndex<'a>> {
        if all.iter().all(|offer| offer.tag.is_empty()) {
            return None;
        }
        let mut by_entrance: HashMap<_, Vec<usize>> = HashMap::new();
        for (position, offer) in all.iter().enumerate() {
            let entrance = (&*offer.switch, offer.next_hop);
            by_entrance.entry(entrance).or_default().push(position);
        }
        let prefixes = all.iter().map(|offer| (&*offer.zone, offer.prefix));
        Some(OfferIndex {
            all,
            by_entrance,
            prefixes: prefixes.collect(),
        })
    }

    /// Returns a router's own subnets, and the routes that it has learned. Its rules alone do not tell, as
    /// other filters can keep tenants apart too.
    fn routes_of(&self, router: &Router, ports: &AttachedPorts) -> Vec<&'a Offer> {
        let learned = router.routes.iter().filter(|route| route.is_learned);
        let learned: HashSet<(IpNet, IpAddr)> = learned
            .filter_map(|route| Some((route.prefix, route.next_hop?)))
            .collect();
        let far_hops: HashSet<IpAddr> = learned.iter().map(|(_, hop)| *hop).collect();
        let mut positions = BTreeSet::new();
        for port in router.ports.iter().filter_map(|own| ports.get(&*own.name)) {
            let own_hops = port.networks.iter().map(IpNet::addr);
            let hops = own_hops.chain(far_hops.iter().copied());
            let offered = hops.filter_map(|hop| self.by_entrance.get(&(&*port.switch, hop)));
            positions.extend(offered.flatten().copied().filter(|position| {
                let offer = &self.all[*position];
                (offer.is_connected() && offer.leads_to(port))
                    || learned.contains(&(offer.prefix, offer.next_hop))
            }));
        }
        let routes = positions.into_iter().map(|position| &self.all[position]);
        routes
            .filter(|offer| offer.prefix.prefix_len() > 0)
            .collect()
    }

    fn overlaps_at(&self, zone: &Zone, router: &Router, ports: &AttachedPorts) -> Vec<TagOverlap> {
        let mut routes = self.routes_of(router, ports);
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
                let has_same_prefix = || self.prefixes.contains(&(&*outer.zone, inner.prefix));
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
}

impl Evidence {
    /// Returns the overlaps at all routers of the zones that were read.
    pub(crate) fn tag_overlaps(&self) -> Vec<TagOverlap> {
        let Some(index) = OfferIndex::new(&self.interconnection.offers) else {
            return Vec::new();
        };
        let mut overlaps = Vec::new();
        for zone in &self.zones {
            let ports = self.attached_ports(zone);
            for router in &zone.routers {
                overlaps.extend(index.overlaps_at(zone, router, &ports));
            }
        }
        overlaps
    }

    /// Returns the fault of a router that has routes of different tags and zones to an address.
    pub(crate) fn tag_overlap_at(
        &self,
        zone: &Zone,
        router: &Router,
        address: IpAddr,
    ) -> Option<Fault> {
        let index = OfferIndex::new(&self.interconnection.offers)?;
        let ports = self.attached_ports(zone);
        let mut overlaps = index.overlaps_at(zone, router, &ports).into_iter();
        let overlap = overlaps.find(|overlap| {
            overlap.is_between_zones() && overlap.inner.prefix.contains(&address)
        })?;
        Some(overlap.fault())
    }

    fn attached_ports<'a>(&'a self, zone: &'a Zone) -> AttachedPorts<'a> {
        let ports = self.interconnection.ports_of(&zone.name);
        let attached = ports
            .filter_map(|port| Some((zone.ports.get(&port.name)?.router_port.as_deref()?, port)));
        attached.collect()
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
