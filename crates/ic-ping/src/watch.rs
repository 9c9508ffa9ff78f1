//! Decides, turn by turn, what a publisher sends to one target, and what the answers show.
//!
//! A turn has one small echo. After a loss, the next one has a *burst*: an echo in each flow. If none is answered, the
//! target is down, and gets single echoes until it returns.

use std::time::Duration;

use ic_tunnels::causes::Cause;
use ic_view::view::{Figures, MIN_PACKET};

use crate::addresses::Addresses;
use crate::losses::{Flaps, LONG_OUTAGE, Losses, Sample};
use crate::packet::{MIN_SIZE, Tunnel};
use crate::path::Path;
use crate::search::{FLOWS, Probe, Search};

/// Number of turns after a burst with a loss, in which another one tells whether the loss has ended. A short congestion
/// is then over before it can become a finding.
const VERIFY_AFTER: usize = 12;
/// Number of turns between two plain pings to the host of a target that is down.
const HOST_TURNS: usize = 5;
/// Number of these in a row after which a host that has answered is silent.
const HOST_ATTEMPTS: usize = 2;
/// Number of turns between two echoes that check the largest packet.
const CHECK_TURNS: usize = 10;
/// Time between two searches for the largest packet, and after one that has failed.
const SEARCH_INTERVAL: Duration = Duration::from_secs(300);
const SEARCH_RETRY: Duration = Duration::from_secs(30);
/// Number of turns over which the shortest round trip is taken.
const TIME_TURNS: usize = 8;
/// Number of echoes that a burst has for each further address of the far gateway.
const OTHER_FLOWS: usize = 4;

/// Why an echo is sent.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose {
    Small(Probe),
    Search(Probe),
    /// It has the largest size, or if that is too small, the next one. An unexpected outcome starts a search.
    Check(Probe),
    /// It goes to another address of the far gateway, which has this place.
    Other(usize, Probe),
    /// A plain ping to the address with this place.
    Host(usize),
}

/// What has happened in the present turn.
#[derive(Debug, Default)]
struct Turn {
    sample: Sample,
    /// Whether any echo was answered, even one of the turn before.
    has_answer: bool,
    /// Whether the check, and the plain ping, were answered. `None` if none was sent.
    check: Option<bool>,
    host: Option<bool>,
    fault: Option<Cause>,
}

/// The state of one target.
#[derive(Debug)]
pub(crate) struct Watch {
    pub addresses: Addresses,
    /// The size of the packets that the path must carry.
    pub needed: u16,
    turn: Turn,
    turns: usize,
    pub wants_burst: bool,
    /// The turn of the last burst, if that has had a loss or has been a part of a lasting one.
    lossy_burst: Option<usize>,
    /// The turn in which it went down. `None` unless it is down.
    down_since: Option<usize>,
    /// Whether it has answered through this tunnel.
    pub has_answered: bool,
    /// Why echoes do not leave, or their replies do not count.
    pub fault: Option<Cause>,
    /// The number of plain pings that may still be lost before the host is silent.
    host_credit: usize,
    losses: Losses,
    flaps: Flaps,
    times: [Option<Duration>; TIME_TURNS],
    search: Option<Search>,
    search_due: Duration,
    /// The largest packet, and a flow that takes no larger one.
    largest: Option<(u16, usize)>,
}

impl Watch {
    /// Begins with the turn `offset`, so that the targets do not all have their checks in one round.
    pub fn new(addresses: Addresses, offset: usize) -> Watch {
        Watch {
            addresses,
            needed: MIN_PACKET,
            turn: Turn::default(),
            turns: offset,
            wants_burst: false,
            lossy_burst: None,
            down_since: None,
            has_answered: false,
            fault: None,
            host_credit: 0,
            losses: Losses::default(),
            flaps: Flaps::default(),
            times: [None; TIME_TURNS],
            search: None,
            search_due: Duration::ZERO,
            largest: None,
        }
    }

    /// Returns the path to the address that is measured.
    pub fn path(&self) -> &Path {
        self.addresses.used()
    }

