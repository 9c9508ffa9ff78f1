//! Memory and CPU time of a process, as Linux reports them.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::time::ClockId;
use nix::unistd::Pid;

/// Returns the resident memory of a process in bytes (`Rss` in `/proc/PID/smaps_rollup`).
pub fn resident(pid: u32) -> Result<u64> {
    memory(pid, "smaps_rollup", "Rss:")
}

/// Returns the resident memory without pages of files, such as the program, which the kernel can drop at any time.
pub fn anonymous(pid: u32) -> Result<u64> {
    memory(pid, "smaps_rollup", "Anonymous:")
}

/// Returns the most resident memory that a process has had, in bytes.
pub fn peak_resident(pid: u32) -> Result<u64> {
    memory(pid, "status", "VmHWM:")
}

/// Returns the resident pages of the program and its libraries, in bytes. Processes share them.
pub fn file_pages(pid: u32) -> Result<u64> {
    memory(pid, "status", "RssFile:")
}

/// Returns the number of open descriptors of a process.
pub fn descriptors(pid: u32) -> Result<u64> {
    Ok(std::fs::read_dir(format!("/proc/{pid}/fd"))?.count() as u64)
}

fn memory(pid: u32, file: &str, field: &str) -> Result<u64> {
    let path = format!("/proc/{pid}/{file}");
    let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(field))
        .with_context(|| format!("{path} has no {field}"))?;
    let kib: u64 = line
        .trim()
        .trim_end_matches("kB")
        .trim()
        .parse()
        .with_context(|| format!("{field} is not a number"))?;
    Ok(kib * 1024)
}

/// Returns the resident memory when it is stable (at most 128 KiB of change in 0.3 s), or after ten seconds.
pub fn settled_resident(pid: u32) -> Result<u64> {
    let started = Instant::now();
    let mut last = resident(pid)?;
    loop {
        std::thread::sleep(Duration::from_millis(300));
        let now = resident(pid)?;
        if now.abs_diff(last) <= 128 << 10 || started.elapsed() > Duration::from_secs(10) {
            return Ok(now);
        }
        last = now;
    }
}

/// Returns the CPU time of all threads of a process until now, in user mode and in the kernel.
pub fn cpu_time(pid: u32) -> Result<Duration> {
    let time = ClockId::pid_cpu_clock_id(Pid::from_raw(pid.cast_signed())).and_then(ClockId::now);
    Ok(time
        .with_context(|| format!("cannot read the CPU time of process {pid}"))?
        .into())
}

fn total_time(pids: &[u32]) -> Result<Duration> {
    pids.iter().map(|pid| cpu_time(*pid)).sum()
}

/// Measures the CPU time of a server and of this program over a period.
pub struct Busy {
    pids: Vec<u32>,
    server: Duration,
    generator: Duration,
}

/// The result of [`Busy`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Used {
    /// CPU time of all processes of the server.
    pub server: Duration,
    /// CPU time of this program.
    pub generator: Duration,
}

impl Used {
    /// Returns the share of one CPU that this program used in `elapsed`. At 1.0 this program is the bottleneck.
    pub fn generator_share(&self, elapsed: Duration) -> f64 {
        self.generator.as_secs_f64() / elapsed.as_secs_f64()
    }
}

impl Busy {
    /// Starts the measurement for the server with these process IDs.
    pub fn start(pids: &[u32]) -> Result<Self> {
        let generator = cpu_time(std::process::id())?;
        Ok(Self {
            pids: pids.to_vec(),
            server: total_time(pids)?,
            generator,
        })
    }

    /// Returns the CPU time since the start.
    pub fn used(&self) -> Result<Used> {
        let server = total_time(&self.pids)?.saturating_sub(self.server);
        let generator = cpu_time(std::process::id())?.saturating_sub(self.generator);
        Ok(Used { server, generator })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_and_time_of_this_process_are_read() {
        let pid = std::process::id();
        assert!(resident(pid).unwrap() > 100_000);
        assert!(peak_resident(pid).unwrap() > 100_000);
        assert!(cpu_time(pid).unwrap() < Duration::from_secs(3600));
    }
}
