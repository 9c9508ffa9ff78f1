//! What `doctor` finds in the zones' own databases.

use std::collections::{BTreeMap, HashSet};

use ic_view::acceptance::StoredAcceptance;
use ic_view::finding::Issue;
use ic_view::format::counted;
use ic_view::text::{Text, text};
use ic_view::view::View;
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::journey::{Host, Outcome, any_address};
use crate::ovn_trace::Tracer;
use crate::zone::{Router, RouterPort, Zone};

/// Maximum number of echoes that are followed, one for each direction between two routers. A note counts the others.
const MAX_ECHOES: usize = 30;
/// Number of pairs of ports that must lose their packets. A single pod is often isolated on purpose.
const SAMPLES: usize = 3;

/// The result of comparing the zones with the interconnection.
#[derive(Debug, Default)]
pub struct Examination {
    pub issues: Vec<Issue>,
    /// Whether an issue may be a change that `ovn-ic` or `ovn-northd` is about to copy.
    pub may_be_in_progress: bool,
    checks: Vec<Text>,
    notes: Vec<Text>,
}

/// A subnet of a router in a zone that was read.
type Subnet<'a> = ((&'a Router, &'a RouterPort), IpNet);

/// Compares each zone with the interconnection, and follows an echo between each two of them.
pub fn examine<'a>(evidence: &'a Evidence, tracer: &mut Tracer<'a>) -> Examination {
    let mut examination = Examination::default();
    let mut faults = Vec::new();
    for zone in &evidence.zones {
        let mut found = evidence.collisions(zone);
        // A collision explains all that `ovn-ic` has not copied.
        let collides = !found.is_empty();
        found.extend(
            [
                evidence.stale_ports(zone),
                evidence.route_faults(zone),
                evidence.unadvertised(zone),
            ]
            .concat(),
        );
        found.retain(|it| !(collides && it.kind == Kind::OutOfSync));
        if found.is_empty() {
            examination.checks.push(text!(
                "The ports and routes in {:name} agree with the interconnection.",
                zone.name
            ));
        }
        faults.extend(found);
    }
    let explained: HashSet<String> = faults.iter().map(|it| it.zone().to_owned()).collect();
    let pairs = evidence.pairs();
    let mut traced = 0;
    for (sources, targets) in pairs.iter().take(MAX_ECHOES) {
        let mut losses = Vec::new();
        let samples = sources.len().max(targets.len());
        for (from, to) in sources
            .iter()
            .cycle()
            .zip(targets.iter().cycle())
            .take(samples)
        {
            let journey = evidence.journey(tracer, *from, *to);
            let Outcome::Lost(fault) = journey.outcome else {
                traced += usize::from(journey.is_traced && journey.outcome == Outcome::Arrived);
                losses.clear();
                break;
            };
            losses.push(fault);
        }
        let loss = losses.into_iter().next();
        faults.extend(loss.filter(|it| !explained.contains(it.zone())));
    }
    if traced > 0 {
        examination.checks.push(text!(
            "By ovn-trace, an echo and its reply pass in {} of {} between zones.",
            traced,
            counted(pairs.len(), "direction")
        ));
    }
    if pairs.len() > MAX_ECHOES {
        examination.notes.push(text!("Echoes were followed in the first {} of {} directions between zones. Use `trace` for others.", MAX_ECHOES, pairs.len()));
    }
    let mut groups: BTreeMap<(String, Kind), Vec<Fault>> = BTreeMap::new();
    let mut seen = HashSet::new();
    for fault in faults
        .into_iter()
        .filter(|it| seen.insert((it.zone().to_owned(), it.what.to_string())))
    {
        examination.may_be_in_progress |= fault.kind == Kind::OutOfSync;
        groups
            .entry((fault.zone().to_owned(), fault.kind))
            .or_default()
            .push(fault);
    }
    let issues = groups.values().filter_map(|faults| {
        let (first, others) = faults.split_first()?;
        first.clone().into_issue(others)
    });
    examination.issues = issues.collect();
    examination
}

impl Examination {
    /// Adds the findings, checks and notes to a view. Acceptances hold for them as for those of the server.
    pub fn add_to(self, view: &mut View, evidence: &Evidence) {
        for issue in self.issues {
            let finding = issue.into_finding(view.time);
            let mut stored = evidence.interconnection.acceptances.iter();
            let is_accepted = stored.any(|(key, value)| {
                *key == finding.key && StoredAcceptance::from_value(value).covers(&finding)
            });
            match view
                .accepted
                .iter_mut()
                .find(|it| is_accepted && it.key == finding.key)
            {
                Some(acceptance) => acceptance.finding = Some(finding),
                None => view.findings.push(finding),
            }
        }
        view.findings.sort_by_key(|it| it.severity);
        for (finding, number) in view.findings.iter_mut().zip(1..) {
            finding.number = number;
        }
        view.checks.extend(self.checks);
        view.notes.extend(self.notes);
    }
}

