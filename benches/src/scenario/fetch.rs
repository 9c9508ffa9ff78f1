//! Many clients that fetch the whole database at the same time, as they do after a restart of the server.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use hdrhistogram::Histogram;

use super::{MONITOR_EVERYTHING, Run, Updates, is_notification};
use crate::connection::Event;
use crate::figure::{self, Measurement};
use crate::process_stat::Busy;
use crate::reply::{self, Expect};
use crate::swarm::Swarm;

/// Time between two writes during the fetch.
const WRITE_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum time until all clients have the data.
const DEADLINE: Duration = Duration::from_secs(600);

/// Measures the fetch without other load.
pub fn alone(run: &mut Run<'_>) -> Result<()> {
    fetch(run, false)
}

/// Measures the fetch while another client writes 50 small transactions per second.
pub fn beside_writes(run: &mut Run<'_>) -> Result<()> {
    fetch(run, true)
}

fn fetch(run: &mut Run<'_>, writes: bool) -> Result<()> {
    let (clients, rows) = (run.sizes.fetch_clients, run.sizes.fetch_rows);
    let (server, mut swarm) = run.start(rows)?;
    let writer = swarm.add()?;

    // The reply to a first client is checked in full. It gives the length of all other replies.
    let mut first = Swarm::new(server.endpoint())?;
    let connection = first.add()?;
    let length = first
        .call(connection, MONITOR_EVERYTHING, Expect::Rows(rows))?
        .len();
    drop(first);

    swarm.add_many(clients)?;
    let mut fetching = FetchClients {
        writer,
        rows,
        length,
        waiting: clients,
        fetched: vec![false; clients + 1],
        closed: Vec::new(),
        lost: 0,
        writes: Vec::new(),
        write_latency: figure::latencies()?,
    };
    let mut updates = Updates::of_row(0, false);
    let (busy, begun) = (Busy::start(&[server.pid()])?, Instant::now());
    for client in 1..=clients {
        fetching.request_all(&mut swarm, client)?;
    }
    let mut next_write = begun;
    while fetching.waiting > 0 {
        while writes && Instant::now() >= next_write {
            updates.push(0, swarm.connection(writer).outgoing());
            // The latency counts from the time at which the write was due. Otherwise a server that delays the writer
            // would hide later delays.
            fetching.writes.push(next_write);
            next_write += WRITE_INTERVAL;
        }
        swarm.connection(writer).flush()?;
        fetching.step(&mut swarm)?;
        if begun.elapsed() > DEADLINE {
            bail!(
                "{} clients have no complete reply after {DEADLINE:?}",
                fetching.waiting
            );
        }
    }
    let (elapsed, used) = (begun.elapsed(), busy.used()?);
    while !fetching.writes.is_empty() {
        fetching.step(&mut swarm)?;
    }

    let beside = if writes { " beside 50 writes/s" } else { "" };
    let name = format!("{clients} clients fetch {rows} rows{beside}");
    let mebibytes = (length * clients) as f64 / f64::from(1 << 20);
    let rate = Measurement::new(mebibytes / elapsed.as_secs_f64())
        .server_time(used.server.as_secs_f64() / mebibytes)
        .generator(used.generator_share(elapsed))
        .lost(fetching.lost);
    run.rate(name.clone(), "MiB/s", rate);
    run.cost(
        format!("{name}, until the last client has them"),
        "s",
        Measurement::new(elapsed.as_secs_f64()),
    );
    if writes {
        let slowest = Duration::from_nanos(fetching.write_latency.max()).as_secs_f64() * 1000.0;
        let slowest = Measurement::new(slowest).latency(&fetching.write_latency);
        run.cost(
            format!("slowest write beside {clients} clients that fetch"),
            "ms",
            slowest,
        );
    }
    Ok(())
}

/// The clients that fetch, and the client that writes.
struct FetchClients {
    writer: usize,
    rows: usize,
    /// Length of a reply in bytes.
    length: usize,
    /// Number of clients without a complete reply.
    waiting: usize,
    fetched: Vec<bool>,
    /// Clients that the server disconnected in the last step.
    closed: Vec<usize>,
    /// Number of all disconnections.
    lost: u64,
    /// Times at which the unanswered writes were due, oldest first.
    writes: Vec<Instant>,
    write_latency: Histogram<u64>,
}

impl FetchClients {
    fn request_all(&self, swarm: &mut Swarm, client: usize) -> Result<()> {
        // The rows of the last client's reply are counted; of the others only the length is checked. Searching all
        // replies would slow down the servers, which share the CPUs with this program.
        if client + 1 < self.fetched.len() {
            swarm.connection(client).skip(self.length);
        }
        swarm.send(client, MONITOR_EVERYTHING)
    }

    fn step(&mut self, swarm: &mut Swarm) -> Result<()> {
        swarm.turn(
            Some(Duration::from_millis(5)),
            |from, event, _| match event {
                Event::Message(message) if from == self.writer => {
                    let due = self.writes.remove(0);
                    self.write_latency
                        .saturating_record(due.elapsed().as_nanos() as u64);
                    reply::check(message, Expect::OneRowChanged)
                }
                // An update of the fetched rows.
                Event::Message(message) if is_notification(message) => Ok(()),
                Event::Message(message) => {
                    reply::check(message, Expect::Rows(self.rows))?;
                    self.complete(from)
                }
                Event::Skipped => self.complete(from),
                Event::Closed if from == self.writer => {
                    bail!("the server closed the writer's connection")
                }
                Event::Closed => {
                    self.closed.push(from);
                    Ok(())
                }
            },
        )?;
        for client in std::mem::take(&mut self.closed) {
            self.lost += 1;
            // A real client reconnects and asks again, too.
            if !self.fetched[client] {
                swarm.reconnect(client)?;
                self.request_all(swarm, client)?;
            }
        }
        Ok(())
    }

    fn complete(&mut self, client: usize) -> Result<()> {
        if std::mem::replace(&mut self.fetched[client], true) {
            bail!("client {client} received two replies");
        }
        self.waiting -= 1;
        Ok(())
    }
}
