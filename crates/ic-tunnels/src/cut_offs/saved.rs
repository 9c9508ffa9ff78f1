//! The cuts as a server saves them. This is a persistent format, as a part of `ovn_ic_zones.json`.

use std::collections::HashMap;

use ic_view::view::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Cut, CutOffs};
use crate::entry::LIFETIME;

/// Maximum number of saved cuts. Further ones are found again if their gateways still publish.
const MAX_SAVED: usize = 4_000;

/// A [`Cut`] with the ids of its gateways.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SavedCut {
    from: u64,
    to: u64,
    since: Timestamp,
    /// `None` if it was still being measured.
    measured: Option<Timestamp>,
    is_sender_blamed: bool,
    group: u64,
}

impl SavedCut {
    pub fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp)) {
        change(&mut self.since);
        self.measured.iter_mut().for_each(change);
    }
}

impl Cut {
    pub(super) fn is_measured(&self, now: Timestamp) -> bool {
        now.saturating_sub(self.measured) < LIFETIME
    }
}

impl CutOffs {
    /// Returns what must outlast a restart. Of too many cuts, each blamed gateway keeps the same number.
    pub fn saved(&self, now: Timestamp) -> Vec<SavedCut> {
        let mut counts: HashMap<(u64, bool), usize> = HashMap::new();
        let mut ranked = Vec::new();
        for (&(from, to), cut) in &self.cuts {
            let blamed = if cut.is_sender_blamed { from } else { to };
            let rank = counts.entry((blamed, cut.is_sender_blamed)).or_default();
            *rank += 1;
            ranked.push((*rank, from, to, cut));
        }
        ranked.sort_by_key(|(rank, ..)| *rank);
        let kept = ranked.into_iter().take(MAX_SAVED);
        let saved = kept.map(|(_, from, to, cut)| SavedCut {
            from,
            to,
            since: cut.since,
            measured: (!cut.is_measured(now)).then_some(cut.measured),
            is_sender_blamed: cut.is_sender_blamed,
            group: cut.group,
        });
        saved.collect()
    }

    /// Replaces the cuts that are no longer measured by those that were saved at `time`.
    pub fn restore(&mut self, now: Timestamp, time: Timestamp, saved: Vec<SavedCut>) {
        self.cuts
            .retain(|_, it| it.is_measured(now) && !it.is_restored);
        for saved in saved.into_iter().take(MAX_SAVED) {
            let cut = Cut {
                since: saved.since,
                measured: saved.measured.unwrap_or(time),
                is_restored: true,
                is_sender_blamed: saved.is_sender_blamed,
                group: saved.group,
            };
            self.cuts.insert((saved.from, saved.to), cut);
        }
    }
}