impl Evidence {
    /// Returns the subnets of a router that other zones are meant to reach: the advertised ones, or else those that
    /// they have routes to. If there are neither, the way back is what is missing, so all of them count.
    pub(crate) fn shared_subnets<'a>(
        &'a self,
        zone: &'a Zone,
        router: &'a Router,
    ) -> Vec<Subnet<'a>> {
        let all = self
            .inner_networks(zone, router)
            .map(|(port, it)| ((router, port), it));
        let all: Vec<Subnet> = all.collect();
        let advertised: HashSet<IpNet> = self.interconnection.subnets_of(&zone.name).collect();
        let hops: Vec<_> = self
            .interconnection
            .ports_of(&zone.name)
            .flat_map(|it| &it.networks)
            .map(IpNet::addr)
            .collect();
        let routes = self
            .zones
            .iter()
            .flat_map(|it| &it.routers)
            .flat_map(|it| &it.routes);
        let routes: Vec<_> = routes
            .filter(|it| !it.is_learned && it.next_hop.is_some_and(|hop| hops.contains(&hop)))
            .collect();
        let those = |is_meant: &dyn Fn(&IpNet) -> bool| {
            Vec::from_iter(all.iter().filter(|it| is_meant(&it.1)).copied())
        };
        let choices = [
            those(&|it| advertised.contains(it)),
            those(&|subnet| routes.iter().any(|it| it.prefix.contains(subnet))),
            those(&|_| advertised.is_empty()),
        ];
        choices
            .into_iter()
            .find(|it| !it.is_empty())
            .unwrap_or_default()
    }

    /// Returns hosts behind a router, those with real ports first, and from different subnets where there are several.
    pub(crate) fn samples<'a>(&'a self, zone: &'a Zone, router: &'a Router) -> Vec<Host<'a>> {
        let with_pods: HashSet<usize> = zone
            .ports
            .values()
            .filter(|it| it.kind.is_empty())
            .map(|it| it.switch)
            .collect();
        let mut subnets = self.shared_subnets(zone, router);
        subnets.sort_by_key(|((_, port), _)| port.switch.is_none_or(|it| !with_pods.contains(&it)));
        let of_family = |is_ipv4| {
            subnets
                .iter()
                .filter(move |it| it.1.addr().is_ipv4() == is_ipv4)
                .take(SAMPLES)
        };
        let hosts = of_family(true)
            .chain(of_family(false))
            .flat_map(|(gateway, subnet)| {
                self.hosts(zone, *gateway, *subnet, SAMPLES)
                    .into_iter()
                    .enumerate()
            });
        let mut hosts: Vec<_> = hosts.collect();
        hosts.sort_by_key(|(place, host)| (host.port.is_none(), *place));
        hosts.into_iter().map(|(_, host)| host).collect()
    }

    /// Returns an address in each of the first subnets that a zone advertises.
    pub(crate) fn assumed_hosts<'a>(&'a self, zone: &'a str) -> Vec<Host<'a>> {
        let subnets = self.interconnection.subnets_of(zone).take(SAMPLES);
        subnets
            .map(|subnet| Host {
                zone,
                address: any_address(subnet),
                subnet,
                gateway: None,
                port: None,
            })
            .collect()
    }

    /// Returns sources and targets for each two routers of which the first has a route to the second, in each family.
    fn pairs(&self) -> Vec<(Vec<Host<'_>>, Vec<Host<'_>>)> {
        let mut sites = Vec::new();
        for zone in &self.zones {
            let is_attached = |router: &&Router| {
                self.attachments(zone)
                    .any(|(_, it, _)| std::ptr::eq(it, *router))
            };
            sites.extend(
                zone.routers
                    .iter()
                    .filter(is_attached)
                    .map(|it| (Some((zone, it)), self.samples(zone, it))),
            );
        }
        let unread = self
            .interconnection
            .zones
            .iter()
            .filter(|it| self.zone(it).is_none());
        sites.extend(
            unread
                .take(MAX_ECHOES)
                .map(|it| (None, self.assumed_hosts(it))),
        );
        let switches = |host: &Host| -> Vec<&String> {
            let own = self.zone(host.zone).zip(host.gateway).into_iter().flat_map(
                |(zone, (router, _))| {
                    self.attachments(zone)
                        .filter(move |(_, it, _)| std::ptr::eq(*it, router))
                },
            );
            own.map(|(port, ..)| &port.switch).collect()
        };
        let mut pairs = Vec::new();
        for (site, sources) in &sites {
            let Some((zone, router)) = site else { continue };
            for (_, targets) in &sites {
                for is_ipv4 in [true, false] {
                    let sources = sources.iter().filter(|it| it.address.is_ipv4() == is_ipv4);
                    let sources = real_ones(sources.copied().collect());
                    let Some(source) = sources.first() else {
                        continue;
                    };
                    let is_target = |host: &&Host| {
                        let route = router
                            .routes
                            .iter()
                            .filter(|it| it.prefix.contains(&host.address))
                            .max_by_key(|it| it.prefix.prefix_len());
                        let hop = route.and_then(|it| it.next_hop);
                        // Separate VPCs may have the same subnets, so the route must lead to the host's own router.
                        let port = switches(source)
                            .into_iter()
                            .find_map(|it| self.interconnection.port_at(it, hop?));
                        let is_its =
                            |port: &crate::interconnection::TransitPort| match self.zone(host.zone)
                            {
                                Some(_) if port.zone == host.zone => {
                                    switches(host).contains(&&port.switch)
                                }
                                Some(_) => route
                                    .is_some_and(|it| !it.is_learned && it.prefix == host.subnet),
                                None => port.zone == host.zone,
                            };
                        host.zone != zone.name
                            && host.address.is_ipv4() == is_ipv4
                            && port.is_some_and(is_its)
                    };
                    let targets = real_ones(targets.iter().filter(is_target).copied().collect());
                    if !targets.is_empty() {
                        pairs.push((sources, targets));
                    }
                }
            }
        }
        pairs
    }
}

/// Keeps the first hosts that have ports. An address without one would pass untraced, and so hide their losses.
pub fn real_ones(mut hosts: Vec<Host<'_>>) -> Vec<Host<'_>> {
    if hosts.iter().any(|it| it.port.is_some()) {
        hosts.retain(|it| it.port.is_some());
    }
    hosts.truncate(SAMPLES);
    hosts
}
