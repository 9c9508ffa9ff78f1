//! Two availability zones are interconnected by `ovsdb-server` and by ovn-ic-db, and the results of the same checks are
//! compared. The zones start with OVN 23.03, and are upgraded to 25.03 one after the other.

use anyhow::Result;
use test_harness::world::guarded::Guarded;
use test_harness::world::interconnect::standalone_faults;
use test_harness::world::report::{compare_transcripts, side_by_side};
use test_harness::world::standalone::{ReferenceServers, Standalone};
use test_harness::world::{Interconnect, Report, newer_ovn, run};

fn run_checks(mut server: impl Interconnect) -> Result<Report> {
    run(&mut server, &mut standalone_faults())
}

/// The times are only printed, for `make world`. Both servers have their defaults, so only ovn-ic-db syncs each write.
/// `WORLD_AGAINST=reference` compares `ovsdb-server` with itself on the newest schemas, which tests the checks themselves.
#[test]
fn zones_converge_as_on_ovsdb_server() -> Result<()> {
    let expected = run_checks(ReferenceServers::start(&newer_ovn::schemas()?)?)?;
    let (name, found) = match std::env::var("WORLD_AGAINST").as_deref() {
        Ok("reference") => {
            let schemas = test_harness::repository().join("schemas");
            (
                "new schemas",
                run_checks(ReferenceServers::start(&schemas)?)?,
            )
        }
        _ => ("ovn-ic-db", run_checks(Standalone::start()?)?),
    };
    let times = side_by_side(("ovsdb-server", &expected), (name, &found));
    println!("{times}");
    compare_transcripts(&expected, &found)
}

#[test]
fn enforcing_guard_refuses_nothing_that_zones_do() -> Result<()> {
    let mut server = Guarded::start()?;
    run(&mut server, &mut standalone_faults())?;
    server.check_nothing_refused()
}