    pub fn tunnel(&self, purpose: Purpose) -> &Tunnel {
        match purpose {
            Purpose::Other(place, _) | Purpose::Host(place) => &self.addresses.path(place).tunnel,
            _ => &self.path().tunnel,
        }
    }

    /// Returns the echoes of a new turn.
    pub fn begin_turn(&mut self) -> Vec<Purpose> {
        self.turns += 1;
        self.times[self.turns % TIME_TURNS] = None;
        let is_verifying = !self.is_down()
            && self
                .lossy_burst
                .is_some_and(|it| self.turns - it >= VERIFY_AFTER);
        let flows = if self.wants_burst || is_verifying {
            0..FLOWS
        } else {
            self.turns..self.turns + 1
        };
        let mut echoes: Vec<_> = flows
            .map(|it| Purpose::Small(Probe::new(it, MIN_SIZE)))
            .collect();
        if self.wants_burst
            || self
                .down_since
                .is_some_and(|it| (self.turns - it).is_multiple_of(HOST_TURNS))
        {
            echoes.extend(self.addresses.places().map(Purpose::Host));
        }
        let is_failing = self.wants_burst || self.is_down() || !self.has_answered;
        let count = if self.wants_burst { OTHER_FLOWS } else { 1 };
        for place in self.addresses.begin_turn(self.turns, is_failing) {
            let probes = (self.turns..self.turns + count).map(|it| Probe::new(it, MIN_SIZE));
            echoes.extend(probes.map(|it| Purpose::Other(place, it)));
        }
        if let Some((largest, narrowest)) = self.largest
            && self.turns.is_multiple_of(CHECK_TURNS)
            && self.can_search()
        {
            echoes.push(Purpose::Check(if self.is_too_small() {
                Probe::new(narrowest, largest + 1)
            } else {
                Probe::new(self.turns / CHECK_TURNS, largest)
            }));
        }
        self.turn = Turn::default();
        for echo in &echoes {
            match echo {
                Purpose::Small(probe) => self.turn.sample.sent |= 1 << probe.flow,
                Purpose::Check(_) => self.turn.check = Some(false),
                Purpose::Host(_) => self.turn.host = Some(false),
                Purpose::Search(_) | Purpose::Other(..) => {}
            }
        }
        echoes
    }

    fn can_search(&self) -> bool {
        self.has_answered
            && self.search.is_none()
            && !self.is_down()
            && !self.wants_burst
            && !self.losses.is_lasting
    }

    pub fn is_searching(&self) -> bool {
        self.search.is_some()
    }

    /// Returns since when a search has been due, or `None` if none is.
    pub fn wants_search(&self, now: Duration) -> Option<Duration> {
        (self.can_search() && self.search_due <= now).then_some(self.search_due)
    }

    pub fn start_search(&mut self) {
        self.search = Some(Search::new(&self.path().tunnel, None));
    }

    /// Returns the next echoes of the search, and takes its result if there are none.
    pub fn search_step(&mut self, now: Duration) -> Vec<Purpose> {
        let probes = self
            .search
            .as_mut()
            .map(Search::next_round)
            .unwrap_or_default();
        if let Some(search) = self.search.take_if(|_| probes.is_empty()) {
            let found = search.largest().map(|it| (it, search.narrowest));
            self.search_due = now + found.map_or(SEARCH_RETRY, |_| SEARCH_INTERVAL);
            self.largest = found.or(self.largest);
        }
        probes.into_iter().map(Purpose::Search).collect()
    }

    pub fn note_fault(&mut self, fault: Cause) {
        self.turn.fault = Some(fault);
    }

