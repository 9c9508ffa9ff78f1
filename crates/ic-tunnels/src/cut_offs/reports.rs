//! Puts together what the two gateways of each pair have reported.

use ic_view::view::Timestamp;

use crate::layout::Layout;
use crate::pairs::{Hearing, Pairs, PeerReport};
use crate::publication::Publication;
use crate::store::Store;

/// What is known of the marked packets from one gateway to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Heard,
    /// The one has been sending, and the other listening in vain. `measured` is the time of the older report.
    Lost {
        measured: Timestamp,
    },
    Unknown,
}

/// The fresh publication of each gateway, with its time.
#[derive(Debug)]
pub(crate) struct Reports<'a> {
    pairs: &'a Pairs,
    fresh: Vec<Option<(&'a Publication, Timestamp)>>,
}

impl<'a> Reports<'a> {
    pub fn new(now: Timestamp, store: &'a Store, layout: &'a Layout) -> Reports<'a> {
        let mut fresh = vec![None; layout.of_gateway.len()];
        for entry in store.entries.values().filter(|it| it.is_fresh(now)) {
            let publication = &*entry.publication;
            if let Some(gateway) = layout.find_gateway(&publication.zone, &publication.gateway) {
                fresh[gateway] = Some((publication, entry.received));
            }
        }
        Reports {
            pairs: &layout.pairs,
            fresh,
        }
    }

    pub(super) fn publication(&self, gateway: usize) -> Option<&'a Publication> {
        self.fresh[gateway].map(|(publication, _)| publication)
    }

    /// Returns the report of a gateway, if it is about the present rows.
    pub(super) fn report(&self, gateway: usize) -> Option<&'a PeerReport> {
        let report = self.publication(gateway)?.peers.as_ref()?;
        (report.digest == self.pairs.peers(gateway).digest).then_some(report)
    }

    fn hearing(&self, listener: usize, sender: usize) -> Hearing {
        let hearing = self
            .report(listener)
            .and_then(|report| Some(report.hearing(self.pairs.peers(listener).find(sender)?)));
        hearing.unwrap_or(Hearing::Untested)
    }

    /// Returns the peers of a gateway, each with what it has heard. Empty without a report.
    fn hearings(&self, listener: usize) -> impl Iterator<Item = (usize, Hearing)> {
        self.report(listener).into_iter().flat_map(move |report| {
            let peers = self.pairs.peers(listener).places.iter().enumerate();
            peers.map(|(place, peer)| (*peer as usize, report.hearing(place)))
        })
    }

    pub(super) fn direction(&self, from: usize, to: usize) -> Direction {
        let hearing = self.hearing(to, from);
        if hearing.is_heard() {
            Direction::Heard
        } else if hearing == Hearing::Unheard && self.hearing(from, to).has_waited() {
            let times = [from, to].map(|it| self.fresh[it].map_or(0, |(_, time)| time));
            Direction::Lost {
                measured: times[0].min(times[1]),
            }
        } else {
            Direction::Unknown
        }
    }

    /// Returns the senders that a gateway hears.
    pub(super) fn heard_by(&self, listener: usize) -> impl Iterator<Item = usize> {
        let heard = self.hearings(listener).filter(|(_, it)| it.is_heard());
        heard.map(|(sender, _)| sender)
    }

    /// Returns whether a gateway has listened in vain for any peer.
    pub(super) fn misses_any(&self, listener: usize) -> bool {
        self.hearings(listener)
            .any(|(_, it)| it == Hearing::Unheard)
    }

    /// Returns the sender and the listener of each lost direction that no path measures.
    pub(super) fn lost(&self) -> impl Iterator<Item = (usize, usize)> {
        (0..self.fresh.len()).flat_map(move |to| {
            let lost = self.hearings(to).filter(move |&(from, hearing)| {
                hearing == Hearing::Unheard
                    && self.hearing(from, to).has_waited()
                    && !self.pairs.is_measured(from, to)
            });
            lost.map(move |(from, _)| (from, to))
        })
    }
}
