//! Nodes at different sites. The links are so slow that one message takes longer than the election timer.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cluster::far_sites::{FAR, Lack, catch_up, large_write};
use test_harness::cluster::network::slow::Pace;
use test_harness::cluster::{Aim, Cluster, Kind, Options, Plan, Wiring, run};
use test_harness::world::Side;

use crate::namespaces::cluster::partitions::{leader, with_workload};
use crate::ovn::cluster::enforcement::zones::{SIDE, commit};
use crate::ovn::cluster::hand_over::{at_leader, roles, unix, zone, zone_names};

/// The election timer in milliseconds: longer than a stall of a busy machine, and shorter than each large message takes
/// at the bandwidth of a far link.
const TIMER: u32 = 5000;

fn with_slow_links(test: impl FnOnce(&mut Cluster) -> Result<()>) -> Result<()> {
    let options = Options {
        election_timer: Some(TIMER),
        ..Options::three(Kind::OvnIcDb, Wiring::Namespaces)
    };
    run(&options, |cluster| {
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
        for (at_leader, routes) in [(true, 8000), (false, 5000)] {
            let write = large_write(cluster, at_leader, routes)?;
            let is_calm = write.time.is_ok() && write.elections == 0;
            ensure!(is_calm, "{routes} routes: {write:?}");
            ensure!(
                write.time?.as_millis() > u128::from(TIMER),
                "the link is too fast"
            );
        }
        Ok(())
    })
}

#[test]
fn large_reply_crosses_a_far_link_once_and_causes_no_election() -> Result<()> {
    const SIZE: u64 = 1_500_000;
    with_slow_links(|cluster| {
        let [leader, far, _] = roles(cluster)?;
        commit(
            &mut unix(cluster, leader)?,
            &[zone(&"x".repeat(SIZE as usize))],
        )?;
        cluster.wait_until_even()?;
        let links = cluster.network().links()?;
        links.slow_down_at(far, FAR)?;
        let mut client = at_leader(unix(cluster, far)?)?;
        let (term, before) = (
            cluster.status(leader, SIDE)?.term,
            links.received_bytes(far)?,
        );
        ensure!(zone_names(&mut client)?[0]["name"].as_str().map(str::len) == Some(SIZE as usize));
        let received = links.received_bytes(far)? - before;
        ensure!((SIZE..SIZE * 3 / 2).contains(&received), "{received} bytes");
        assert_eq!(cluster.status(far, SIDE)?.term, term);
        Ok(())
    })
}

#[test]
fn follower_that_falls_behind_counts_nowhere_but_passes_liveness_probes() -> Result<()> {
    with_slow_links(|cluster| {
        let [leader, far, _] = roles(cluster)?;
        let links = cluster.network().links()?;
        // The row takes minutes.
        let row = json!({"name": "large", "external_ids": ["map", [["x", "x".repeat(4 << 20)]]]});
        links.slow_down_at(
            far,
            Pace {
                bandwidth: 20_000,
                ..Pace::default()
            },
        )?;
        cluster.insert_unique(Side::Northbound, "Transit_Switch", &[row])?;
        let [leader, far] = [leader, far].map(|it| cluster.node(it).cli());
        far.wait("health", 1, "does not count for the quorum")?;
        far.wait("health --alive", 0, "")?;
        far.wait("health --may-wait", 0, "")?;
        leader.wait_shown("cluster members", "Quorum: 2 of 3")?;
        far.wait("health", 1, "")?;
        links.slow_down(Pace::default())?;
        far.wait("health", 0, "")?;
        leader
            .wait_shown("cluster members", "Quorum: 3 of 3")
            .map(drop)
    })
}

/// Without their replies, the command would have to watch the other members for 12.5 s.
#[test]
fn far_follower_asks_the_others_whether_it_may_stop() -> Result<()> {
    with_slow_links(|cluster| {
        let [_, far, _] = roles(cluster)?;
        cluster.network().links()?.slow_down(Pace {
            delay: Duration::from_millis(150),
            ..Pace::default()
        })?;
        let line = "cluster ok-to-stop --timeout=8";
        cluster.wait(far, line, 0, "OK to stop").map(drop)
    })
}

/// Simulates a long distance: a delay of at least 10 ms each way, and 1 % of the packets lost. There are few writers,
/// because writers at a follower that runs `ovsdb-server` starve while others write.
#[test]
fn slow_lossy_links_do_not_stop_service() -> Result<()> {
    let plan = Plan {
        writers: vec![Aim::Member(0), Aim::Member(1), Aim::Member(2)],
        rest: Duration::from_millis(200),
        patience: Duration::from_secs(5),
        ..Plan::default()
    };
    with_workload(&plan, |cluster, workload| {
        let links = cluster.network().links()?;
        links.start_slow_links()?;
        links.slow_down(Pace {
            delay: Duration::from_millis(10),
            jitter: Duration::from_millis(5),
            losses: 10,
            bandwidth: 0,
        })?;
        cluster.wait_until_whole()?;
        workload.wait_until_all_write(cluster, &[])?;
        workload.wait_for_progress(50)?;
        let first = leader(cluster)?;
        cluster.node_mut(first).kill9();
        workload.wait_until_all_write(cluster, &[])?;
        cluster.start(first)?;
        cluster.wait_until_whole()?;
        cluster.network().links()?.slow_down(Pace::default())
    })
}
