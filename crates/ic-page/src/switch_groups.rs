//! Groups the zones that are on the same transit switches. All zones of a group learn the same routes, so a large
//! interconnection can be counted per group instead of per pair of zones.

use std::collections::{BTreeMap, HashMap};

use ic_view::view::{View, Zone};

/// A set of transit switches, one bit for each.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SwitchSet(Vec<u64>);

impl SwitchSet {
    fn insert(&mut self, switch: usize) {
        let word = switch / 64;
        if self.0.len() <= word {
            self.0.resize(word + 1, 0);
        }
        if let Some(word) = self.0.get_mut(word) {
            *word |= 1 << (switch % 64);
        }
    }

    /// Returns whether two sets have a switch in common.
    pub fn intersects(&self, other: &SwitchSet) -> bool {
        self.0
            .iter()
            .zip(&other.0)
            .any(|(one, other)| one & other != 0)
    }

    /// Returns the places of the switches in [`SwitchGroups::switches`].
    pub fn iter(&self) -> impl Iterator<Item = usize> {
        let words = self.0.iter().enumerate();
        words.flat_map(|(index, word)| {
            let bits = (0..64).filter(move |bit| word >> bit & 1 == 1);
            bits.map(move |bit| index * 64 + bit)
        })
    }
}

/// How much is advertised over some switches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Advertised {
    /// By how many zones.
    pub zones: usize,
    pub subnets: usize,
}

/// Which zones are on which transit switches, and how much they advertise there.
#[derive(Default)]
pub struct SwitchGroups<'a> {
    /// The names of all transit switches: those of the view, then others that ports or subnets name.
    pub switches: Vec<&'a str>,
    places: HashMap<&'a str, usize>,
    /// The zones by the switches that they are on, as places in [`View::zones`].
    pub groups: BTreeMap<SwitchSet, Vec<usize>>,
    /// How many subnets are advertised over each set of switches.
    subnets: HashMap<SwitchSet, usize>,
    /// How many zones advertise something over each set of switches.
    zones: HashMap<SwitchSet, usize>,
}

impl<'a> SwitchGroups<'a> {
    /// Finds out which zones share transit switches.
    pub fn new(view: &'a View) -> SwitchGroups<'a> {
        let mut groups = SwitchGroups::default();
        for switch in &view.switches {
            groups.place(&switch.name);
        }
        for (index, zone) in view.zones.iter().enumerate() {
            let ports = zone.ports.iter().map(|port| port.switch.as_str());
            let on = groups.set(ports);
            groups.groups.entry(on).or_default().push(index);
            let mut over = SwitchSet::default();
            // The last subnet also stands for those that the view leaves out.
            let left_out = zone.subnet_count.saturating_sub(zone.subnets.len());
            let mut runs = zone
                .subnets
                .chunk_by(|a, b| a.switches == b.switches)
                .peekable();
            while let Some(run @ [subnet, ..]) = runs.next() {
                let count = run.len() + runs.peek().map_or(left_out, |_| 0);
                let switches = groups.set(subnet.switches.iter().map(String::as_str));
                switches.iter().for_each(|switch| over.insert(switch));
                *groups.subnets.entry(switches).or_default() += count;
            }
            *groups.zones.entry(over).or_default() += 1;
        }
        groups
    }

    fn place(&mut self, switch: &'a str) -> usize {
        let next = self.switches.len();
        let place = *self.places.entry(switch).or_insert(next);
        if place == next {
            self.switches.push(switch);
        }
        place
    }

    fn set(&mut self, switches: impl Iterator<Item = &'a str>) -> SwitchSet {
        let mut set = SwitchSet::default();
        for switch in switches {
            set.insert(self.place(switch));
        }
        set
    }

    /// Returns the switches that a zone is on.
    pub fn switches_of(&self, zone: &Zone) -> SwitchSet {
        let mut set = SwitchSet::default();
        let switches = zone.ports.iter().map(|port| port.switch.as_str());
        let places = switches.filter_map(|switch| self.places.get(switch));
        places.for_each(|place| set.insert(*place));
        set
    }

    /// Returns how much all zones together advertise over some switches.
    pub fn total(&self, on: &SwitchSet) -> Advertised {
        let sum = |counts: &HashMap<SwitchSet, usize>| {
            let counts = counts.iter().filter(|(over, _)| over.intersects(on));
            counts.map(|(_, count)| count).sum()
        };
        Advertised {
            zones: sum(&self.zones),
            subnets: sum(&self.subnets),
        }
    }

    /// Returns whether there is a switch that all zones are on, so that each learns from all others.
    pub fn all_share_a_switch(&self) -> bool {
        (0..self.switches.len()).any(|switch| {
            let mut one = SwitchSet::default();
            one.insert(switch);
            self.groups.keys().all(|group| group.intersects(&one))
        })
    }
}
