//! The memory, CPU time and open files of a running server.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

use super::Server;

impl Server {
    /// Returns the resident memory in bytes.
    ///
    /// # Errors
    /// If the server does not run.
    pub fn resident_bytes(&self) -> Result<u64> {
        let pages: u64 = self
            .proc("statm")?
            .split_whitespace()
            .nth(1)
            .context("no second field in statm")?
            .parse()?;
        Ok(pages * rustix::param::page_size() as u64)
    }

    /// Returns the processor time that the server has used.
    ///
    /// # Errors
    /// If the server does not run.
    pub fn processor_time(&self) -> Result<Duration> {
        let stat = self.proc("stat")?;
        // The name in parentheses may contain spaces. The user time and the system time are the 12th and 13th field
        // after it.
        let (_, rest) = stat.rsplit_once(')').context("no name in stat")?;
        let ticks: Vec<u64> = rest
            .split_whitespace()
            .skip(11)
            .take(2)
            .map(str::parse)
            .collect::<Result<_, _>>()?;
        let ticks = ticks.iter().sum::<u64>() as f64;
        let second = rustix::param::clock_ticks_per_second() as f64;
        Ok(Duration::from_secs_f64(ticks / second))
    }

    /// Returns the number of open files, including sockets.
    ///
    /// # Errors
    /// If the server does not run.
    pub fn open_files(&self) -> Result<usize> {
        let pid = self.pid().context("the server is not running")?;
        Ok(fs::read_dir(format!("/proc/{pid}/fd"))?.count())
    }

    fn proc(&self, file: &str) -> Result<String> {
        let pid = self.pid().context("the server is not running")?;
        Ok(fs::read_to_string(format!("/proc/{pid}/{file}"))?)
    }
}
