//! Keeps track of which tunnel addresses of a far gateway answer. OVN sends to any one of them, and the others may not
//! be routed between the sites.

use std::net::IpAddr;

use crate::path::Path;

/// Number of turns in a row without an answer, after which an address is silent.
const SILENT_AFTER: u8 = 3;
/// Number of turns between two echoes to an address that is not in use, while the path answers.
const CHECK_TURNS: usize = 10;

#[derive(Debug)]
struct Address {
    path: Path,
    /// The number of turns in a row in which its echoes had no answer.
    misses: u8,
    /// Whether it has answered in this turn. `None` if nothing was sent to it, and for the one in use.
    answer: Option<bool>,
}

/// The ways to one port, of which there is at least one.
#[derive(Debug)]
pub(crate) struct Addresses {
    all: Vec<Address>,
    /// The place of the one that is measured.
    used: usize,
}

impl Addresses {
    pub fn new(first: &Path, others: &[Path]) -> Addresses {
        let all = std::iter::once(first).chain(others).map(|path| Address {
            path: path.clone(),
            misses: 0,
            answer: None,
        });
        Addresses {
            all: all.collect(),
            used: 0,
        }
    }

    /// Takes the paths of a new plan. Returns `false`, and changes nothing, if their tunnels are other ones.
    pub fn update(&mut self, new: &Addresses) -> bool {
        let pairs = self.all.iter().zip(&new.all);
        let same = pairs.filter(|(old, new)| old.path.tunnel == new.path.tunnel);
        if self.all.len() != new.all.len() || same.count() != new.all.len() {
            return false;
        }
        for (old, new) in self.all.iter_mut().zip(&new.all) {
            old.path.clone_from(&new.path);
        }
        true
    }

    pub fn used(&self) -> &Path {
        self.path(self.used)
    }

    pub fn first(&self) -> &Path {
        self.path(0)
    }

    pub fn path(&self, place: usize) -> &Path {
        &self.all[place].path
    }

    pub fn places(&self) -> std::ops::Range<usize> {
        0..self.all.len()
    }

    /// Returns the places of the other addresses that get echoes in a turn.
    pub fn begin_turn(&mut self, turn: usize, is_failing: bool) -> Vec<usize> {
        let mut tried = Vec::new();
        for (place, address) in self.all.iter_mut().enumerate() {
            let is_doubtful = (1..SILENT_AFTER).contains(&address.misses);
            let is_due = is_failing || is_doubtful || turn.is_multiple_of(CHECK_TURNS);
            address.answer = None;
            if place != self.used && is_due {
                address.answer = Some(false);
                tried.push(place);
            }
        }
        tried
    }

    pub fn answered(&mut self, place: usize) {
        self.all[place].answer = Some(true);
    }

    /// Evaluates the turn. If the address in use is dead and another one has answered, changes to that, and returns
    /// `true`.
    pub fn end_turn(&mut self, is_dead: bool) -> bool {
        for address in &mut self.all {
            match address.answer {
                Some(true) => address.misses = 0,
                Some(false) => address.misses = address.misses.saturating_add(1),
                None => {}
            }
        }
        let answering = self.all.iter().position(|it| it.answer == Some(true));
        match answering {
            Some(place) if is_dead && place != self.used => {
                self.all[self.used].misses = SILENT_AFTER;
                self.used = place;
                true
            }
            _ => false,
        }
    }

    /// Returns the addresses that do not answer. Empty if the gateway has only one.
    pub fn silent(&self, is_down: bool) -> Vec<IpAddr> {
        if self.all.len() == 1 {
            return Vec::new();
        }
        let all = self.all.iter();
        let silent = all.filter(|it| is_down || it.misses >= SILENT_AFTER);
        silent.map(|it| it.path.tunnel.outer.1).collect()
    }
}
