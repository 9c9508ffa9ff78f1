//! The names in a simulated directory: as processes see them, and as they are after a power cut.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::random::Random;

#[derive(Clone, Debug)]
pub(super) enum NameChange {
    Create(PathBuf, u64),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

type Map = BTreeMap<PathBuf, u64>;

#[derive(Debug, Default)]
pub(super) struct Names {
    cached: Map,
    durable: Map,
    /// The changes since the directory was synced, in order.
    unsynced: Vec<NameChange>,
}

impl Names {
    pub(super) fn get(&self, path: &Path) -> Option<u64> {
        self.cached.get(path).copied()
    }

    pub(super) fn synced(&self, path: &Path) -> Option<u64> {
        self.durable.get(path).copied()
    }

    pub(super) fn has(&self, file: u64) -> bool {
        self.cached.values().any(|other| *other == file)
    }

    pub(super) fn change(&mut self, change: NameChange) {
        apply(&mut self.cached, &change);
        self.unsynced.push(change);
    }

    pub(super) fn sync(&mut self) {
        self.durable.clone_from(&self.cached);
        self.unsynced.clear();
    }

    /// Simulates a power cut. File systems write directory changes in order, so a random prefix of them survives.
    pub(super) fn cut_power(&mut self, random: &mut Random) {
        let survive = random.index(self.unsynced.len() + 1);
        for change in &self.unsynced[..survive] {
            apply(&mut self.durable, change);
        }
        self.cached.clone_from(&self.durable);
        self.unsynced.clear();
    }
}

fn apply(names: &mut Map, change: &NameChange) {
    match change {
        NameChange::Create(path, file) => {
            names.insert(path.clone(), *file);
        }
        NameChange::Rename(from, to) => {
            if let Some(file) = names.remove(from) {
                names.insert(to.clone(), file);
            }
        }
        NameChange::Remove(path) => {
            names.remove(path);
        }
    }
}
