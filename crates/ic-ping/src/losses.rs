//! Tells lasting loss from a stray lost echo, and from a single outage such as a failover.

use std::collections::VecDeque;
use std::ops::Range;

use crate::search::FLOWS;

/// Number of turns over which loss is counted. Their single echoes cover all flows.
const WINDOW: usize = FLOWS;
/// Loss lasts if it has begun anew in this many turns, which span [`MIN_SPAN`] turns, and reaches [`LOSSY`] percent.
const MIN_EVENTS: usize = 3;
const MIN_SPAN: usize = 5;
const LOSSY: usize = 5;
/// It also needs this many lost echoes, as a few do not tell 5% from 1%.
const MIN_LOST: usize = 6;
/// The percentage below which it has ended. The gap keeps a finding from coming and going.
const CLEAN: usize = 3;
/// Number of echoes in a row that a flow must lose, while others answer, to count as a dead link.
const DEAD_FLOW: u8 = 3;
/// The percentage and the number of lost echoes from which a path has a loss of its own, although the lead of its tunnel
/// has none, and the percentage below which that has ended. Chance must not bring one of hundreds of paths so far.
const HEAVY: usize = 25;
const MIN_HEAVY_LOST: usize = 8;
const LIGHT: usize = 10;
/// Number of turns after which an outage gets a finding of its own.
pub(crate) const LONG_OUTAGE: usize = 20;
/// Number of turns within which [`MIN_EVENTS`] shorter outages count as lasting loss.
const FLAP_WINDOW: usize = 180;

/// The small echoes of one turn, as sets of flows.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sample {
    pub sent: u32,
    pub answered: u32,
}

impl Sample {
    pub fn is_burst(self) -> bool {
        self.sent.count_ones() as usize == FLOWS
    }

    pub fn lost(self) -> usize {
        (self.sent & !self.answered).count_ones() as usize
    }
}

#[derive(Debug, Clone, Copy)]
struct Turn {
    sent: usize,
    lost: usize,
    /// Whether it has lost an echo next to an answer, which an outage does only at its beginning.
    is_event: bool,
    is_outage: bool,
}

/// What the other paths through its tunnel say about the losses of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TunnelLoss {
    /// Nothing, as this path is the lead.
    Unknown,
    Lasting,
    Absent,
}

/// The recent losses of one target.
#[derive(Debug, Clone, Default)]
pub(crate) struct Losses {
    turns: VecDeque<Turn>,
    /// The number of echoes in a row that each flow has lost.
    misses: [u8; FLOWS],
    pub is_lasting: bool,
}

impl Losses {
    /// Adds a turn. In an outage, no flow answers.
    pub fn add(&mut self, sample: Sample, is_outage: bool, tunnel: TunnelLoss) {
        let had_answer = self.turns.back().is_none_or(|it| it.lost < it.sent);
        let (sent, lost) = (sample.sent.count_ones() as usize, sample.lost());
        let is_event = lost > 0 && (had_answer || lost < sent);
        if is_outage {
            if let Some(first_loss) = self.turns.back_mut().filter(|_| !had_answer) {
                first_loss.is_outage = true;
            }
            // The retries would outweigh the time that the outage has taken.
            self.turns.push_back(Turn {
                sent: 1,
                lost: 1,
                is_event,
                is_outage,
            });
            self.misses = [0; FLOWS];
        } else {
            self.turns.push_back(Turn {
                sent,
                lost,
                is_event,
                is_outage,
            });
            for (flow, misses) in self
                .misses
                .iter_mut()
                .enumerate()
                .filter(|it| sample.sent >> it.0 & 1 == 1)
            {
                *misses = if sample.answered >> flow & 1 == 1 {
                    0
                } else {
                    misses.saturating_add(1)
                };
            }
        }
        if self.turns.len() > WINDOW {
            self.turns.pop_front();
        }
        let events: Vec<usize> = (0..self.turns.len())
            .filter(|it| self.turns[*it].is_event)
            .collect();
        let span = events
            .last()
            .zip(events.first())
            .map_or(0, |(last, first)| last - first);
        let lost: usize = self.turns.iter().map(|it| it.lost).sum();
        let percent = percent(self.turns.iter());
        let recurs = events.len() >= MIN_EVENTS && span >= MIN_SPAN;
        self.is_lasting = match tunnel {
            TunnelLoss::Unknown => {
                self.misses.iter().any(|it| *it >= DEAD_FLOW)
                    || (recurs && percent >= LOSSY && lost >= MIN_LOST)
                    || (self.is_lasting && percent >= CLEAN)
            }
            // The lead may have a fault of its own, so a path that has lost nothing does not share it.
            TunnelLoss::Lasting => self.turns.iter().any(|it| it.lost > 0 && !it.is_outage),
            TunnelLoss::Absent => {
                (recurs && percent >= HEAVY && lost >= MIN_HEAVY_LOST)
                    || (self.is_lasting && percent >= LIGHT)
            }
        };
    }

    /// Returns the loss in percent. An outage that is over counts only if it has been one of several.
    pub fn percent(&self) -> u8 {
        percent(
            self.turns
                .iter()
                .filter(|it| self.is_lasting || !it.is_outage),
        ) as u8
    }
}

/// The turns of the last short outages. They can be too far apart for [`Losses`], which also forgets each one that is over.
#[derive(Debug, Default)]
pub(crate) struct Flaps(VecDeque<Range<usize>>);

impl Flaps {
    pub fn add(&mut self, outage: Range<usize>) {
        if outage.len() < LONG_OUTAGE {
            self.0.push_back(outage);
        }
        if self.0.len() > MIN_EVENTS {
            self.0.pop_front();
        }
    }

    /// Returns the loss in percent while the outages keep coming, which is until two of them have failed to.
    pub fn percent(&self, turn: usize) -> Option<u8> {
        let (first, last) = (self.0.front()?, self.0.get(MIN_EVENTS - 1)?);
        let span = last.end - first.end;
        let lost: usize = self.0.iter().skip(1).map(Range::len).sum();
        (span <= FLAP_WINDOW && turn - last.end <= span).then(|| (100 * lost).div_ceil(span) as u8)
    }
}

fn percent<'a>(turns: impl Iterator<Item = &'a Turn>) -> usize {
    let (sent, lost) = turns.fold((0, 0), |(sent, lost), it| (sent + it.sent, lost + it.lost));
    (100 * lost + sent / 2) / sent.max(1)
}
