//! Nodes at different sites: a member that catches up and a large write, over links that are slow and lose packets.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::harness::Cluster;
use super::network::slow::Pace;
use super::status::{announced, error_in};
use crate::client::Client;
use crate::wait::Wait;
use crate::world::interconnect::Side;

/// Each direction of a link between sites: a round trip of 100 ms, 1 % loss and 2 Mbit/s.
pub const FAR: Pace = Pace {
    delay: Duration::from_millis(45),
    jitter: Duration::from_millis(10),
    losses: 10,
    bandwidth: 250_000,
};

const SIDE: Side = Side::Southbound;
/// Number of routes in each transaction that a member has missed.
const ROUTES_PER_ZONE: usize = 100;
/// Time between the small writes that go on while a member catches up.
const WRITE_INTERVAL: Duration = Duration::from_millis(500);
/// Resolution of the measured time in which a member catches up.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a member lacks when it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// It has a new disk.
    Everything,
    /// It was down while the routes were written.
    Entries,
}

/// The measurements of a member that has caught up.
#[derive(Clone, Copy, Debug)]
pub struct CatchUp {
    /// Time from its start until it was a connected member with all routes.
    pub time: Duration,
    /// Size of the routes in the leader's file, in bytes.
    pub missed_bytes: u64,
    /// Size of all packets that it has received meanwhile, in bytes.
    pub received_bytes: u64,
    /// Whether it has reported to clients that it is connected before it had the routes.
    pub was_connected_early: bool,
    /// The leader's node and its own.
    pub nodes: (usize, usize),
}

/// The measurements of a large write.
#[derive(Debug)]
pub struct LargeWrite {
    /// Time until its reply, or the reason why it has none.
    pub time: Result<Duration>,
    /// Number of terms that have begun meanwhile.
    pub elections: u64,
}

/// Writes `routes` routes while a follower is down, and starts that follower behind a far link. The cluster must have
/// slow links, and they are all fast afterwards.
///
/// # Errors
/// If the follower does not catch up in time.
pub fn catch_up(cluster: &mut Cluster, lack: Lack, routes: usize) -> Result<CatchUp> {
    cluster.wait_until_whole()?;
    let leader = cluster.wait_for_leader(SIDE, |_| true)?;
    let far = (leader + 1) % cluster.size();
    cluster.node_mut(far).kill9();
    if lack == Lack::Everything {
        cluster.node_mut(far).lose_disk()?;
    }
    let (file, socket) = (
        cluster.node(leader).file(SIDE),
        cluster.node(far).socket(SIDE),
    );
    let size_before = file.metadata()?.len();
    let index = announced(&cluster.node(leader).socket(SIDE), SIDE)?.index;
    let index = index.context("the leader has no index")? + (routes / ROUTES_PER_ZONE) as i64;
    let mut client = cluster.client(leader, SIDE)?;
    for _ in 0..routes / ROUTES_PER_ZONE {
        write_zone(&mut client, ROUTES_PER_ZONE)?;
    }
    let missed_bytes = file.metadata()?.len() - size_before;
    cluster.network().links()?.slow_down_at(far, FAR)?;
    let received_before = cluster.network().links()?.received_bytes(far)?;
    let (start, mut was_connected_early) = (Instant::now(), false);
    beside_small_writes(client, || {
        cluster.start(far)?;
        let wait = Wait::new("the far member's data").every(POLL_INTERVAL);
        wait.until(|| {
            let row = announced(&socket, SIDE).ok().filter(|row| row.connected);
            let is_current = row.as_ref().is_some_and(|row| row.index >= Some(index));
            was_connected_early |= row.is_some() && !is_current;
            let status = is_current.then(|| cluster.status(far, SIDE)).transpose()?;
            Ok(status.filter(|status| status.status == "cluster member"))
        })
    })?;
    let (time, links) = (start.elapsed(), cluster.network().links()?);
    let received_bytes = links.received_bytes(far)? - received_before;
    links.slow_down(Pace::default())?;
    Ok(CatchUp {
        time,
        missed_bytes,
        received_bytes,
        was_connected_early,
        nodes: (leader, far),
    })
}

/// Writes `routes` routes in one transaction while all links are far, at the leader or at a follower. The cluster must
/// have slow links, and they are all fast afterwards.
///
/// # Errors
/// If the cluster has no leader before, or a member does not report its status.
pub fn large_write(cluster: &mut Cluster, at_leader: bool, routes: usize) -> Result<LargeWrite> {
    cluster.wait_until_whole()?;
    let leader = cluster.wait_for_leader(SIDE, |_| true)?;
    let term = cluster.status(leader, SIDE)?.term;
    let mut client = cluster.client((leader + usize::from(!at_leader)) % cluster.size(), SIDE)?;
    cluster.network().links()?.slow_down(FAR)?;
    let start = Instant::now();
    let time = write_zone(&mut client, routes).map(|()| start.elapsed());
    cluster.network().links()?.slow_down(Pace::default())?;
    let leader = cluster.wait_for_leader(SIDE, |_| true)?;
    let elections = cluster.status(leader, SIDE)?.term - term;
    Ok(LargeWrite { time, elections })
}

/// Runs `work` while a client writes a zone without routes at each [`WRITE_INTERVAL`].
fn beside_small_writes<T>(mut client: Client, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                write_zone(&mut client, 0)?;
                std::thread::sleep(WRITE_INTERVAL);
            }
            anyhow::Ok(())
        });
        let result = work();
        is_done.store(true, Ordering::Relaxed);
        let written = writer.join().ok().context("the writer has panicked")?;
        written.context("a small write").and(result)
    })
}

/// Writes a new zone and its routes in one transaction, with the columns that `ovn-ic` sets.
fn write_zone(client: &mut Client, routes: usize) -> Result<()> {
    let name = uuid::Uuid::new_v4().to_string();
    let zone = json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "zone",
        "row": {"name": name}});
    let route = |number: usize| {
        json!({"op": "insert", "table": "Route", "row": {
            "availability_zone": ["named-uuid", "zone"], "transit_switch": "ts",
            "origin": "connected", "nexthop": "169.254.100.2",
            "ip_prefix": format!("10.{}.{}.0/24", number >> 8, number & 255),
            "external_ids": ["map", [["lr-id", name]]]}})
    };
    let operations: Vec<Value> = [zone].into_iter().chain((0..routes).map(route)).collect();
    let results = client.transact(SIDE.database(), &operations)?;
    let error = error_in(&results);
    ensure!(error.is_none(), "the write has failed: {error:?}");
    Ok(())
}
