//! Clients of a single node resume after its restart.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::fixtures::guard::with_withheld_route;
use test_harness::fixtures::resume::{ResumingZone, kill_and_start};
use test_harness::fixtures::zones::SOUTHBOUND;
use test_harness::node::Node;

#[test]
fn zone_that_has_seen_the_status_of_a_connection_row_resumes() -> Result<()> {
    let mut program = Node::started()?;
    let target = format!("punix:{}", program.path("row.sock").display());
    program.init_with_connection("sb", &target)?;
    let stale = json!({"op": "update", "table": "Connection", "where": [], "row": {"status": ["map", [["a", "b"]]]}});
    let mut zone = ResumingZone::default();
    // The server replaces the status every few seconds.
    program.wait("the status", |program| {
        program
            .client("sb")?
            .transact(SOUTHBOUND, std::slice::from_ref(&stale))?;
        zone = ResumingZone::default();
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
    let mut zone = ResumingZone::default();
    zone.expect(&program, false, &["10.1.0.1/16", "10.2.0.1/16"])?;
    kill_and_start(&mut program)?;
    zone.expect(&program, true, &[])?;
    program
        .cli()
        .expect("guard operator --from 127.0.0.1", 0, "")?;
    kill_and_start(&mut program)?;
    zone.expect(
        &program,
        false,
        &["10.1.0.1/16", "10.2.0.1/16", "10.1.0.1/24"],
    )?;
    Ok(())
}
