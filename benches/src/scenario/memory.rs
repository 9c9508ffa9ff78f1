//! Resident memory per route, and per client with an idle monitor.
//!
//! ovn-ic-db runs as `run`, which keeps a model of the routes besides the rows.

use std::time::Duration;

use anyhow::{Result, ensure};
use memchr::memmem;

use super::Run;
use super::zones::requests;
use crate::cluster::{Cluster, DATABASE};
use crate::contender::appctl;
use crate::dataset;
use crate::figure::Measurement;
use crate::process_stat::{anonymous, settled_resident};
use crate::reply::Expect;
use crate::swarm::Swarm;

/// Number of routes in each idle monitor.
const WATCHED: usize = 100;
/// Time that a server has to update its model, and to return freed memory to the system.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// A standalone server with one zone.
struct Server(Cluster);

impl Server {
    fn start(run: &Run<'_>) -> Result<Server> {
        let server = Server(Cluster::start(
            run.programs,
            run.role,
            &run.dir,
            1,
            1,
            run.unix,
        )?);
        server.call(&requests::register(0), Expect::Inserted(4))?;
        Ok(server)
    }

    fn call(&self, request: &str, expect: Expect) -> Result<()> {
        self.0.ask(0, request.as_bytes(), expect).map(drop)
    }

    fn insert(&self, routes: usize) -> Result<()> {
        (0..routes).step_by(dataset::BULK).try_for_each(|first| {
            let batch = first..routes.min(first + dataset::BULK);
            let expect = Expect::Inserted(batch.len());
            self.call(&requests::advertise(0, batch, false), expect)
        })
    }

    fn compact(&self) -> Result<()> {
        let socket = self.0.member_dir(0).join("ovn_ic_sb_db.ctl");
        appctl(&socket, &["ovsdb-server/compact"]).map(drop)
    }

    fn pid(&self) -> u32 {
        self.0.pids()[0]
    }

    fn resident(&self) -> Result<u64> {
        std::thread::sleep(SETTLE_TIME);
        settled_resident(self.pid())
    }
}

fn each(after: u64, before: u64, count: usize) -> Measurement {
    Measurement::new(after.saturating_sub(before) as f64 / count as f64)
}

pub fn run(run: &mut Run<'_>) -> Result<()> {
    routes(run)?;
    idle_monitors(run)
}

/// Measures a route inserted by a client, what stays after its deletion, and a route loaded from the file.
fn routes(run: &mut Run<'_>) -> Result<()> {
    let routes = run.sizes.memory;
    let mut server = Server::start(run)?;
    let empty = server.resident()?;
    server.insert(routes)?;
    let name = format!("memory per route, after {routes} inserts");
    run.cost(name, "bytes", each(server.resident()?, empty, routes));

    let delete = requests::transact(r#",{"op":"delete","table":"Route","where":[]}"#);
    server.call(&delete, Expect::Anything)?;
    server.compact()?;
    // An allocator returns pages gradually, so an earlier sample would depend on the machine's load.
    std::thread::sleep(run.sizes.release_time);
    let emptied = [
        ("", settled_resident(server.pid())?),
        ("anonymous ", anonymous(server.pid())?),
    ];
    for (kind, bytes) in emptied {
        let name = format!("{kind}memory after {routes} routes are deleted and compacted");
        run.cost(name, "MiB", each(bytes, 0, 1 << 20));
    }

    server.insert(routes)?;
    server.compact()?;
    server.0.restart_gracefully(0)?;
    let name = format!("memory per route, started from a file of {routes}");
    run.cost(name, "bytes", each(server.resident()?, empty, routes));
    Ok(())
}

fn idle_monitors(run: &mut Run<'_>) -> Result<()> {
    let sessions = run.sizes.idle;
    let server = Server::start(run)?;
    server.insert(WATCHED)?;
    let alone = server.resident()?;
    let (mut swarm, nil) = (
        Swarm::new(server.0.endpoint(0))?,
        "00000000-0000-0000-0000-000000000000",
    );
    let monitor = format!(
        r#"{{"method":"monitor_cond_since","params":["{DATABASE}","routes",{{"Route":[{{}}]}},"{nil}"],"id":1}}"#
    );
    for _ in 0..sessions {
        let session = swarm.add()?;
        let reply = swarm.call(session, monitor.as_bytes(), Expect::Anything)?;
        let routes = memmem::find_iter(&reply, requests::ROUTE_MARK).count();
        ensure!(routes == WATCHED, "a monitor has {routes} routes");
    }
    // A longer pause would leave the server's probes unanswered.
    let watched = settled_resident(server.pid())?;
    let name = format!("memory per idle monitor, with {sessions}");
    run.cost(name, "bytes", each(watched, alone, sessions));
    Ok(())
}
