//! The server under test, the status requests that it receives, and measurements of their cost.

use std::collections::HashMap;
use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use test_harness::client::Client;
use test_harness::http::get;
use test_harness::programs::{Program, executable};
use test_harness::wait::DEADLINE;
use test_harness::world::standalone::Standalone;
use test_harness::world::{Interconnect, Side};

/// The kinds of queries: commands, and paths of the HTTP address.
pub const QUERIES: [&str; 7] = [
    "status",
    "/api/v1/interconnection",
    "/",
    "/api/v1/events",
    "/metrics",
    "trace az0 az1",
    "/api/v1/trace?from=az0&to=az1",
];

/// A standalone server, which ends when this is dropped.
pub struct MeasuredServer {
    server: Standalone,
    /// The directory of the process in `/proc`.
    process: PathBuf,
}

impl MeasuredServer {
    pub fn start() -> Result<MeasuredServer> {
        // A writer that waits for the disk would hide what the requests cost it.
        let server = Standalone::start_with(&["--durable=asked"], &[])?;
        let pid = server.node.pid().context("the server is not running")?;
        let process = format!("/proc/{pid}").into();
        Ok(MeasuredServer { server, process })
    }

    pub fn client(&self, side: Side) -> Result<Client> {
        Ok(Client::tcp(self.server.address(side))?)
    }

    /// Returns the first sentence of `status`.
    pub fn verdict(&self) -> Result<Value> {
        let answer = get(self.server.http(), "/api/v1/interconnection")?;
        Ok(serde_json::from_str::<Value>(&answer.body)?["verdict"]["text"].take())
    }

    /// Requests a path. Returns the connection after the status of the response.
    pub fn request(&self, path: &str) -> Result<TcpStream> {
        let mut stream = TcpStream::connect(self.server.http())?;
        stream.set_read_timeout(Some(DEADLINE))?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
        let mut status = [0; 12];
        stream.read_exact(&mut status)?;
        ensure!(status.ends_with(b"200"), "{path} is not served");
        Ok(stream)
    }

    /// Makes one of the [`QUERIES`].
    pub fn query(&self, query: &str) -> Result<()> {
        if query.starts_with('/') {
            io::copy(&mut self.request(query)?, &mut io::sink())?;
            return Ok(());
        }
        let [northbound, southbound] = Side::BOTH.map(|side| self.server.remotes(side));
        let status = Command::new(executable(Program::OvnIcDb)?)
            .args(query.split(' '))
            .args(["--nb", &northbound, "--sb", &southbound])
            .stdout(Stdio::null())
            .status()?;
        ensure!(status.success(), "{query}: {status}");
        Ok(())
    }

    /// Returns the processor time that the server uses during a step, in milliseconds.
    pub fn cost(&self, step: impl FnOnce() -> Result<()>) -> Result<f64> {
        let before = self.thread_times()?;
        step()?;
        let after = self.thread_times()?.into_iter();
        let used = after.map(|(thread, time)| time - before.get(&thread).unwrap_or(&0.0));
        Ok(used.sum::<f64>() / 1e6)
    }

    /// Returns the nanoseconds that each thread has run. The time of the process only has steps of 10 ms.
    fn thread_times(&self) -> Result<HashMap<PathBuf, f64>> {
        let threads = fs::read_dir(self.process.join("task"))?.flatten();
        let times = threads.filter_map(|thread| {
            let text = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            Some((thread.path(), text.split(' ').next()?.parse().ok()?))
        });
        let times: HashMap<_, _> = times.collect();
        ensure!(!times.is_empty(), "the kernel has no schedstat");
        Ok(times)
    }

    /// Returns the resident memory with its unit.
    pub fn memory(&self) -> Result<String> {
        let status = fs::read_to_string(self.process.join("status"))?;
        let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        Ok(size.context("no VmRSS")?.trim().to_owned())
    }
}
