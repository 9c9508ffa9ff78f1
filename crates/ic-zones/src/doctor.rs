//! The checks that `doctor` runs on the zones' own databases.

use std::collections::HashSet;

use ic_view::format::counted;
use ic_view::text::text;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::journey::{Journey, Outcome};
use crate::probe::Probe;
use crate::report::Examination;
use crate::sites::{Site, Subnet};
use crate::tracer::{Runs, Tracer, push_new};
use crate::zone::Zone;

/// Maximum number of directions between two routers in which echoes are followed. A note counts the others.
const MAX_DIRECTIONS: usize = 30;
/// Maximum number of notes about echoes that were not followed all the way, and about private subnets.
const MAX_GAPS: usize = 4;

/// Compares each zone with the interconnection, and follows echoes between each two of them.
pub fn examine<'t>(evidence: &Evidence, tracer: &'t mut Tracer<'t>) -> Examination {
    let mut examination = Examination::default();
    for zone in &evidence.zones {
        let faults = evidence.row_faults(zone);
        if faults.is_empty() && zone.southbound.is_read {
            examination.checks.push(text!(
                "The ports and routes in {:name} match the interconnection databases.",
                zone.name
            ));
        }
        examination.faults.extend(faults);
        examination.notes.extend(zone.few_keys_left());
        examination.notes.extend(evidence.learning_notes(zone));
    }
    examination.tag_overlaps = evidence.tag_overlaps();
    let mut runs = Runs::new(evidence, tracer);
    let echoes = examination.follow_echoes(evidence, &mut runs);
    examination.add_losses(&echoes);
    examination.add_gaps(&echoes);
    examination.is_complete = runs.failures.is_empty();
    examination.further = runs.checks_in_zones(evidence, &["doctor"]);
    examination
        .notes
        .extend([echoes.notes(), runs.notes, runs.failures].concat());
    examination
}

impl Evidence {
    /// Returns the faults that the rows of a zone show without `ovn-trace`.
    pub(crate) fn row_faults(&self, zone: &Zone) -> Vec<Fault> {
        let mut faults = self.collisions(zone);
        // A collision explains all that `ovn-ic` has not copied.
        let collides = !faults.is_empty();
        if !zone.routers.is_empty() {
            let has_gateway = self
                .interconnection
                .gateways
                .iter()
                .any(|it| it.zone == zone.name);
            faults.extend(self.missing_gateway(&zone.name).filter(|_| !has_gateway));
            faults.extend(zone.northd_fault());
        }
        faults.extend(zone.out_of_keys());
        faults.extend(self.missing_keys(zone));
        faults.extend(self.stale_ports(zone));
        faults.extend(self.route_faults(zone));
        let overdue = self.overdue_subnets(zone).into_iter();
        faults.extend(overdue.filter_map(|(router, it)| self.not_advertised(zone, router, it)));
        faults.retain(|it| !(collides && it.kind == Kind::OutOfSync));
        faults
    }
}

