//! Decides which end of each cut a finding names, and which cuts have one cause.

use std::collections::{HashMap, HashSet};

use super::{CutOffs, PlacedCut};
use crate::blame::root;
use crate::survey::Survey;

/// What speaks against an end of a cut. Each field outweighs those below it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Suspicion {
    /// Whether the tunnel can be needed at this end: its zone can fail over, or may be using it today.
    is_needed: bool,
    /// Whether nothing at all is known to pass there in this direction.
    is_isolated: bool,
    /// The cuts in this direction at its zone, as from a site's firewall, and at the gateway itself.
    zone_cuts: usize,
    own_cuts: usize,
    is_standby: bool,
    /// Makes all members choose the same end.
    place: usize,
}

/// The evidence about the senders, or about the listeners.
#[derive(Debug, Default)]
struct Side {
    passing: HashSet<usize>,
    zone_cuts: HashMap<usize, usize>,
    own_cuts: HashMap<usize, usize>,
}

impl Side {
    fn add_cut(&mut self, gateway: usize, zone: usize) {
        *self.zone_cuts.entry(zone).or_default() += 1;
        *self.own_cuts.entry(gateway).or_default() += 1;
    }
}

impl Survey<'_> {
    /// Sets the blamed end and the group of all cuts.
    pub(super) fn blame_cuts(&self, cut_offs: &mut CutOffs) {
        let pairs = &self.layout.pairs;
        let (mut senders, mut listeners) = (Side::default(), Side::default());
        let mut open = HashSet::new();
        for to in 0..self.layout.of_gateway.len() {
            for from in self.reports.heard_by(to) {
                senders.passing.insert(from);
                listeners.passing.insert(to);
                open.insert((pairs.zone(from), pairs.zone(to)));
            }
        }
        let mut cuts = Vec::from_iter(self.placed(cut_offs));
        for cut in &cuts {
            senders.add_cut(cut.from, pairs.zone(cut.from));
            listeners.add_cut(cut.to, pairs.zone(cut.to));
        }
        for placed in &mut cuts {
            let (from, to) = (placed.from, placed.to);
            placed.cut.is_sender_blamed =
                self.suspicion(&senders, from, to) > self.suspicion(&listeners, to, from);
        }
        self.group_cuts(&mut cuts, &open);
        let ids = |it: &PlacedCut| (pairs.id(it.from), pairs.id(it.to));
        cut_offs.cuts = cuts.iter().map(|it| (ids(it), it.cut)).collect();
    }

    fn suspicion(&self, side: &Side, gateway: usize, far: usize) -> Suspicion {
        let pairs = &self.layout.pairs;
        let is_standby = self.layout.of_gateway[gateway].is_empty();
        Suspicion {
            is_needed: pairs.has_sibling(gateway) || pairs.may_be_in_use(gateway, far),
            is_isolated: is_standby && !side.passing.contains(&gateway),
            zone_cuts: side.zone_cuts[&pairs.zone(gateway)],
            own_cuts: side.own_cuts[&gateway],
            is_standby,
            place: gateway,
        }
    }

    /// Makes one group of the cuts that are blamed on a zone. But zones between which only today's paths pass have a
    /// common cause, the firewall's rules. `open` has the zones from and to which some marked packet passes.
    fn group_cuts(&self, cuts: &mut [PlacedCut], open: &HashSet<(usize, usize)>) {
        let pairs = &self.layout.pairs;
        let blamed_zone = |it: &PlacedCut| pairs.zone(it.sides().0);
        let is_open = |it: &&PlacedCut| open.contains(&(pairs.zone(it.from), pairs.zone(it.to)));
        let apart = HashSet::<usize>::from_iter(cuts.iter().filter(is_open).map(blamed_zone));
        let mut parents = Vec::from_iter(0..self.layout.of_zone.len());
        for cut in cuts.iter() {
            let zones = [cut.from, cut.to].map(|it| pairs.zone(it));
            if !zones.iter().any(|it| apart.contains(it)) {
                let [one, other] = zones.map(|it| root(&mut parents, it));
                parents[one.max(other)] = one.min(other);
            }
        }
        self.keep_direction(cuts, &mut parents);
        // Of a group's blamed gateways, one of the first zone stands for it.
        let mut first: HashMap<usize, (usize, usize)> = HashMap::new();
        for cut in cuts.iter() {
            let own = (blamed_zone(cut), cut.sides().0);
            let known = first.entry(root(&mut parents, own.0)).or_insert(own);
            *known = own.min(*known);
        }
        for placed in cuts {
            let (_, gateway) = first[&root(&mut parents, blamed_zone(placed))];
            placed.cut.group = pairs.id(gateway);
        }
    }

    /// Blames only the listeners where a group's packets are lost in one direction between its zones. The senders of
    /// one zone and the listeners of the other would otherwise be cut off "to and from".
    fn keep_direction(&self, cuts: &mut [PlacedCut], parents: &mut [usize]) {
        let pairs = &self.layout.pairs;
        let mut group = |gateway: usize| root(parents, pairs.zone(gateway));
        let listening = HashSet::<usize>::from_iter(cuts.iter().map(|it| pairs.zone(it.to)));
        let mut two_way = HashSet::new();
        let mut blamed_zones = HashSet::new();
        for placed in cuts.iter() {
            if listening.contains(&pairs.zone(placed.from)) {
                two_way.insert(group(placed.from));
            }
            if !placed.cut.is_sender_blamed {
                blamed_zones.insert(pairs.zone(placed.to));
            }
        }
        for placed in cuts {
            let own = group(placed.from);
            if own == group(placed.to)
                && !two_way.contains(&own)
                && blamed_zones.contains(&pairs.zone(placed.to))
            {
                placed.cut.is_sender_blamed = false;
            }
        }
    }
}
