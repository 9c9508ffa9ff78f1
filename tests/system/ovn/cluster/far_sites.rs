//! Nodes at different sites. The links are so slow that one message takes many election timers.

use anyhow::{Result, ensure};
use test_harness::cluster::far_sites::{Lack, catch_up, large_write};
use test_harness::cluster::{Cluster, Kind, Options, Wiring, harness};

fn with_slow_links(test: impl FnOnce(&mut Cluster) -> Result<()>) -> Result<()> {
    let options = Options::three(Kind::OvnIcDb, Wiring::Namespaces);
    harness::run(&options, |cluster| {
        cluster.network().links()?.start_slow_links()?;
        test(cluster)
    })
}

#[test]
fn far_member_receives_what_it_lacks_once() -> Result<()> {
    with_slow_links(|cluster| {
        for (lack, routes) in [(Lack::Everything, 4000), (Lack::Entries, 2000)] {
            let member = catch_up(cluster, lack, routes)?;
            // The rest is headers, heartbeats of both databases, and what TCP repeats.
            let limit = member.missed_bytes * 3 / 2 + 100_000;
            ensure!(member.received_bytes < limit, "{lack:?}: {member:?}");
            ensure!(!member.was_connected_early, "{lack:?}: {member:?}");
        }
        Ok(())
    })
}

#[test]
fn large_write_over_far_links_causes_no_election() -> Result<()> {
    with_slow_links(|cluster| {
        for (at_leader, routes) in [(true, 8000), (false, 3000)] {
            let write = large_write(cluster, at_leader, routes)?;
            let is_calm = write.time.is_ok() && write.elections == 0;
            ensure!(is_calm, "{routes} routes: {write:?}");
        }
        Ok(())
    })
}