impl Examination {
    /// Follows echoes from each router that was read to each one that it has a route to.
    fn follow_echoes<'a>(&mut self, evidence: &'a Evidence, runs: &mut Runs) -> Probe<'a> {
        let zones = evidence.zones.iter().map(|it| &it.name);
        let unread = evidence
            .interconnection
            .zones
            .iter()
            .filter(|it| evidence.zone(it).is_none());
        let sites: Vec<Site> = zones
            .chain(unread)
            .flat_map(|it| evidence.sites(it))
            .collect();
        let (read, unread) = sites.split_at(sites.partition_point(|it| it.router.is_some()));
        // The directions between zones that were read go first, as they say most.
        let directions = [read, unread].into_iter().flat_map(|targets| {
            read.iter()
                .flat_map(move |from| targets.iter().map(move |to| (from, to)))
        });
        let unproven = read
            .iter()
            .filter(|to| unread.iter().any(|it| it.is_neighbor_of(to)));
        let mut unproven: HashSet<&str> = unproven.map(|it| it.zone).collect();
        let (mut all, mut count, mut traced) = (Probe::default(), 0, 0);
        let mut private = Vec::new();
        for (from, to) in directions.filter(|(from, to)| from.zone != to.zone) {
            let pairs = evidence.routed_pairs(from, to);
            count += usize::from(!pairs.is_empty());
            let probe = evidence.probe(runs, if count <= MAX_DIRECTIONS { &pairs } else { &[] });
            let passes =
                |it: &Journey| it.outcome == Outcome::Arrived && it.is_read && !it.has_failed_look;
            if !probe.journeys.is_empty() && probe.journeys.iter().all(passes) {
                traced += usize::from(probe.journeys.iter().all(|it| it.is_traced));
                self.reached_zones.insert(to.zone.to_owned());
            } else if from.is_neighbor_of(to) {
                unproven.insert(to.zone);
            }
            if from.is_neighbor_of(to) && private.len() < MAX_GAPS {
                evidence
                    .private_subnets(to, from)
                    .take(MAX_GAPS - private.len())
                    .for_each(|it| push_new(&mut private, it));
            }
            all.extend(probe);
            // A stateful ACL admits all replies, so the echoes from a zone that was not read count too.
            if to.router.is_none() && count <= MAX_DIRECTIONS {
                let advertised = pairs.iter().filter(|[own, _]| own.is_advertised);
                let incoming: Vec<[Subnet; 2]> =
                    advertised.map(|[own, far]| [*far, *own]).collect();
                all.extend(evidence.probe(runs, &incoming));
            }
        }
        self.reached_zones
            .retain(|it| !unproven.contains(it.as_str()));
        let losses = all
            .journeys
            .iter()
            .filter_map(|it| it.outcome.fault())
            .chain(&self.faults);
        private.retain(|subnet| !losses.clone().any(|it| it.zone() == subnet.zone()));
        self.notes.extend(
            private
                .iter()
                .map(|it| text!("In {:name}, {}.", it.zone(), it.what)),
        );
        if traced > 0 {
            self.checks.push(text!(
                "According to ovn-trace, a ping between sample pods would succeed in {} of {} \
             between zones.",
                traced,
                counted(count, "direction")
            ));
        }
        if count > MAX_DIRECTIONS {
            self.notes.push(text!(
                "Only the first {} of {} directions between zones were traced. \
                Run `ovn-ic-db trace` for the others.",
                MAX_DIRECTIONS,
                count
            ));
        }
        all
    }

    /// Adds the lost echoes, except in zones whose rows explain them.
    fn add_losses(&mut self, echoes: &Probe) {
        let causes: Vec<(String, Kind)> = self
            .faults
            .iter()
            .map(|it| (it.zone().to_owned(), it.kind))
            .collect();
        // A filtered route may be intended and accepted. It does not explain the loss of a packet that has a route.
        let is_explained = |loss: &Fault| {
            causes.iter().any(|(zone, kind)| {
                let is_filter = matches!(kind, Kind::NotLearned | Kind::NotAdvertised);
                zone.as_str() == loss.zone() && !(is_filter && loss.kind == Kind::PacketLost)
            })
        };
        let losses = echoes.journeys.iter().filter_map(|it| it.outcome.fault());
        for loss in losses.filter(|loss| !matches!(loss.kind, Kind::Filtered | Kind::TagOverlap)) {
            match self
                .faults
                .iter_mut()
                .find(|it| it.zone() == loss.zone() && it.what == loss.what)
            {
                Some(known) => known.paths = known.paths.or(loss.paths),
                None if is_explained(loss) && loss.kind != Kind::NoGateway => {}
                None => self.faults.push(loss.clone()),
            }
        }
    }

    /// Adds notes about how far the echoes were followed.
    fn add_gaps(&mut self, echoes: &Probe) {
        let mut gaps = Vec::new();
        for journey in &echoes.journeys {
            match &journey.outcome {
                Outcome::Unknown(why) => push_new(
                    &mut gaps,
                    text!(
                        "It is unknown whether {:name} reaches {:name}: {}.",
                        journey.ends[0].zone,
                        journey.ends[1].zone,
                        why
                    ),
                ),
                Outcome::Arrived => journey
                    .gaps
                    .iter()
                    .for_each(|it| push_new(&mut gaps, it.clone())),
                Outcome::Lost(_) => {}
            }
        }
        if gaps.len() > MAX_GAPS {
            gaps.truncate(MAX_GAPS);
            gaps.push(text!(
                "Further paths could not be traced to the end. Run `ovn-ic-db trace` to see how far a packet gets."
            ));
        }
        self.notes.extend(gaps);
    }
}
