//! Tracks which writes a database must contain, and which it must not. Each write adds one numbered key.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

/// Number of acknowledged keys that stay in the database. Older ones are deleted.
const KEPT_KEYS: usize = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// The write was acknowledged.
    Present,
    /// The write was undone, or its client gave up and then saw that it had no effect.
    Absent,
    Either,
}

#[derive(Debug, Default)]
pub struct Ledger {
    keys: Vec<Expected>,
    /// Number of keys when all members last agreed.
    settled: usize,
}

impl Ledger {
    pub fn new_key(&mut self) -> usize {
        self.keys.push(Expected::Either);
        self.keys.len() - 1
    }

    pub fn expect(&mut self, key: usize, expected: Expected) {
        self.keys[key] = expected;
    }

    /// Records that a write was seen to have no effect. If it was acknowledged, it still counts as lost.
    pub fn give_up(&mut self, key: usize) {
        if self.keys[key] == Expected::Either {
            self.keys[key] = Expected::Absent;
        }
    }

    /// Returns the keys that are due for deletion.
    pub fn old_keys(&self) -> Vec<usize> {
        let present = (0..self.settled).filter(|key| self.keys[*key] == Expected::Present);
        present.rev().skip(KEPT_KEYS).collect()
    }

    /// Allows the loss of the writes since the members last agreed, which a backup or a survivor may lack.
    pub fn allow_recent_loss(&mut self) {
        for expected in &mut self.keys[self.settled..] {
            if *expected == Expected::Present {
                *expected = Expected::Either;
            }
        }
    }

    /// Checks the keys of each member. A key that all of them have must stay, even if it was not acknowledged.
    pub fn settle(&mut self, members: &[BTreeSet<usize>]) -> Result<()> {
        for (key, expected) in self.keys.iter_mut().enumerate() {
            let found: Vec<_> = members.iter().map(|keys| keys.contains(&key)).collect();
            let (is_anywhere, is_everywhere) = (found.contains(&true), !found.contains(&false));
            match expected {
                Expected::Present => ensure!(is_everywhere, "write {key} is lost: {found:?}"),
                Expected::Absent => ensure!(!is_anywhere, "write {key} has returned: {found:?}"),
                Expected::Either if is_everywhere => *expected = Expected::Present,
                Expected::Either => {}
            }
        }
        self.settled = self.keys.len();
        Ok(())
    }
}

#[test]
fn one_member_that_differs_fails_the_check() {
    for expected in [Expected::Present, Expected::Absent, Expected::Either] {
        let mut ledger = Ledger::default();
        let key = ledger.new_key();
        ledger.expect(key, expected);
        let result = ledger.settle(&[[key].into(), [].into()]);
        assert_eq!(result.is_ok(), expected == Expected::Either);
    }
}

#[test]
fn restore_may_lose_only_recent_writes() -> Result<()> {
    let mut ledger = Ledger::default();
    let old = ledger.new_key();
    ledger.settle(&[[old].into()])?;
    let recent = ledger.new_key();
    ledger.expect(recent, Expected::Present);
    ledger.allow_recent_loss();
    assert!(ledger.settle(&[[recent].into()]).is_err());
    ledger.settle(&[[old].into()])
}
