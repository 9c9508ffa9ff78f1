//! The content of a simulated file: in the page cache, on the disk, and the unsynced changes
//! between them.

use super::Writeback;
use super::random::Random;

const SECTOR: usize = 512;

#[derive(Clone, Debug)]
enum Change {
    Write(usize, Vec<u8>),
    Length(usize),
}

#[derive(Debug, Default)]
pub(super) struct FileContent {
    pub(super) cached: Vec<u8>,
    pub(super) durable: Vec<u8>,
    /// The changes since the last sync, in order.
    unsynced: Vec<Change>,
}

impl FileContent {
    pub(super) fn synced(bytes: &[u8]) -> FileContent {
        FileContent {
            cached: bytes.to_vec(),
            durable: bytes.to_vec(),
            unsynced: Vec::new(),
        }
    }

    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) {
        self.change(Change::Write(to_index(offset), bytes.to_vec()));
    }

    pub(super) fn set_length(&mut self, length: u64) {
        self.change(Change::Length(to_index(length)));
    }

    fn change(&mut self, change: Change) {
        apply(&mut self.cached, &change);
        self.unsynced.push(change);
    }

    pub(super) fn sync(&mut self) {
        for change in self.unsynced.drain(..) {
            apply(&mut self.durable, &change);
        }
    }

    /// Drops the clean pages. Unsynced changes are dirty pages and are kept.
    pub(super) fn drop_cache(&mut self) {
        self.cached.clone_from(&self.durable);
        for change in &self.unsynced {
            apply(&mut self.cached, change);
        }
    }

    /// Simulates a failed write-back. All pages are marked as clean, whether they were written or
    /// not. Those that were not may return to the state on the disk.
    pub(super) fn fail_sync(&mut self, writeback: Writeback, random: &mut Random) {
        let mut lost = Vec::new();
        let written = random.index(self.unsynced.len() + 1);
        for (number, change) in self.unsynced.drain(..).enumerate() {
            let is_lost = match writeback {
                Writeback::InOrder => number >= written,
                Writeback::AnyOrder => random.coin(),
            };
            match change {
                Change::Write(at, bytes) if is_lost => lost.push((at, bytes.len())),
                change => apply(&mut self.durable, &change),
            }
        }
        for (at, length) in lost {
            if random.coin() {
                continue;
            }
            for index in at..(at + length).min(self.cached.len()) {
                self.cached[index] = self.durable.get(index).copied().unwrap_or(0);
            }
        }
    }

    pub(super) fn cut_power(&mut self, writeback: Writeback, random: &mut Random) {
        let changes = std::mem::take(&mut self.unsynced);
        match writeback {
            Writeback::InOrder => self.keep_first_changes(&changes, random),
            Writeback::AnyOrder => self.keep_random_sectors(&changes, random),
        }
        self.cached.clone_from(&self.durable);
    }

    fn keep_first_changes(&mut self, changes: &[Change], random: &mut Random) {
        let whole = random.index(changes.len() + 1);
        for change in &changes[..whole] {
            apply(&mut self.durable, change);
        }
        if let Some(Change::Write(at, bytes)) = changes.get(whole) {
            let torn = random.index(bytes.len() + 1);
            apply(
                &mut self.durable,
                &Change::Write(*at, bytes[..torn].to_vec()),
            );
            let grown = at + torn + random.index(bytes.len() - torn + 1);
            if random.coin() && self.durable.len() < grown {
                // The new length was written before the bytes.
                self.durable.resize(grown, 0);
            }
        }
    }

    fn keep_random_sectors(&mut self, changes: &[Change], random: &mut Random) {
        for change in changes {
            match change {
                Change::Length(_) if random.coin() => apply(&mut self.durable, change),
                Change::Length(_) => {}
                Change::Write(at, bytes) => {
                    let mut from = 0;
                    while from < bytes.len() {
                        let sector = SECTOR - (at + from) % SECTOR;
                        let to = (from + sector).min(bytes.len());
                        if random.coin() {
                            let part = bytes[from..to].to_vec();
                            apply(&mut self.durable, &Change::Write(at + from, part));
                        }
                        from = to;
                    }
                }
            }
        }
    }
}

fn apply(bytes: &mut Vec<u8>, change: &Change) {
    match change {
        Change::Length(length) => bytes.resize(*length, 0),
        Change::Write(at, new) => {
            if new.is_empty() {
                return;
            }
            let end = at + new.len();
            if bytes.len() < end {
                bytes.resize(end, 0);
            }
            bytes[*at..end].copy_from_slice(new);
        }
    }
}

fn to_index(offset: u64) -> usize {
    usize::try_from(offset).unwrap_or(usize::MAX)
}
