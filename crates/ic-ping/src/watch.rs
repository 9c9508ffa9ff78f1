//! Decides, turn by turn, what a publisher sends to one target, and what the answers show.
//!
//! A turn has one small echo. After a loss, the next one has a *burst*: an echo in each flow. If none is answered, the
//! target is down, and gets single echoes until it returns. A path that does not [lead](crate::sharing) its tunnel does less.

use std::net::IpAddr;
use std::time::Duration;

use ic_tunnels::causes::Cause;
use ic_view::view::{Figures, MIN_PACKET};

use crate::addresses::Addresses;
use crate::losses::{Flaps, LONG_OUTAGE, Losses, Sample, TunnelLoss};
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
/// Number of turns in a row without an answer, after which a path that does not lead its tunnel wants a burst.
const MISSES_BEFORE_BURST: usize = 2;

/// What the lead of a tunnel has measured.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lead {
    loss: TunnelLoss,
    largest: Option<(u16, usize)>,
}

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
    /// The number of turns in a row without an answer.
    pub misses: usize,
    /// `None` if this path leads its tunnel.
    lead: Option<Lead>,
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
    /// Whether its own search has found that packet, and the lead's has not. A router can have an MTU of its own.
    has_own_size: bool,
    /// Whether a check has contradicted that packet.
    doubts_size: bool,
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
            misses: 0,
            lead: None,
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
            has_own_size: false,
            doubts_size: false,
        }
    }

    /// Returns the address that stands for the far gateway, and so for the tunnel.
    pub fn far_gateway(&self) -> IpAddr {
        self.addresses.first().tunnel.outer.1
    }

    pub fn is_lead(&self) -> bool {
        self.lead.is_none()
    }

    /// Returns whether its results say something about the tunnel. A short outage does not end that, as it may recur.
    pub fn can_lead(&self) -> bool {
        self.has_answered && !self.has_long_outage()
    }

    pub fn as_lead(&self) -> Lead {
        Lead {
            loss: if self.losses.is_lasting {
                TunnelLoss::Lasting
            } else {
                TunnelLoss::Absent
            },
            largest: self.largest,
        }
    }

    fn tunnel_loss(&self) -> TunnelLoss {
        self.lead.map_or(TunnelLoss::Unknown, |it| it.loss)
    }

    /// Takes what the lead of its tunnel has measured, or with `None` becomes the lead.
    pub fn set_lead(&mut self, lead: Option<Lead>) {
        let had_loss = self.tunnel_loss() == TunnelLoss::Lasting;
        self.lead = lead;
        // The lead has tried all flows, while single echoes would take long to show that the loss has ended.
        if had_loss && self.tunnel_loss() == TunnelLoss::Absent {
            self.losses = Losses::default();
        }
        let Some((size, narrowest)) = lead.and_then(|it| it.largest) else {
            return;
        };
        if self.largest.is_some_and(|it| it.0 == size) {
            self.has_own_size = false;
        } else if self.has_answered && !self.is_down() && !self.has_own_size {
            self.largest = Some((size, narrowest));
            self.doubts_size = false;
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

    /// Returns whether the next turn should have a burst: to retry after a loss, or to see whether that has ended.
    pub fn needs_burst(&self) -> bool {
        let is_due = |burst: usize| self.turns + 1 - burst >= VERIFY_AFTER;
        self.wants_burst || (!self.is_down() && self.lossy_burst.is_some_and(is_due))
    }

    /// Returns the echoes of a new turn.
    pub fn begin_turn(&mut self, is_burst: bool) -> Vec<Purpose> {
        self.turns += 1;
        self.times[self.turns % TIME_TURNS] = None;
        let flows = if is_burst {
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
        let count = if self.wants_burst && is_burst {
            OTHER_FLOWS
        } else {
            1
        };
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
        let needs_own_search = self.lead.is_none_or(|lead| {
            // A lead that loses echoes does not search.
            let is_left_alone = self.largest.is_none() && lead.loss == TunnelLoss::Lasting;
            self.has_own_size || self.doubts_size || is_left_alone
        });
        (needs_own_search && self.can_search() && self.search_due <= now).then_some(self.search_due)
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
            self.has_own_size |= found.is_some();
            self.doubts_size = false;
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

    pub fn has_answer_in_turn(&self) -> bool {
        self.turn.has_answer
    }

    pub fn has_burst_in_turn(&self) -> bool {
        self.turn.sample.is_burst()
    }

    /// Evaluates the turn. `is_tunnel_dead` is whether no path through its tunnel got an answer, not even to a burst.
    pub fn end_turn(&mut self, now: Duration, is_tunnel_dead: bool) {
        let turn = std::mem::take(&mut self.turn);
        let (sample, was_retry) = (turn.sample, std::mem::take(&mut self.wants_burst));
        self.misses = if turn.has_answer { 0 } else { self.misses + 1 };
        let is_dead = !turn.has_answer && (sample.is_burst() || was_retry || self.is_down());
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
        } else if sample.is_burst() || (was_retry && is_tunnel_dead) {
            self.down_since = Some(self.turns);
            // The fault may have changed the way, and with it the MTU.
            self.forget_size(now);
        }
        self.fault = turn.fault.filter(|_| !turn.has_answer);
        self.wants_burst = sample.lost() > 0
            && !sample.is_burst()
            && !self.is_down()
            && (self.is_lead() || self.misses >= MISSES_BEFORE_BURST);
        if sample.is_burst() {
            self.lossy_burst =
                (sample.lost() > 0 || (was_retry && self.losses.is_lasting)).then_some(self.turns);
            if sample.lost() == 0 && !was_retry {
                self.losses = Losses::default();
            }
        }
        // Gateways drop the first packets while they resolve a neighbour.
        if self.has_answered {
            self.losses.add(sample, self.is_down(), self.tunnel_loss());
        }
        self.has_answered |= turn.has_answer;
        if turn.check == Some(self.is_too_small()) && self.largest.is_some() && sample.lost() == 0 {
            self.search_due = self.search_due.min(now);
            self.doubts_size = true;
        }
    }

    /// Forgets what was measured at the former address.
    fn restart_at_other_address(&mut self, now: Duration) {
        self.has_answered = true;
        self.down_since = None;
        self.fault = None;
        self.lossy_burst = None;
        self.losses = Losses::default();
        self.misses = 0;
        self.forget_size(now);
    }

    fn forget_size(&mut self, now: Duration) {
        self.search = None;
        self.search_due = now;
        self.largest = None;
        self.has_own_size = false;
    }

    /// Returns whether the largest packet is known to be smaller than those that the path must carry.
    pub fn is_too_small(&self) -> bool {
        let needed = self.needed.min(self.path().max_packet());
        self.largest.is_some_and(|(largest, _)| largest < needed)
    }

    pub fn is_down(&self) -> bool {
        self.down_since.is_some()
    }

    fn has_long_outage(&self) -> bool {
        self.down_since
            .is_some_and(|it| self.turns - it >= LONG_OUTAGE)
    }

    /// Returns whether it has stopped answering, but has yet to get the burst that tells whether it is down.
    pub fn awaits_burst(&self) -> bool {
        self.wants_burst && self.misses > MISSES_BEFORE_BURST
    }

    pub fn host_answers(&self) -> bool {
        self.host_credit > 0
    }

    /// Returns whether echoes keep being lost, or did until a moment ago.
    pub fn is_lossy(&self) -> bool {
        (self.losses.is_lasting || self.flaps.percent(self.turns).is_some())
            && !self.has_long_outage()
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
