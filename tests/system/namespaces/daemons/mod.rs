//! Tests of servers that daemonize. They need a PID namespace, as nothing else terminates them if the test is killed.

pub mod later_rows;
mod monitored;
pub mod ovn_ctl;
mod ports_of_rows;
pub mod takeover;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use tempfile::TempDir;
use test_harness::namespace::{Isolation, Namespace};

/// A PID namespace, and a directory for the files of its servers. All process IDs are those inside the namespace.
struct DaemonHost {
    namespace: Namespace,
    folder: TempDir,
}

impl DaemonHost {
    fn new() -> Result<Self> {
        let kinds = [Isolation::Processes, Isolation::Mounts];
        Ok(Self {
            namespace: Namespace::create(&kinds, "mount -t proc proc /proc")?,
            folder: tempfile::Builder::new().prefix("daemons-").tempdir()?,
        })
    }

    fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the process ID in a file of the directory.
    fn pid(&self, file: &str) -> Result<u32> {
        Ok(fs::read_to_string(self.folder().join(file))?
            .trim()
            .parse()?)
    }

    /// Returns the directory of a process in `/proc`.
    fn process(&self, pid: u32) -> PathBuf {
        self.namespace.path(format!("/proc/{pid}"))
    }

    fn signal(&self, pid: u32, signal: &str) -> Result<()> {
        self.namespace
            .run(&["sh", "-c", &format!("kill -{signal} {pid}")], "")
    }

    /// Returns whether any process has the directory in its command line.
    fn has_servers(&self) -> Result<bool> {
        let mut processes = fs::read_dir(self.namespace.path("/proc"))?.flatten();
        Ok(processes.any(|process| {
            let line = fs::read(process.path().join("cmdline")).unwrap_or_default();
            String::from_utf8_lossy(&line).contains(&*self.folder().to_string_lossy())
        }))
    }
}
