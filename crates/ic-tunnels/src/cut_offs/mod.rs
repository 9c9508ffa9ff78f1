//! Finds the gateways that are cut off where no path shows it, from the marked packets that their peers have heard.
//!
//! A *cut* is one direction between two gateways in which no marked packet has arrived for over a minute. Only a packet
//! that arrives, or a change of the rows, ends it.

mod blame;
mod issues;
mod other_gateways;
mod reports;
mod saved;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use ic_view::view::{PathState, Timestamp};
use rustc_hash::FxHashMap;

use self::reports::Direction;
pub(crate) use self::reports::Reports;
pub(crate) use self::saved::SavedCut;
use crate::pairs::UNHEARD_AFTER;
use crate::survey::Survey;

/// Time for which both gateways must keep reporting a direction as lost, in milliseconds. After the repair of a larger
/// outage, the next marked packet and its report take less.
const CONFIRMATION: u64 = 20_000;
/// The age from which a suspect is confirmed along with an older one, in milliseconds. The pairs do not send at the same
/// moment, but one cause must give its whole finding at once.
const COMPANY: u64 = 5_000;

/// A direction, by the ids of the sender and of the listener.
type Ids = (u64, u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cut {
    /// Since when nothing has arrived, at the latest.
    since: Timestamp,
    /// When both gateways last reported that.
    measured: Timestamp,
    /// Whether it is only known from a saved state, which a newer one replaces.
    is_restored: bool,
    /// Whether the finding names the sender, rather than the listener.
    is_sender_blamed: bool,
    /// The id of a gateway whose zone gives the finding its key.
    group: u64,
}

/// What one survey leaves to the next.
#[derive(Debug, Clone, Default)]
pub(crate) struct CutOffs {
    /// Since when each direction that is no cut yet has been reported as lost.
    suspects: FxHashMap<Ids, Timestamp>,
    cuts: BTreeMap<Ids, Cut>,
}

impl CutOffs {
    /// Returns the number of lost directions.
    pub fn size(&self) -> usize {
        self.suspects.len() + self.cuts.len()
    }
}

/// A cut with the places of its gateways.
#[derive(Debug, Clone, Copy)]
struct PlacedCut {
    from: usize,
    to: usize,
    cut: Cut,
}

impl PlacedCut {
    /// Returns the blamed gateway, and the other one.
    fn sides(&self) -> (usize, usize) {
        if self.cut.is_sender_blamed {
            (self.from, self.to)
        } else {
            (self.to, self.from)
        }
    }
}

impl Survey<'_> {
    /// Returns the former cuts that have not ended, and the new ones.
    pub(crate) fn find_cut_offs(&self) -> CutOffs {
        let (pairs, former) = (&self.layout.pairs, &self.former.cut_offs);
        let mut next = CutOffs::default();
        for PlacedCut { from, to, mut cut } in self.placed(former) {
            match self.reports.direction(from, to) {
                Direction::Heard => continue,
                Direction::Lost { measured } => {
                    cut.measured = measured;
                    cut.is_restored = false;
                }
                Direction::Unknown => {}
            }
            if pairs.is_tested(from, to) {
                next.cuts.insert((pairs.id(from), pairs.id(to)), cut);
            }
        }
        for (from, to) in self.reports.lost() {
            let ids = (pairs.id(from), pairs.id(to));
            if !next.cuts.contains_key(&ids) && !self.do_paths_fail_too(from, to) {
                let since = former.suspects.get(&ids).unwrap_or(&self.now);
                next.suspects.insert(ids, *since);
            }
        }
        let age = |since: &Timestamp| self.now.saturating_sub(*since);
        if next.suspects.values().any(|it| age(it) >= CONFIRMATION) {
            for (ids, since) in next.suspects.extract_if(|_, it| age(it) >= COMPANY) {
                let cut = Cut {
                    since: since.saturating_sub(UNHEARD_AFTER),
                    measured: self.now,
                    is_restored: false,
                    is_sender_blamed: false,
                    group: ids.1,
                };
                next.cuts.insert(ids, cut);
            }
            // The blame changes only now. During a repair, the last cut must not get a finding of its own.
            self.blame_cuts(&mut next);
        }
        next
    }

    /// Returns the cuts whose gateways the rows have.
    fn placed<'b>(&'b self, cut_offs: &'b CutOffs) -> impl Iterator<Item = PlacedCut> + 'b {
        let pairs = &self.layout.pairs;
        cut_offs.cuts.iter().filter_map(|((from, to), cut)| {
            Some(PlacedCut {
                from: pairs.find(*from)?,
                to: pairs.find(*to)?,
                cut: *cut,
            })
        })
    }

    /// Returns whether the measured paths between the zones of two gateways do not answer, or those of either gateway.
    /// That has a finding of its own, or is an isolation on purpose.
    fn do_paths_fail_too(&self, one: usize, other: usize) -> bool {
        let layout = self.layout;
        let (near, far) = (layout.pairs.zone(one), layout.pairs.zone(other));
        let fail = |gateway: Option<usize>| {
            let mut has_fault = false;
            for (from, to) in layout.between(near, far).chain(layout.between(far, near)) {
                let ends = [from, to].map(|it| layout.ends[it].gateway);
                if gateway.is_some() && !ends.contains(&gateway) {
                    continue;
                }
                if self.state(from, to).answers() {
                    return false;
                }
                has_fault |= self.may_be_down(from, to);
            }
            has_fault
        };
        [None, Some(one), Some(other)].into_iter().any(fail)
    }

    fn may_be_down(&self, from: usize, to: usize) -> bool {
        match self.find_stale(from, to).or(self.find(from, to)) {
            Some(path) => path.result.state == PathState::Down,
            // A gateway with many dead paths only counts some of them.
            None => self.publisher(from).is_some_and(|it| it.counts.down > 0),
        }
    }
}
