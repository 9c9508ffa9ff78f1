//! Lays out the zones in the diagram: either each zone has a card, or zones on the same transit switches share a box.

use crate::switch_groups::{SwitchGroups, SwitchSet};

/// Maximum number of zones that have a card each.
pub const MAX_CARDS: usize = 8;
/// Maximum number of cards that stand in one row above the switches.
const MAX_IN_ONE_ROW: usize = 4;
/// Maximum number of boxes that lines connect with switches.
const MAX_LINED_BOXES: usize = 4;
/// Maximum number of switches that are drawn as bars.
pub const MAX_BARS: usize = 4;
/// Maximum number of boxes. The smallest ones beyond share the last box.
const MAX_BOXES: usize = 16;

/// A card or a box.
#[derive(Debug, PartialEq, Eq)]
pub struct Place {
    /// The zones, as places in [`ic_view::view::View::zones`]. A card has one.
    pub zones: Vec<usize>,
    /// The switches that all of them are on. `None` if they differ.
    pub switches: Option<SwitchSet>,
    /// Whether it stands below the switches.
    pub is_below: bool,
}

/// The places of a picture.
#[derive(Debug, PartialEq, Eq)]
pub struct Layout {
    /// Whether zones have cards.
    pub has_cards: bool,
    /// Whether switches are bars, and lines lead to them.
    pub has_lines: bool,
    /// The cards by name, or the boxes by the number of their zones.
    pub places: Vec<Place>,
}

impl Layout {
    /// Returns whether all cards or boxes are drawn in one row, above the switches.
    pub fn is_flat(&self) -> bool {
        self.places.iter().all(|place| !place.is_below)
    }
}

/// Decides where zones stand.
pub fn arrange(groups: &SwitchGroups) -> Layout {
    let zones: usize = groups.groups.values().map(Vec::len).sum();
    let has_cards = zones <= MAX_CARDS;
    let mut places = if has_cards {
        cards(groups)
    } else {
        boxes(groups)
    };
    let in_one_row = if has_cards { MAX_IN_ONE_ROW } else { 1 };
    if places.len() > in_one_row {
        let half = places.len().div_ceil(2);
        places
            .iter_mut()
            .skip(half)
            .for_each(|place| place.is_below = true);
    }
    let has_bars = (1..=MAX_BARS).contains(&groups.switches.len());
    Layout {
        has_cards,
        has_lines: has_bars && (has_cards || places.len() <= MAX_LINED_BOXES),
        places,
    }
}

fn cards(groups: &SwitchGroups) -> Vec<Place> {
    let groups = groups.groups.iter();
    let cards = groups.flat_map(|(switches, zones)| {
        zones.iter().map(|zone| Place {
            zones: vec![*zone],
            switches: Some(switches.clone()),
            is_below: false,
        })
    });
    let mut cards: Vec<Place> = cards.collect();
    cards.sort_by(|one, other| one.zones.cmp(&other.zones));
    cards
}

fn boxes(groups: &SwitchGroups) -> Vec<Place> {
    let groups = groups.groups.iter();
    let boxes = groups.map(|(switches, zones)| Place {
        zones: zones.clone(),
        switches: Some(switches.clone()),
        is_below: false,
    });
    let mut boxes: Vec<Place> = boxes.collect();
    // Zones on more switches come first, then the larger box.
    boxes.sort_by_key(|one| {
        let switches = one.switches.iter().flat_map(SwitchSet::iter).count();
        std::cmp::Reverse((switches, one.zones.len()))
    });
    if boxes.len() > MAX_BOXES {
        boxes.sort_by_key(|one| std::cmp::Reverse(one.zones.len()));
        let others = boxes.split_off(MAX_BOXES - 1);
        let mut zones: Vec<usize> = others.into_iter().flat_map(|one| one.zones).collect();
        zones.sort();
        boxes.push(Place {
            zones,
            switches: None,
            is_below: false,
        });
    }
    boxes
}
