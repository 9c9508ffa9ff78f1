//! Traces echoes between sample pods of two routers, and distinguishes intended isolation from a broken path.

use ic_view::text::{Text, text};

use crate::Evidence;
use crate::fault::{Fault, Scope};
use crate::journey::{Host, Journey, Outcome};
use crate::sites::{MAX_SUBNETS, Subnet, prefer};
use crate::tracer::{Runs, push_new};

/// The echoes from one router to another one.
#[derive(Debug, Default)]
pub struct Probe<'a> {
    /// A journey for each pair of subnets that was tried, except for private subnets.
    pub journeys: Vec<Journey<'a>>,
    /// The drops that concern only some pods or a private subnet, and so are taken to be intended.
    pub intended: Vec<Fault>,
    /// The number of pairs of subnets that were not tried.
    pub skipped: usize,
}

impl<'a> Probe<'a> {
    /// Returns the first journey with the worst outcome.
    pub fn worst(&self) -> Option<&Journey<'a>> {
        self.journeys.iter().min_by_key(|it| it.outcome.rank())
    }

    /// Returns two subnets that may be open, if each pair of a family was lost, and both zones have private subnets.
    fn open_pair(&self, pairs: &[[Subnet<'a>; 2]], is_ipv4: bool) -> Option<[Subnet<'a>; 2]> {
        let journeys = self
            .journeys
            .iter()
            .filter(|it| it.ends[0].address.is_ipv4() == is_ipv4);
        let losses: Vec<_> = journeys
            .map(|it| Some((&it.ends, it.outcome.fault()?)))
            .collect::<Option<_>>()?;
        let open = |side: usize| {
            let mut losses = losses.iter();
            let (ends, _) = losses.find(|(ends, fault)| {
                fault.scope == Scope::Acl && fault.zone() != ends[side].zone
            })?;
            pairs
                .iter()
                .map(|it| it[side])
                .find(|it| it.prefix == ends[side].subnet)
        };
        Some([open(0)?, open(1)?])
    }

    pub fn extend(&mut self, other: Probe<'a>) {
        self.journeys.extend(other.journeys);
        self.intended.extend(other.intended);
        self.skipped += other.skipped;
    }

    /// Returns a note for each zone with intended drops, and one about the subnets that were not tried.
    pub fn notes(&self) -> Vec<Text> {
        let mut drops: Vec<&Fault> = self.intended.iter().collect();
        drops.sort_by_key(|it| it.zone());
        drops.dedup_by_key(|it| it.zone().to_owned());
        let note = |it: &&Fault| {
            text!(
                "In {:name}, {}. This is assumed to be intentional, because it affects only certain pods, as a network policy does.",
                it.zone(),
                it.what
            )
        };
        let mut notes: Vec<Text> = drops.iter().map(note).collect();
        if self.skipped > 0 {
            notes.push(text!(
                "Subnet pairs that were not traced: {}. To check them, run `ovn-ic-db trace` with their addresses.",
                self.skipped
            ));
        }
        notes
    }
}

impl Evidence {
    pub(crate) fn probe<'a>(&'a self, runs: &mut Runs, pairs: &[[Subnet<'a>; 2]]) -> Probe<'a> {
        let mut probe = Probe::default();
        for (place, pair) in pairs.iter().take(MAX_SUBNETS).enumerate() {
            // The first two pairs cover both address families.
            if place < 2 || !runs.is_exhausted() {
                probe
                    .journeys
                    .extend(self.sample(runs, pair, &mut probe.intended));
            }
        }
        probe.skipped = pairs.len() - probe.journeys.len();
        for pair in [true, false]
            .map(|is_ipv4| probe.open_pair(pairs, is_ipv4))
            .iter()
            .flatten()
        {
            probe
                .journeys
                .extend(self.sample(runs, pair, &mut probe.intended));
        }
        // An ACL that closes one subnet, while others of its family are reached, makes it a private one.
        let family = |it: &Journey| it.ends[0].address.is_ipv4();
        let reached: Vec<bool> = probe
            .journeys
            .iter()
            .filter(|it| it.outcome == Outcome::Arrived)
            .map(family)
            .collect();
        probe.journeys.retain(|journey| {
            let private = journey.outcome.fault().filter(|it| {
                it.scope == Scope::Acl && !it.is_partial() && reached.contains(&family(journey))
            });
            probe.intended.extend(private.cloned());
            private.is_none()
        });
        probe
    }

    /// Returns the journey that stands for two subnets. Tries further pods while a drop may concern only some.
    fn sample<'a>(
        &'a self,
        runs: &mut Runs,
        [from, to]: &[Subnet<'a>; 2],
        intended: &mut Vec<Fault>,
    ) -> Option<Journey<'a>> {
        let (mut sources, mut targets) = (self.hosts(from).into_iter(), self.hosts(to).into_iter());
        let (mut source, mut target) = (sources.next()?, targets.next()?);
        let mut first: Option<Journey> = None;
        loop {
            let journey = self.journey(runs, source, target);
            intended.extend(journey.isolation.clone());
            let (next_source, next_target) = match (journey.outcome.fault(), &journey.isolation) {
                (Some(fault), _) if fault.scope == Scope::Path || fault.is_partial() => {
                    return Some(journey);
                }
                (Some(_), _) => (sources.next(), targets.next()),
                (None, Some(policy)) if policy.zone() == from.zone => (sources.next(), None),
                (None, Some(_)) => (None, targets.next()),
                (None, None) if first.is_some() && journey.has_failed_look => return first,
                (None, None) => {
                    intended.extend(first.and_then(|it| it.outcome.fault().cloned()));
                    return Some(journey);
                }
            };
            // An isolated pod proves nothing against the loss of another one.
            first = first
                .into_iter()
                .chain([journey])
                .min_by_key(|it| it.outcome.rank());
            if next_source.is_none() && next_target.is_none() {
                return first;
            }
            (source, target) = (next_source.unwrap_or(source), next_target.unwrap_or(target));
        }
    }

    /// Returns up to four pods of a subnet, or else just an address. The pods of one application have similar names, so
    /// they are the first one, the one with the fewest network policies, the last one, and one in the middle.
    pub(crate) fn hosts<'a>(&'a self, subnet: &Subnet<'a>) -> Vec<Host<'a>> {
        let network = subnet.asked.unwrap_or(subnet.prefix);
        let host = |address, port| Host {
            zone: subnet.zone,
            address,
            subnet: subnet.prefix,
            gateway: subnet.gateway,
            port,
            is_sample: subnet
                .asked
                .is_none_or(|it| it.prefix_len() < it.max_prefix_len()),
        };
        let switch = self.zone(subnet.zone).zip(subnet.gateway);
        let mut pods: Vec<_> = switch
            .into_iter()
            .flat_map(|(zone, (_, port))| zone.pods(port, network))
            .collect();
        prefer(&mut pods, |(_, it, _)| it.is_up);
        let most_open = pods.iter().min_by_key(|(_, it, _)| it.acl_groups);
        let mut chosen = Vec::new();
        for (name, port, address) in [
            pods.first(),
            most_open,
            pods.last(),
            pods.get(pods.len() / 2),
        ]
        .into_iter()
        .flatten()
        {
            push_new(&mut chosen, (*address, port.mac.map(|it| (*name, it))));
        }
        if chosen.is_empty() {
            // The third address is unlikely to be the router's.
            chosen.push((
                network.hosts().take(3).last().unwrap_or(network.addr()),
                None,
            ));
        }
        chosen
            .into_iter()
            .map(|(address, port)| host(address, port))
            .collect()
    }
}
