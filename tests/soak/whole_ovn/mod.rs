//! A complete OVN deployment with its real programs. Changes of the Northbound database become logical flows, bindings
//! and OpenFlow flows, and the state of the chassis is reported back, also after crashes. The results must be the same
//! on Debian's `ovsdb-server` and on ovn-ic-db as a standalone server, as clusters, and with a relay.

mod scenario;

use anyhow::{Result, ensure};
use test_harness::programs::Program;
use test_harness::world::home::clusters::Clusters;
use test_harness::world::home::relayed::Relayed;
use test_harness::world::home::standalone::SingleServer;

use scenario::{Snapshots, run_scenario};

/// One test covers all deployments, because each is compared with the same run on `ovsdb-server`.
#[test]
#[ignore = "too slow for make test: make soak"]
fn ovn_converges_alike_on_all_database_deployments() -> Result<()> {
    let ovsdb_server = run_scenario("ovsdb-server", Program::OvsdbServer, |folder| {
        Ok(Box::new(SingleServer::start(Program::OvsdbServer, folder)?))
    })?;
    let standalone = run_scenario("ovn-ic-db standalone", Program::OvnIcDb, |folder| {
        Ok(Box::new(SingleServer::start(Program::OvnIcDb, folder)?))
    })?;
    compare("standalone", &ovsdb_server, &standalone)?;
    let relayed = run_scenario("ovn-ic-db with a relay", Program::OvnIcDb, |folder| {
        Ok(Box::new(Relayed::start(Program::OvnIcDb, folder)?))
    })?;
    compare("with a relay", &ovsdb_server, &relayed)?;
    let clusters = run_scenario("ovn-ic-db clusters", Program::OvnIcDb, |_| {
        Ok(Box::new(Clusters::start(Program::OvnIcDb)?))
    })?;
    compare("in clusters", &ovsdb_server, &clusters)
}

fn compare(name: &str, ovsdb_server: &Snapshots, ovn_ic_db: &Snapshots) -> Result<()> {
    ensure!(
        ovsdb_server.len() == ovn_ic_db.len(),
        "{name}: stages are missing"
    );
    for ((stage, expected), (_, found)) in ovsdb_server.iter().zip(ovn_ic_db) {
        let missing: Vec<&String> = expected.iter().filter(|l| !found.contains(l)).collect();
        let more: Vec<&String> = found.iter().filter(|l| !expected.contains(l)).collect();
        ensure!(
            expected == found,
            "{name}, {stage}: {} lines, {} expected; missing {missing:#?}, too many {more:#?}",
            found.len(),
            expected.len()
        );
        println!("{name}, {stage}: {} lines", found.len());
    }
    Ok(())
}
