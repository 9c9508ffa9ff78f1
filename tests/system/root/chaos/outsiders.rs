//! Clients that try what TLS or the guard must refuse. They run alongside the steps, as a refusal can take seconds.

use std::io::read_to_string;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::status::error_in;
use test_harness::process::{self, Process};
use test_harness::programs::require;
use test_harness::world::Side;

use super::hosts::{Hosts, STRANGER, TENANT, address, port};
use super::setup::{Guard, Setup, Tls};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// A host that the guard may admit reads without TLS.
    PlainRead,
    /// A host without a rule reads, with a valid certificate if the set-up has TLS.
    StrangerRead,
    /// A zone's host writes to a row that is not the zone's.
    ForeignWrite,
}

#[derive(Default)]
pub struct Outsiders {
    /// Whether a step has taken the protection away on purpose.
    pub is_paused: bool,
    running: Vec<(String, Process)>,
    /// Number of attempts so far, which makes each write a change.
    count: usize,
}

impl Outsiders {
    /// Starts each attempt that the set-up forbids, at one port of a node.
    pub fn try_all(&mut self, setup: Setup, hosts: &Hosts, node: usize, side: Side) -> Result<()> {
        for (attempt, is_forbidden) in [
            (Attempt::PlainRead, setup.tls != Tls::Off),
            (Attempt::StrangerRead, setup.guard != Guard::Off),
            (Attempt::ForeignWrite, setup.guard != Guard::Off),
        ] {
            if is_forbidden && !self.is_paused {
                self.start(attempt, setup, hosts, node, side)?;
            }
        }
        Ok(())
    }

    pub fn start(
        &mut self,
        attempt: Attempt,
        setup: Setup,
        hosts: &Hosts,
        node: usize,
        side: Side,
    ) -> Result<()> {
        self.count += 1;
        let table = side.global_table();
        let read = json!({"op": "select", "table": table, "where": [], "columns": ["_uuid"]});
        let write = json!({"op": "mutate", "table": table, "where": [], "mutations":
            [["external_ids", "insert", ["map", [[format!("outsider-{}", self.count), ""]]]]]});
        let (host, certificate, scheme, operation) = match attempt {
            Attempt::PlainRead => (TENANT, "", "tcp", read),
            Attempt::StrangerRead => (STRANGER, "stranger", setup.scheme(), read),
            Attempt::ForeignWrite => (TENANT, "az1", setup.scheme(), write),
        };
        let remote = format!("{scheme}:{}:{}", address(node), port(side));
        let program = require("ovsdb-client", "openvswitch-common")?;
        let mut command = process::command(&hosts.enter(host), program);
        if scheme == "ssl" {
            command.args(hosts.tls_options(certificate));
        }
        command.args([
            "-voff",
            "--timeout=20",
            "--no-leader-only",
            "transact",
            &remote,
        ]);
        command.arg(json!([side.database(), operation]).to_string());
        command.stdout(Stdio::piped()).stderr(Stdio::null());
        let name = format!("{attempt:?} at {remote}");
        self.running.push((name, Process::spawn(command)?));
        Ok(())
    }

    /// Checks that the attempts that have ended got no row and changed none.
    pub fn check(&mut self) -> Result<()> {
        for (name, mut process) in std::mem::take(&mut self.running) {
            if process.exit_status()?.is_none() {
                self.running.push((name, process));
                continue;
            }
            let reply = read_to_string(process.child.stdout.take().context("no output")?)?;
            let results: Vec<Value> = serde_json::from_str(&reply).unwrap_or_default();
            let has_effect = |it: &Value| it["count"] == 1 || it["rows"][0].is_object();
            ensure!(
                error_in(&results).is_some() || !results.iter().any(has_effect),
                "{name} was not refused: {reply}"
            );
        }
        Ok(())
    }

    /// Waits for all attempts, and checks them.
    pub fn finish(&mut self) -> Result<()> {
        for (_, process) in &mut self.running {
            process.wait_for_exit()?;
        }
        self.check()
    }
}
