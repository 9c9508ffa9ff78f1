//! A node's slow disk: the preloaded library `slow_disk.c` delays, holds and records the syncs of its servers.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};

use super::Node;

const SOURCE: &str = "tests/kit/harness/src/node/slow_disk.c";

// The names of the files in the node's directory.
const LIBRARY: &str = "slow_disk.so";
const DELAY: &str = "sync-delay";
const HOLD: &str = "sync-hold";
const RECORD: &str = "sync-record";

impl Node {
    /// Makes the servers load the library whenever they start. Their syncs stay fast until [`Node::delay_syncs`].
    ///
    /// # Errors
    /// If the node runs, or the library cannot be compiled.
    pub fn intercept_syncs(&self) -> Result<()> {
        ensure!(!self.runs(), "node {} is running", self.number);
        super::compile_library(SOURCE, &self.path(LIBRARY))
    }

    /// Adds `delay` to each sync that begins from now on, also after a restart. Zero makes the disk fast again.
    ///
    /// # Errors
    /// If the node's syncs are not intercepted.
    pub fn delay_syncs(&self, delay: Duration) -> Result<()> {
        self.check_intercepted()?;
        // A rename is atomic. The library may read the file at any moment.
        let new = self.path(DELAY).with_extension("new");
        fs::write(&new, delay.as_millis().to_string())?;
        Ok(fs::rename(new, self.path(DELAY))?)
    }

    /// Calls `begin`, and waits for a sync of a file with `name` in its path. All such syncs hang until
    /// [`Node::release_syncs`].
    ///
    /// # Errors
    /// If the node's syncs are not intercepted, `begin` fails, or no such sync begins.
    pub fn hold_syncs_of<T>(
        &mut self,
        name: &str,
        begin: impl FnOnce(&mut Node) -> Result<T>,
    ) -> Result<T> {
        let new = self.path(HOLD).with_extension("new");
        fs::write(&new, name)?;
        fs::rename(new, self.path(HOLD))?;
        // The library records a sync before it looks at the hold, so every recorded one is held.
        self.record_syncs()?;
        let begun = begin(self)?;
        self.wait(&format!("a sync of {name}"), |node| {
            let record = fs::read_to_string(node.path(RECORD))?;
            Ok(record.contains(name).then_some(()))
        })?;
        Ok(begun)
    }

    /// Lets the held syncs go on.
    ///
    /// # Errors
    /// If none are held.
    pub fn release_syncs(&self) -> Result<()> {
        Ok(fs::remove_file(self.path(HOLD))?)
    }

    /// Starts to count syncs from zero.
    ///
    /// # Errors
    /// If the node's syncs are not intercepted.
    pub fn record_syncs(&self) -> Result<()> {
        self.check_intercepted()?;
        Ok(fs::write(self.path(RECORD), "")?)
    }

    /// Returns the number of syncs of a database's file that have begun since [`Node::record_syncs`].
    ///
    /// # Errors
    /// If no syncs are recorded.
    pub fn sync_count(&self, db: impl AsRef<str>) -> Result<usize> {
        let file = self.file(db).canonicalize()?;
        let record = fs::read_to_string(self.path(RECORD))?;
        Ok(record.lines().filter(|it| Path::new(it) == file).count())
    }

    /// Returns the variables that load the library, or none if the node's syncs are not intercepted.
    pub(super) fn slow_disk_variables(&self) -> Vec<(&'static str, PathBuf)> {
        if !self.are_syncs_intercepted() {
            return Vec::new();
        }
        vec![
            ("LD_PRELOAD", self.path(LIBRARY)),
            ("SYNC_DELAY_FILE", self.path(DELAY)),
            ("SYNC_HOLD_FILE", self.path(HOLD)),
            ("SYNC_RECORD_FILE", self.path(RECORD)),
        ]
    }

    fn are_syncs_intercepted(&self) -> bool {
        self.path(LIBRARY).exists()
    }

    fn check_intercepted(&self) -> Result<()> {
        ensure!(
            self.are_syncs_intercepted(),
            "the syncs of node {} are not intercepted: call intercept_syncs before its start",
            self.number
        );
        Ok(())
    }
}
