//! Two availability zones are interconnected by `ovsdb-server` and by ovn-ic-db. The results and times of the same
//! checks are compared. The zones start with OVN 23.03, and are upgraded to 25.03 one after the other.

use std::path::Path;

use anyhow::{Result, ensure};
use test_harness::programs::Program;
use test_harness::world::guarded::Guarded;
use test_harness::world::interconnect::{Standalone, standalone_faults};
use test_harness::world::newer_ovn;
use test_harness::world::report::{compare_transcripts, side_by_side, slower};
use test_harness::world::{Report, run};

fn run_once(start: impl Fn(&Path) -> Result<Standalone>) -> Result<Report> {
    let folder = tempfile::Builder::new().prefix("interconnect-").tempdir()?;
    let mut server = start(folder.path())?;
    run(&mut server, &mut standalone_faults())
}

/// Compares results and times. A wrong result fails at once. A busy machine and the clients' reconnection backoff only
/// ever add time, so each check counts with its best time of up to `MAX_ROUNDS`, for both servers.
fn compare_with(name: &str, start: impl Fn(&Path) -> Result<Standalone>) -> Result<()> {
    const MAX_ROUNDS: usize = 4;
    let schemas = newer_ovn::schemas()?;
    let (mut ovsdb_server, mut second) = (Report::default(), Report::default());
    let mut found = Vec::new();
    for _ in 0..MAX_ROUNDS {
        ovsdb_server =
            run_once(|folder| Standalone::reference(folder, &schemas))?.best(&ovsdb_server);
        second = run_once(&start)?.best(&second);
        println!(
            "{}",
            side_by_side(("ovsdb-server", &ovsdb_server), (name, &second))
        );
        compare_transcripts(&ovsdb_server, &second)?;
        found = slower(&ovsdb_server, &second);
        if found.is_empty() {
            break;
        }
    }
    ensure!(found.is_empty(), "slower than ovsdb-server: {found:#?}");
    Ok(())
}

/// `WORLD_AGAINST=reference` compares `ovsdb-server` with itself on the newest schemas. This tests the checks
/// themselves.
#[test]
fn zones_converge_as_on_ovsdb_server() -> Result<()> {
    if std::env::var("WORLD_AGAINST").is_ok_and(|program| program == "reference") {
        let schemas = test_harness::repository().join("schemas");
        return compare_with("new schemas", |folder| {
            Standalone::reference(folder, &schemas)
        });
    }
    compare_with("ovn-ic-db", |folder| {
        Standalone::start(Program::OvnIcDb, folder)
    })
}

#[test]
fn enforcing_guard_refuses_nothing_that_zones_do() -> Result<()> {
    let folder = tempfile::Builder::new().prefix("interconnect-").tempdir()?;
    let mut server = Guarded::start(folder.path())?;
    run(&mut server, &mut standalone_faults())?;
    server.check_nothing_refused()
}
