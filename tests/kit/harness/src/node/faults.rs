//! Faults of a node's machine: crashes, stalls and disk failures.

use std::fs;

use anyhow::{Result, ensure};
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};

use super::Node;
use crate::wait::wait_for;
use crate::world::interconnect::Side;

impl Node {
    /// Returns whether the programs run and are not frozen.
    #[must_use]
    pub fn works(&self) -> bool {
        self.runs() && !self.frozen
    }

    /// Kills all programs at once, as a crash of the machine would.
    pub fn kill9(&mut self) {
        for process in &mut self.processes {
            // An error means that the program has already exited.
            let _ = process.child.kill();
        }
        self.processes.clear();
        self.frozen = false;
    }

    /// Freezes the programs (SIGSTOP), and waits until each thread has stopped. On a busy machine they still serve
    /// clients for a moment after the signal.
    ///
    /// # Errors
    /// If the programs do not run.
    pub fn freeze(&mut self) -> Result<()> {
        self.frozen = true;
        self.signal(Signal::STOP)?;
        wait_for("stopped threads", || {
            for pid in self.pids() {
                for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
                    // A thread that has exited has no status.
                    let status = fs::read_to_string(thread?.path().join("status"));
                    if status.is_ok_and(|status| !status.contains("State:\tT")) {
                        return Ok(None);
                    }
                }
            }
            Ok(Some(()))
        })
    }

    /// Continues frozen programs (SIGCONT).
    ///
    /// # Errors
    /// If the programs do not run.
    pub fn thaw(&mut self) -> Result<()> {
        self.frozen = false;
        self.signal(Signal::CONT)
    }

    /// Simulates a full disk: no file of the running programs can grow beyond the size of the larger database file.
    /// Writes fail with `EFBIG`. Returns that size in bytes.
    ///
    /// # Errors
    /// If the node does not run, or the limit cannot be set.
    pub fn fill_disk(&self) -> Result<u64> {
        let mut size = 0;
        for side in Side::BOTH {
            size = fs::metadata(self.file(side))?.len().max(size);
        }
        self.limit_files(Some(size))?;
        Ok(size)
    }

    /// Removes the limit of [`Node::fill_disk`].
    ///
    /// # Errors
    /// If the node does not run, or the limit cannot be removed.
    pub fn free_disk(&self) -> Result<()> {
        self.limit_files(None)
    }

    fn limit_files(&self, size: Option<u64>) -> Result<()> {
        ensure!(self.runs(), "node {} is not running", self.number);
        for pid in self.pids() {
            let pid = Pid::from_raw(pid.try_into()?);
            let limit = Rlimit {
                current: size,
                maximum: None,
            };
            prlimit(pid, Resource::Fsize, limit)?;
        }
        Ok(())
    }

    /// Removes the files, as a replaced disk would. The node must not run.
    ///
    /// # Errors
    /// If the node runs, or the files cannot be removed.
    pub fn lose_disk(&mut self) -> Result<()> {
        ensure!(!self.runs(), "node {} is running", self.number);
        fs::remove_dir_all(self.path("db"))?;
        Ok(fs::create_dir(self.path("db"))?)
    }
}
