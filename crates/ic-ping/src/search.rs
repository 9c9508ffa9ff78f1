//! Decides, round by round, what is sent to one target: first to count the loss, then to find the largest packet.
//!
//! A flow is an outer source port. Bonds and ECMP routers select a link by that port, so flows can differ in loss and
//! in MTU.

use std::ops::Range;
use std::time::Duration;

use crate::packet::{MIN_SIZE, Tunnel};

/// Number of source ports, each of which sends one counted echo.
pub const FLOWS: usize = 32;
/// The flows to try in each round until the first answer. A target counts as silent only after all were tried.
const CONTACT: [Range<usize>; 3] = [0..4, 4..16, 16..FLOWS];
/// Number of rounds in which an echo must be lost before its size counts as too large, or its flow as dead.
const ATTEMPTS: usize = 3;
/// Number of sizes into which a round divides the range that is left.
const STEPS: u16 = 8;
/// The MTU of the usual link, which is tried first.
const USUAL_MTU: u16 = 1500;
/// The largest MTU that is tried.
pub(crate) const MAX_MTU: u16 = 9216;
/// Time to wait for an answer whose absence would count as loss.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);
/// Time to wait for the answer to an echo that may be too large, beyond twice the shortest round trip.
const MARGIN: Duration = Duration::from_millis(250);

/// An echo to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe {
    pub flow: usize,
    pub size: u16,
    is_counted: bool,
}