    /// Notes an answer. One that is late shows that the target is up, but counts as lost.
    pub fn answered(&mut self, purpose: Purpose, time: Duration, is_late: bool) {
        match (purpose, &mut self.search) {
            (Purpose::Host(_), _) => return self.turn.host = Some(true),
            (Purpose::Other(place, _), _) => return self.addresses.answered(place),
            (Purpose::Search(probe), Some(search)) => search.answered(probe, time),
            (Purpose::Small(probe), _) if !is_late => self.turn.sample.answered |= 1 << probe.flow,
            (Purpose::Check(_), _) if !is_late => self.turn.check = Some(true),
            _ => {}
        }
        self.turn.has_answer = true;
        let shortest = &mut self.times[self.turns % TIME_TURNS];
        *shortest = Some(shortest.map_or(time, |it| it.min(time)));
    }

    /// Evaluates the turn.
    pub fn end_turn(&mut self, now: Duration) {
        let turn = std::mem::take(&mut self.turn);
        let (sample, was_retry) = (turn.sample, std::mem::take(&mut self.wants_burst));
        let is_dead = !turn.has_answer && (sample.is_burst() || self.is_down());
        if self.addresses.end_turn(is_dead) {
            return self.restart_at_other_address(now);
        }
        self.host_credit = match turn.host {
            Some(true) => HOST_ATTEMPTS,
            Some(false) if was_retry => 0,
            Some(false) => self.host_credit.saturating_sub(1),
            None => self.host_credit,
        };
        if turn.has_answer {
            if let Some(start) = self.down_since.take().filter(|_| self.has_answered) {
                self.flaps.add(start..self.turns);
            }
        } else if sample.is_burst() {
            // The fault may have changed the way, and with it the MTU.
            (self.down_since, self.search, self.search_due, self.largest) =
                (Some(self.turns), None, now, None);
        }
        self.fault = turn.fault.filter(|_| !turn.has_answer);
        self.wants_burst = sample.lost() > 0 && !sample.is_burst() && !self.is_down();
        if sample.is_burst() {
            self.lossy_burst =
                (sample.lost() > 0 || (was_retry && self.losses.is_lasting)).then_some(self.turns);
            if sample.lost() == 0 && !was_retry {
                self.losses = Losses::default();
            }
        }
        // Gateways drop the first packets while they resolve a neighbour.
        if self.has_answered {
            self.losses.add(sample, self.is_down());
        }
        self.has_answered |= turn.has_answer;
        if turn.check == Some(self.is_too_small()) && self.largest.is_some() && sample.lost() == 0 {
            self.search_due = self.search_due.min(now);
        }
    }

    /// Forgets what was measured at the former address.
    fn restart_at_other_address(&mut self, now: Duration) {
        self.has_answered = true;
        self.down_since = None;
        self.fault = None;
        self.lossy_burst = None;
        self.losses = Losses::default();
        self.search = None;
        self.search_due = now;
        self.largest = None;
    }

    /// Returns whether the largest packet is known to be smaller than those that the path must carry.
    pub fn is_too_small(&self) -> bool {
        let needed = self.needed.min(self.path().max_packet());
        self.largest.is_some_and(|(largest, _)| largest < needed)
    }

    pub fn is_down(&self) -> bool {
        self.down_since.is_some()
    }

    pub fn host_answers(&self) -> bool {
        self.host_credit > 0
    }

    /// Returns whether echoes keep being lost, or did until a moment ago.
    pub fn is_lossy(&self) -> bool {
        (self.losses.is_lasting || self.flaps.percent(self.turns).is_some())
            && self
                .down_since
                .is_none_or(|it| self.turns - it < LONG_OUTAGE)
    }

    /// Returns the shortest recent round trip.
    pub fn time(&self) -> Option<Duration> {
        self.times.iter().flatten().copied().min()
    }

    pub fn figures(&self) -> Figures {
        let is_up = self.has_answered && !self.is_down();
        Figures {
            loss_percent: if self.is_down() {
                Some(100)
            } else {
                is_up.then(|| {
                    self.losses
                        .percent()
                        .max(self.flaps.percent(self.turns).unwrap_or(0))
                })
            },
            time_ms: self
                .time()
                .filter(|_| is_up)
                .map(|it| it.as_micros() as f64 / 1000.0),
            largest_packet: self.largest.map(|it| it.0),
        }
    }
}
