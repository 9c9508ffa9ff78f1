//! Tests that clients of dead hosts are disconnected, but busy ones are not.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use test_harness::cluster::network::Namespaces;
use test_harness::programs::require;

use test_harness::node::Node;

/// Maximum time until the locks of a dead host are released.
const LIMIT: Duration = Duration::from_secs(15);

/// A running `ovsdb-client`, killed when dropped.
struct Tool(Child);

impl Tool {
    fn start(within: &[OsString], arguments: &[&str], output: &Path) -> Result<Tool> {
        let (first, others) = within.split_first().context("no namespace")?;
        let mut command = Command::new(first);
        command.args(others);
        command.arg(require("ovsdb-client", "openvswitch-common")?);
        command.args(arguments).stdout(fs::File::create(output)?);
        Ok(Tool(command.spawn()?))
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn busy_client_stays_connected_and_locks_of_dead_hosts_are_released() -> Result<()> {
    let network = Namespaces::make(2)?;
    let (here, there) = (network.at_node(0), network.at_node(1));
    let mut program = Node::new()?.within(&here);
    program.start()?;
    // The monitors below print nothing, and so cannot be seen to run, while the table is empty.
    program.ctl("nb", &["ts-add", "first"])?;
    let remote = |address: &str, db: &str| -> Result<String> {
        Ok(format!("tcp:{address}:{}", program.port(db)?))
    };
    let host = Namespaces::address(0).to_string();
    let (nb, sb) = (remote(&host, "nb")?, remote(&host, "sb")?);
    let local = remote("127.0.0.1", "nb")?;
    let output = |name: &str| program.path(&format!("log/{name}"));
    let monitor = |remote| {
        [
            "monitor",
            remote,
            "OVN_IC_Northbound",
            "Transit_Switch",
            "name",
        ]
    };
    let _holder = Tool::start(&there, &["lock", &sb, "zone"], &output("lock"))?;
    // The host dies before it acknowledges this data.
    let _watcher = Tool::start(&there, &monitor(&nb), &output("watcher"))?;
    let mut busy = Tool::start(&here, &monitor(&local), &output("busy"))?;
    let (lock, busy_output) = (output("lock"), output("busy"));
    let outputs = [output("lock"), output("watcher"), output("busy")];
    program.wait("all clients", |_| {
        let began = outputs
            .iter()
            .all(|path| fs::metadata(path).is_ok_and(|m| m.len() > 0));
        Ok(began.then_some(()))
    })?;
    let mut heir = program.client("sb")?;
    let owned = heir.call("lock", json!(["zone"]))?;
    ensure!(owned["locked"] == false, "{}", fs::read_to_string(lock)?);

    busy.signal(Signal::STOP)?;
    network.isolate(1)?;
    let cut = Instant::now();
    // More data than the socket buffers hold.
    let mut writer = program.client("nb")?;
    for number in 0..40 {
        let name = format!("{number}-{}", "x".repeat(256 << 10));
        let row = json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}});
        writer.transact("OVN_IC_Northbound", &[row])?;
    }
    heir.deadline = Duration::from_secs(60);
    let notification = heir.receive()?;
    let took = cut.elapsed();
    ensure!(notification["method"] == "locked", "{notification}");
    ensure!(took < LIMIT, "the lock passed on after {took:?}");
    program.wait("the end of both", |program| {
        let ended = program
            .said()
            .matches("no response from the client's host")
            .count();
        Ok((ended == 2).then_some(()))
    })?;
    let took = cut.elapsed();
    ensure!(took < LIMIT, "the other one was given up after {took:?}");

    std::thread::sleep(Duration::from_secs(17).saturating_sub(cut.elapsed()));
    busy.signal(Signal::CONT)?;
    program.wait("the last switch at the busy client", |_| {
        ensure!(busy.0.try_wait()?.is_none(), "it was cut off");
        let seen = fs::read_to_string(&busy_output)?;
        Ok(seen.contains("39-xxx").then_some(()))
    })?;
    program.stop()
}