impl Probe {
    /// Returns an echo that is no part of a search.
    pub(crate) fn new(flow: usize, size: u16) -> Probe {
        Probe {
            flow: flow % FLOWS,
            size,
            is_counted: false,
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    /// Waits for a first answer. Nothing is counted, as gateways drop packets while they resolve a neighbour.
    #[default]
    Contact,
    /// Sends a counted echo in each flow, and further ones in flows without any answer.
    Count,
    /// Finds the largest packet of one flow.
    Measure(usize),
    /// Tries that size in all other flows.
    Confirm,
    Done,
}

/// What is known of one target.
#[derive(Debug, Clone, Default)]
pub struct Search {
    phase: Phase,
    /// Number of rounds since the phase began or made progress.
    rounds: usize,
    /// Whether only one size was asked for.
    has_fixed_size: bool,
    usual: u16,
    /// The largest size that may still pass in all flows.
    ceiling: u16,
    /// The sizes of the last round of measuring.
    sizes: Vec<u16>,
    /// The largest size that was answered in each flow, or 0.
    passed: [u16; FLOWS],
    /// Whether the counted echo of each flow was answered.
    counted: [bool; FLOWS],
    /// Number of rounds of measuring since the last answer.
    silent_rounds: usize,
    /// The flow that was measured last, and so has set the ceiling.
    pub(crate) narrowest: usize,
    /// The shortest time until an answer. `None` if there was none.
    pub(crate) time: Option<Duration>,
}

impl Search {
    pub(crate) fn new(tunnel: &Tunnel, wanted: Option<u16>) -> Search {
        Search {
            has_fixed_size: wanted.is_some(),
            usual: tunnel.largest_within(USUAL_MTU),
            ceiling: wanted.unwrap_or(tunnel.largest_within(MAX_MTU)),
            ..Search::default()
        }
    }

    /// Returns the echoes of the next round. Empty if the search has ended, or if the target is silent.
    pub(crate) fn next_round(&mut self) -> Vec<Probe> {
        // A round in which even the small echo was lost says nothing about sizes.
        if self.silent_rounds > 0 {
            self.rounds = self.rounds.saturating_sub(1);
        }
        while let Some(phase) = self.next_phase() {
            if let Phase::Measure(flow) = self.phase
                && phase == Phase::Confirm
            {
                self.ceiling = self.ceiling.min(self.passed[flow]);
                self.narrowest = flow;
            }
            (self.phase, self.rounds) = (phase, 0);
            self.sizes.clear();
        }
        let is_counted = self.phase == Phase::Count && self.rounds == 0;
        let probe = |flow, size| Probe {
            flow,
            size,
            is_counted,
        };
        let small = |flow| probe(flow, MIN_SIZE);
        let probes = match self.phase {
            Phase::Contact => CONTACT
                .get(self.rounds)
                .cloned()
                .unwrap_or_default()
                .map(small)
                .collect(),
            Phase::Count if is_counted => (0..FLOWS).map(small).collect(),
            Phase::Count => self.flows_below(MIN_SIZE).map(small).collect(),
            Phase::Measure(flow) => {
                self.sizes = self.sizes_above(self.passed[flow]);
                self.silent_rounds += 1;
                let large = self.sizes.iter().map(|size| probe(flow, *size));
                large.chain([small(flow)]).collect()
            }
            Phase::Confirm => self
                .flows_below(self.ceiling)
                .map(|flow| probe(flow, self.ceiling))
                .collect(),
            Phase::Done => Vec::new(),
        };
        self.rounds += 1;
        probes
    }

    /// Returns the phase that follows, or `None` if the present one needs another round.
    fn next_phase(&self) -> Option<Phase> {
        let is_exhausted = self.rounds >= ATTEMPTS;
        match self.phase {
            Phase::Contact => self.time.map(|_| Phase::Count),
            Phase::Count if self.rounds == 0 => None,
            Phase::Count if !self.has_loss() => Some(Phase::Measure(0)),
            // With loss, a missing answer is no evidence of an MTU.
            Phase::Count => is_exhausted.then_some(Phase::Done),
            Phase::Measure(_) if self.silent_rounds > ATTEMPTS => Some(Phase::Done),
            Phase::Measure(flow) => {
                (is_exhausted || self.passed[flow] >= self.ceiling).then_some(Phase::Confirm)
            }
            Phase::Confirm => match self.flows_below(self.ceiling).next() {
                Some(flow) => is_exhausted.then_some(Phase::Measure(flow)),
                None => Some(Phase::Done),
            },
            Phase::Done => None,
        }
    }

    fn flows_below(&self, size: u16) -> impl Iterator<Item = usize> {
        (0..FLOWS).filter(move |flow| self.passed[*flow] < size)
    }

    fn sizes_above(&self, low: u16) -> Vec<u16> {
        if self.has_fixed_size {
            return vec![self.ceiling; 2];
        }
        let lost = self.sizes.iter().copied().filter(|it| *it > low).min();
        let high = lost.or((low < self.usual).then_some(self.usual));
        let high = high.map_or(self.ceiling, |it| it.min(self.ceiling));
        let step = (high - low).div_ceil(STEPS);
        let mut sizes: Vec<_> = (1..=STEPS).map(|it| (low + it * step).min(high)).collect();
        sizes.dedup();
        // The next larger size is in each round, and twice in the last ones, so that chance cannot end the search.
        sizes.push(low + 1);
        sizes
    }

    /// Returns whether all flows were tried, and none has had an answer.
    pub(crate) fn has_given_up(&self) -> bool {
        self.time.is_none() && self.rounds >= CONTACT.len()
    }

    /// Returns how long to wait for the answers of the present round.
    pub(crate) fn timeout(&self) -> Duration {
        let margin = match self.phase {
            Phase::Measure(_) | Phase::Confirm if self.silent_rounds <= 1 => MARGIN,
            _ => TIMEOUT,
        };
        2 * self.time.unwrap_or_default() + margin
    }

    /// Notes an answer, which may be that of an earlier round.
    pub(crate) fn answered(&mut self, probe: Probe, time: Duration) {
        self.time = Some(self.time.map_or(time, |it| it.min(time)));
        self.counted[probe.flow] |= probe.is_counted;
        self.silent_rounds = 0;
        if self.passed[probe.flow] < probe.size {
            self.passed[probe.flow] = probe.size;
            if self.phase == Phase::Measure(probe.flow) {
                self.rounds = 0;
            }
        }
    }

    /// Returns how many of the [`FLOWS`] counted echoes have no answer.
    pub(crate) fn lost(&self) -> usize {
        self.counted.iter().filter(|it| !**it).count()
    }

    /// Returns the number of flows without any answer.
    pub(crate) fn dead_flows(&self) -> usize {
        self.flows_below(MIN_SIZE).count()
    }

    /// Returns whether more than a single echo was lost.
    pub(crate) fn has_loss(&self) -> bool {
        self.lost() > 1 || self.dead_flows() > 0
    }

    /// Returns the largest size that passes in all flows. `None` if loss has prevented the measurement.
    pub(crate) fn largest(&self) -> Option<u16> {
        let least = self.passed.into_iter().min();
        least.filter(|it| *it >= self.ceiling && !self.has_loss())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a search to its end. `passes` gets the number of each echo, from 1.
    fn run(passes: impl Fn(usize, Probe) -> bool) -> Search {
        let mut search = Search {
            usual: 1442,
            ceiling: 9158,
            ..Search::default()
        };
        let mut number = 0;
        loop {
            let probes = search.next_round();
            if probes.is_empty() {
                return search;
            }
            for probe in probes {
                number += 1;
                assert!(number < 2000);
                if passes(number, probe) {
                    search.answered(probe, Duration::ZERO);
                }
            }
        }
    }

    #[test]
    fn single_lost_echo_changes_nothing() {
        for size in (MIN_SIZE..9158).step_by(137).chain([1442, 9158]) {
            for lost in 0..130 {
                let search = run(|number, it| it.size <= size && number != lost);
                assert_eq!(search.largest(), Some(size));
            }
        }
    }

    #[test]
    fn outage_is_not_taken_for_an_mtu() {
        for start in 0..130 {
            for length in (1..60).chain([2000]) {
                let outage = start..start + length;
                let search = run(|number, it| it.size <= 1442 && !outage.contains(&number));
                assert!(matches!(search.largest(), None | Some(1442)), "{outage:?}");
            }
        }
    }

    #[test]
    fn fault_of_any_one_flow_is_found() {
        for flow in 0..FLOWS {
            assert!(run(|_, it| it.flow != flow).has_loss());
            assert_eq!(run(|_, it| it.flow == flow).lost(), FLOWS - 1);
            let search = run(|_, it| it.size <= if it.flow == flow { 1242 } else { 1442 });
            assert_eq!(search.largest(), Some(1242));
        }
    }
}
