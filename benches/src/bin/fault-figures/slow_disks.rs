//! Measures the effect of slow disks. All figures are for the southbound database, except for the zone's reconnections.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use test_harness::cluster::{Cluster, Kind, Options, Wiring, run};
use test_harness::packets::in_parallel;
use test_harness::programs::tool;
use test_harness::wait::{Wait, wait_for};
use test_harness::world::interconnect::Side;
use test_harness::world::zone::Zone;

use crate::slow_figures::{SlowFigure, SlowFigures};

const SIDE: Side = Side::Southbound;

/// The default election timer of `ovsdb-server`, in milliseconds.
const SHORT_TIMER: u32 = 1000;
/// The election timer of Kube-OVN, and the default of ovn-ic-db, in milliseconds.
const LONG_TIMER: u32 = 5000;

/// Time for which a client writes to slow disks.
const WRITING_TIME: Duration = Duration::from_secs(30);
/// Pause after a failed write, which `ovn-ic-sbctl` reports at once if there is no leader.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Time in which the syncs and connections of a set-up end.
const SETTLING_TIME: Duration = Duration::from_secs(2);
/// Time without a new connection after which a zone stays where it is. The leader of ovn-ic-db moves a session from a
/// follower when it is 10 s old.
const TIME_WITHOUT_MOVE: Duration = Duration::from_secs(15);
/// Time in which the syncs that begin are part of a stall.
const STALL_WINDOW: Duration = Duration::from_secs(1);
/// Time after a stall in which its elections and reconnections show.
const TIME_AFTER_STALL: Duration = Duration::from_secs(4);
/// Resolution of the wait for a new leader.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

type Measurements = Vec<(SlowFigure, f64)>;
type Case = fn(Kind) -> Result<Measurements>;

const CASES: [(&str, Case); 4] = [
    ("writes", writes),
    ("creation", creation),
    ("killed leader", killed_leader),
    ("stalls", stalls),
];

/// Measures each case once with both kinds of node. The clusters run side by side, as they mostly wait for their disks.
///
/// # Errors
/// If a thread panics. A case that fails is printed and counted.
pub fn measure_slow_disks(kinds: [Kind; 2], figures: &mut [SlowFigures; 2]) -> Result<()> {
    let jobs = [0, 1].map(|column| CASES.map(|(name, case)| (column, name, case)));
    let outcomes = in_parallel(jobs.as_flattened(), |&(column, name, case)| {
        Ok((column, name, case(kinds[column])))
    })?;
    for (column, name, outcome) in outcomes {
        match outcome {
            Ok(measurements) => figures[column].add(measurements),
            Err(error) => {
                eprintln!("slow disks, {name}, {:?}: {error:#}", kinds[column]);
                figures[column].failures += 1;
            }
        }
    }
    Ok(())
}

fn options(kind: Kind, timer: u32, sync_delay: Duration) -> Options {
    Options {
        election_timer: Some(timer),
        sync_delay: Some(sync_delay),
        ..Options::three(kind, Wiring::Loopback)
    }
}

/// Returns the highest term of the working nodes.
fn term(cluster: &Cluster) -> Result<u64> {
    let mut working = cluster.working().into_iter();
    working.try_fold(0, |term, node| {
        Ok(cluster.status(node, SIDE)?.term.max(term))
    })
}

fn terms_since(cluster: &Cluster, before: u64) -> Result<f64> {
    Ok((term(cluster)? - before) as f64)
}

/// Writes as an operator's script does, and returns whether that has succeeded.
fn write(remotes: &str, number: u32) -> bool {
    let (database, value) = (
        format!("--db={remotes}"),
        format!("external_ids:n={number}"),
    );
    let arguments = [
        "--timeout=10",
        &database,
        "set",
        "IC_SB_Global",
        ".",
        &value,
    ];
    tool("ovn-ic-sbctl", arguments).is_ok()
}

/// Starts a cluster with fast disks and the transit switch `ts`, and measures with it.
fn on_cluster(
    kind: Kind,
    timer: u32,
    measure: impl FnOnce(&mut Cluster) -> Result<Measurements>,
) -> Result<Measurements> {
    run(&options(kind, timer, Duration::ZERO), |cluster| {
        for (side, command) in [(Side::Northbound, &["ts-add", "ts"][..]), (SIDE, &["init"])] {
            let leader = cluster.wait_for_leader(side, |_| true)?;
            cluster.node(leader).ctl(side, command)?;
        }
        sleep(SETTLING_TIME);
        measure(cluster)
    })
}

