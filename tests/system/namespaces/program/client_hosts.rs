//! Tests that clients of dead hosts are disconnected, but busy ones are not.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use test_harness::cluster::network::Namespaces;
use test_harness::node::Node;
use test_harness::process;
use test_harness::process::Process;
use test_harness::programs::require;

/// Starts `ovsdb-client` in a namespace.
fn start_client(within: &[OsString], arguments: &[&str], output: &Path) -> Result<Process> {
    let mut command = process::command(within, require("ovsdb-client", "openvswitch-common")?);
    command.args(arguments).stdout(fs::File::create(output)?);
    Process::spawn(command)
}

/// Probes are an hour apart, and the kernel's own timeouts exceed the test's deadline. So only the server's host check
/// can end the sessions. Its unit tests cover how long that takes.
#[test]
fn busy_client_stays_connected_and_locks_of_dead_hosts_are_released() -> Result<()> {
    let network = Namespaces::make(2)?;
    let (here, there) = (network.at_node(0), network.at_node(1));
    let mut program = Node::new()?
        .on_all_addresses(&here)
        .set("OVN_IC_DB_PROBE_INTERVAL", "3600");
    program.start()?;
    // The monitors below print nothing, and so cannot be seen to run, while the table is empty.
    program.add_switch("first")?;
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
    let _holder = start_client(&there, &["lock", &sb, "zone"], &output("lock"))?;
    // The host dies before it acknowledges this data.
    let _watcher = start_client(&there, &monitor(&nb), &output("watcher"))?;
    let mut busy = start_client(&here, &monitor(&local), &output("busy"))?;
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

    // More data than the socket buffers hold.
    let mut writer = program.client("nb")?;
    for number in 0..40 {
        let name = format!("{number}-{}", "x".repeat(256 << 10));
        let row = json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}});
        writer.transact("OVN_IC_Northbound", &[row])?;
    }
    let blocked = Instant::now();
    let notification = heir.receive()?;

    ensure!(notification["method"] == "locked", "{notification}");

    program.wait("the end of both", |program| {
        let ended = program
            .said()
            .matches("no response from the client's host")
            .count();
        Ok((ended == 2).then_some(()))
    })?;

    // The busy client reads nothing for longer than a dead host is tolerated.
    std::thread::sleep(Duration::from_secs(17).saturating_sub(blocked.elapsed()));
    busy.signal(Signal::CONT)?;
    program.wait("the last switch at the busy client", |_| {
        ensure!(busy.exit_status()?.is_none(), "it was cut off");
        let seen = fs::read_to_string(&busy_output)?;
        Ok(seen.contains("39-xxx").then_some(()))
    })?;
    program.stop()
}
