//! Tests of the view of the interconnection that clients can ask for.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::fixtures::zones::{
    SOUTHBOUND, ovn_ic_from, register, view, view_with_connected, zone_state,
};
use test_harness::node::Node;
use test_harness::programs::tool;

#[test]
fn zones_are_connected_from_where_their_rows_are_written() -> Result<()> {
    let mut program = Node::started()?;
    let mut first = ovn_ic_from("127.0.0.2", &program)?;
    let mut second = ovn_ic_from("127.0.0.3", &program)?;
    register(&mut first, 2)?;
    register(&mut second, 3)?;
    let connected = |host: &str| Some(("connected".to_owned(), vec![host.to_owned()]));
    program.wait("both zones", |program| {
        let view = view(program)?;
        let are_there = zone_state(&view, "az2") == connected("127.0.0.2")
            && zone_state(&view, "az3") == connected("127.0.0.3");
        Ok(are_there.then_some(()))
    })?;

    // The same at the other database's port, and for one zone.
    let mut northbound = program.client("nb")?;
    let one = northbound.call("ovn_ic_db.interconnection", json!([{"zone": "az2"}]))?;
    ensure!(zone_state(&one, "az2") == connected("127.0.0.2"), "{one}");
    let report = northbound.call("ovn_ic_db.report", json!([]))?;
    let sightings = report["sightings"].as_array().context("sightings")?;
    ensure!(sightings.len() >= 2, "{report}");
    ensure!(report["databases"][1]["name"] == SOUTHBOUND, "{report}");
    ensure!(report["disk_free"].as_u64() > Some(0), "{report}");

    // An event of an operator, in the log as well.
    first
        .southbound
        .call("ovn_ic_db.record", json!(["restored\u{202e} a backup"]))?;
    let event = program.wait("the event", |program| {
        let events = program
            .client("sb")?
            .call("ovn_ic_db.events", json!([{"after": 0}]))?;
        let found = events.as_array().context("events")?.iter();
        let mut found = found.filter(|event| event["subject"] == "127.0.0.2");
        Ok(found.next().cloned())
    })?;
    ensure!(event["what"] == "restored\u{202e} a backup", "{event}");
    program.wait("the log line", |program| {
        let is_logged = program
            .said()
            .contains(r"127.0.0.2: restored\u{202e} a backup");
        Ok(is_logged.then_some(()))
    })?;

    // Where the zones were written from is known after a restart.
    program.stop()?;
    drop((first, second));
    program.start()?;
    program.wait("both zones after the restart", |program| {
        let view = view(program)?;
        let hosts = |name| zone_state(&view, name).map(|(_, hosts)| hosts);
        let are_known = hosts("az2") == Some(vec!["127.0.0.2".to_owned()])
            && hosts("az3") == Some(vec!["127.0.0.3".to_owned()]);
        Ok(are_known.then_some(()))
    })?;
    program.stop()
}

/// A preloaded library with which replacing one of the view's files never ends, as on a disk that hangs.
const HANGING_RENAME: &str = r#"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
int rename(const char *from, const char *to) {
    while (strstr(to, ".json"))
        pause();
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}
"#;

#[test]
fn view_continues_while_its_files_block() -> Result<()> {
    let mut program = Node::new()?;
    let directory = program.database("sb")?.with_file_name("");
    let [source, library] = ["hang.c", "hang.so"].map(|it| program.path(it).display().to_string());
    std::fs::write(&source, HANGING_RENAME)?;
    tool("cc", ["-shared", "-fPIC", "-o", &library, &source])?;
    program.set_variable("LD_PRELOAD", &library);
    program.start()?;
    for number in [2, 3] {
        let mut ovn_ic = ovn_ic_from(&format!("127.0.0.{number}"), &program)?;
        register(&mut ovn_ic, number)?;
        view_with_connected(&mut program, &format!("az{number}"))?;
    }
    ensure!(!directory.join("ovn_ic_zones.json").exists());
    program.stop()
}