fn writes(kind: Kind) -> Result<Measurements> {
    on_cluster(kind, SHORT_TIMER, |cluster| {
        let (before, remotes) = (term(cluster)?, cluster.remotes(SIDE));
        cluster.delay_syncs(Duration::from_millis(650))?;
        let (start, mut done, mut failed) = (Instant::now(), 0, 0);
        while start.elapsed() < WRITING_TIME {
            if write(&remotes, done + failed) {
                done += 1;
            } else {
                failed += 1;
                sleep(RETRY_PAUSE);
            }
        }
        Ok(vec![
            (SlowFigure::WritesDone, done.into()),
            (SlowFigure::WritesFailed, failed.into()),
            (SlowFigure::WritesTerms, terms_since(cluster, before)?),
        ])
    })
}

fn creation(kind: Kind) -> Result<Measurements> {
    let options = options(kind, SHORT_TIMER, Duration::from_millis(800));
    let mut cluster = Cluster::new(&options)?;
    let start = Instant::now();
    let created = cluster.found(&options.kinds);
    created.with_context(|| cluster.report())?;
    Ok(vec![(
        SlowFigure::CreationTime,
        start.elapsed().as_secs_f64(),
    )])
}

fn killed_leader(kind: Kind) -> Result<Measurements> {
    on_cluster(kind, LONG_TIMER, |cluster| {
        let (leader, before) = (cluster.wait_for_leader(SIDE, |_| true)?, term(cluster)?);
        cluster.delay_syncs(Duration::from_millis(2200))?;
        cluster.node_mut(leader).kill9();
        let (start, mut attempts) = (Instant::now(), 0);
        Wait::new("a write").every(POLL_INTERVAL).until(|| {
            attempts += 1;
            let socket = cluster.leader(SIDE).map(|it| cluster.node(it).socket(SIDE));
            Ok(socket.filter(|it| write(&format!("unix:{}", it.display()), attempts)))
        })?;
        Ok(vec![
            (SlowFigure::KillTime, start.elapsed().as_secs_f64()),
            (SlowFigure::KillTerms, terms_since(cluster, before)?),
        ])
    })
}

/// Stalls all disks during one write, and returns whether the write has succeeded.
fn write_during_stall(cluster: &Cluster, number: u32) -> Result<bool> {
    let remotes = cluster.remotes(SIDE);
    cluster.delay_syncs(Duration::from_millis(2500))?;
    let writer = std::thread::spawn(move || write(&remotes, number));
    sleep(STALL_WINDOW);
    let ended = cluster.delay_syncs(Duration::ZERO);
    let written = writer
        .join()
        .map_err(|_| anyhow!("the writer has panicked"));
    ended.and(written)
}

fn stalls(kind: Kind) -> Result<Measurements> {
    on_cluster(kind, LONG_TIMER, |cluster| {
        let directory = tempfile::tempdir()?;
        let mut zone = Zone::start(1, directory.path(), &|side| cluster.remotes(side))?;
        zone.attach()?;
        // The zone's own databases are at Unix sockets.
        let connections = || -> Result<usize> {
            let log = fs::read_to_string(directory.path().join("ovn-ic.log"))?;
            let is_connection =
                |line: &&str| line.contains("|tcp:") && line.ends_with(": connected");
            Ok(log.lines().filter(is_connection).count())
        };
        // A move to the leader is a reconnection too, but no stall causes it.
        let connected = wait_for("the zone's last move", || {
            let connected = connections()?;
            sleep(TIME_WITHOUT_MOVE);
            Ok((connections()? == connected).then_some(connected))
        })?;
        ensure!(connected >= 2, "ovn-ic has logged {connected} connections");
        let (before, mut failed) = (term(cluster)?, 0);
        for number in 0..3 {
            failed += u32::from(!write_during_stall(cluster, number)?);
            sleep(TIME_AFTER_STALL);
        }
        zone.check_alive()?;
        Ok(vec![
            (SlowFigure::StallsFailed, failed.into()),
            (SlowFigure::StallsTerms, terms_since(cluster, before)?),
            (
                SlowFigure::StallsReconnections,
                (connections()? - connected) as f64,
            ),
        ])
    })
}
