//! Clients of a single node resume after its restart, also in files that Open vSwitch's programs have used.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use test_harness::client::Client;

use crate::guard::{add_zone, expect, with_withheld_route};
use test_harness::node::Node;
use test_harness::programs::tool;

const SOUTHBOUND: &str = "OVN_IC_Southbound";
const ZERO: &str = "00000000-0000-0000-0000-000000000000";

/// A client at 127.0.0.1 that connects now and then, with its last transaction ID.
#[derive(Clone)]
struct Zone(Value);

impl Zone {
    /// Checks whether the server resumes, and the prefixes of the routes that it sends. Returns all rows.
    fn expect(&mut self, program: &Node, resumes: bool, prefixes: &[&str]) -> Result<Value> {
        let mut client = Client::tcp(([127, 0, 0, 1], program.port("sb")?).into())?;
        let params = json!([SOUTHBOUND, 0, {"Route": [{}], "Connection": [{}]}, self.0]);
        let reply = client.call("monitor_cond_since", params)?;
        let updates = reply[2]["Route"].as_object().into_iter().flatten();
        let rows = updates.flat_map(|(_, update)| update.as_object().into_iter().flatten());
        let sent: BTreeSet<_> = rows.map(|(_, row)| row["ip_prefix"].as_str()).collect();
        let expected = prefixes.iter().copied().map(Some).collect();
        ensure!(reply[0] == resumes && sent == expected, "{reply}");
        ensure!(reply[1] != ZERO);
        self.0 = reply[1].clone();
        Ok(reply[2].clone())
    }
}

fn kill_and_start(program: &mut Node) -> Result<()> {
    program.signal(Signal::KILL)?;
    program.end()?;
    program.start()
}

#[test]
fn zone_resumes_after_kill_compaction_and_other_writers() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let path = program.database("sb")?.display().to_string();
    let mut zone = Zone(json!(ZERO));
    add_zone(&program, "az1", &["10.1.0.0/16"])?;
    zone.expect(&program, false, &["10.1.0.0/16"])?;
    let older = fs::read(&path)?;
    add_zone(&program, "az2", &["10.2.0.0/16"])?;
    program.control("sb", &["ovsdb-server/compact"])?;
    let change = json!({"op": "update", "table": "Availability_Zone", "where": [["name", "==", "az2"]],
        "row": {"name": "renamed"}});
    program.client("sb")?.transact(SOUTHBOUND, &[change])?;
    kill_and_start(&mut program)?;
    zone.expect(&program, true, &["10.2.0.0/16"])?;
    program.stop()?;

    let log = tool("ovsdb-tool", ["show-log", "-mm", &path])?;
    ensure!(
        log.contains("renamed") && log.contains("10.2.0.0/16"),
        "{log}"
    );
    let insert = json!([SOUTHBOUND,
        {"op": "wait", "table": "Availability_Zone", "where": [], "columns": ["name"], "until": "==", "timeout": 0,
            "rows": [{"name": "az1"}, {"name": "renamed"}]},
        {"op": "insert", "table": "Availability_Zone", "row": {"name": "az3"}, "uuid-name": "z"},
        {"op": "insert", "table": "Route", "row": {"availability_zone": ["named-uuid", "z"],
            "ip_prefix": "10.3.0.0/16", "origin": "static"}}]);
    let socket = format!("unix:{}", program.path("reference.sock").display());
    let flags = [
        format!("--remote=p{socket}"),
        format!("--unixctl={}", program.path("reference.ctl").display()),
        format!("--run=ovsdb-client transact {socket} '{insert}'"),
        path.clone(),
    ];
    let results = tool("ovsdb-server", flags)?;
    ensure!(
        results.contains("uuid") && !results.contains("error"),
        "{results}"
    );
    program.start()?;
    zone.expect(&program, true, &["10.3.0.0/16"])?;
    program.stop()?;

    tool("ovsdb-tool", ["compact", &path])?;
    program.start()?;
    zone.expect(
        &program,
        false,
        &["10.1.0.0/16", "10.2.0.0/16", "10.3.0.0/16"],
    )?;
    program.stop()?;

    fs::write(&path, older)?;
    program.start()?;
    zone.expect(&program, false, &["10.1.0.0/16"])?;
    Ok(())
}

#[test]
fn zone_that_has_seen_the_status_of_a_connection_row_resumes() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let target = format!("punix:{}", program.path("row.sock").display());
    program.ctl("sb", &["set-connection", &target])?;
    let stale = json!({"op": "update", "table": "Connection", "where": [], "row": {"status": ["map", [["a", "b"]]]}});
    let mut zone = Zone(json!(ZERO));
    // The server replaces the status every few seconds.
    program.wait("the status", |program| {
        program
            .client("sb")?
            .transact(SOUTHBOUND, std::slice::from_ref(&stale))?;
        zone = Zone(json!(ZERO));
        let rows = zone.expect(program, false, &[])?;
        Ok(rows.to_string().contains(r#"["a","b"]"#).then_some(()))
    })?;
    kill_and_start(&mut program)?;
    let update = program.wait("the new status", |program| {
        let rows = zone.clone().expect(program, true, &[])?;
        Ok(rows["Connection"]
            .as_object()
            .and_then(|it| it.values().next().cloned()))
    })?;
    let difference = update["modify"]["status"][1].as_array();
    ensure!(
        difference
            .context("no status")?
            .contains(&json!(["a", "b"]))
    );
    Ok(())
}

#[test]
fn guarded_zone_resumes_only_with_the_same_sight() -> Result<()> {
    let mut program = with_withheld_route()?;
    let mut zone = Zone(json!(ZERO));
    zone.expect(&program, false, &["10.1.0.1/16", "10.2.0.1/16"])?;
    kill_and_start(&mut program)?;
    zone.expect(&program, true, &[])?;
    expect(&program, "guard operator --from 127.0.0.1", 0, "")?;
    kill_and_start(&mut program)?;
    zone.expect(
        &program,
        false,
        &["10.1.0.1/16", "10.2.0.1/16", "10.1.0.1/24"],
    )?;
    Ok(())
}
