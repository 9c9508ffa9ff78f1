//! Two availability zones are interconnected by `ovsdb-server` and by ovn-ic-db. The results and times of the same
//! checks are compared. The zones start with OVN 23.03, and are upgraded to 25.03 one after the other.

use std::path::Path;

use anyhow::{Result, ensure};
use ovn_ic_db_tests::process::Program;
use ovn_ic_db_tests::world::interconnect::{Standalone, standalone_faults};
use ovn_ic_db_tests::world::newer_ovn;
use ovn_ic_db_tests::world::report::{compare_transcripts, side_by_side, slower};
use ovn_ic_db_tests::world::{Report, run};

fn run_once(start: impl Fn(&Path) -> Result<Standalone>) -> Result<Report> {
    let folder = tempfile::Builder::new().prefix("interconnect-").tempdir()?;
    let mut server = start(folder.path())?;
    run(&mut server, &mut standalone_faults())
}

/// Runs both servers once more if ovn-ic-db was slower, because the machine may have been busy.
fn compare_with(name: &str, start: impl Fn(&Path) -> Result<Standalone>) -> Result<()> {
    let schemas = newer_ovn::schemas()?;
    let run_ovsdb_server = || run_once(|folder| Standalone::reference(folder, &schemas));
    let mut ovsdb_server = run_ovsdb_server()?;
    let mut second = run_once(&start)?;
    println!(
        "{}",
        side_by_side(("ovsdb-server", &ovsdb_server), (name, &second))
    );
    compare_transcripts(&ovsdb_server, &second)?;
    let mut found = slower(&ovsdb_server, &second);
    if !found.is_empty() {
        println!("running again, as these were slower: {found:#?}");
        second = run_once(&start)?.best(&second);
        ovsdb_server = run_ovsdb_server()?.best(&ovsdb_server);
        println!(
            "{}",
            side_by_side(("ovsdb-server", &ovsdb_server), (name, &second))
        );
        found = slower(&ovsdb_server, &second);
    }
    ensure!(found.is_empty(), "slower than ovsdb-server: {found:#?}");
    Ok(())
}

/// `WORLD_AGAINST=reference` compares `ovsdb-server` with itself on the newest schemas. This tests the checks
/// themselves.
#[test]
fn zones_converge_as_on_ovsdb_server() -> Result<()> {
    if std::env::var("WORLD_AGAINST").is_ok_and(|program| program == "reference") {
        let schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../schemas");
        return compare_with("new schemas", |folder| {
            Standalone::reference(folder, &schemas)
        });
    }
    compare_with("ovn-ic-db", |folder| {
        Standalone::start(Program::OvnIcDb, folder)
    })
}
