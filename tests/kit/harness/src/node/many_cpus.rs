//! A node on a large host, which the preloaded library `many_cpus.c` imitates.

use std::fs;

use anyhow::{Context, Result};

use super::Node;
use crate::programs::WORKER_THREADS;

impl Node {
    /// Makes the program see 64 CPUs, and choose its number of workers itself.
    ///
    /// # Errors
    /// If the library cannot be compiled.
    pub fn with_many_cpus(self) -> Result<Node> {
        let library = self.path("many_cpus.so");
        super::compile_library("tests/kit/harness/src/node/many_cpus.c", &library)?;
        Ok(self
            .unset(WORKER_THREADS)
            .set("LD_PRELOAD", &library.to_string_lossy()))
    }

    /// Returns the number of the program's threads.
    ///
    /// # Errors
    /// If the node does not run.
    pub fn threads(&self) -> Result<usize> {
        let pid = self.pid().context("the node does not run")?;
        Ok(fs::read_dir(format!("/proc/{pid}/task"))?.count())
    }
}
