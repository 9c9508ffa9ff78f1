//! One writer and many clients that monitor all tables. Measures the rate at which commits reach all monitors.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use hdrhistogram::Histogram;

use super::{MONITOR_EVERYTHING, Run, Updates, is_notification};
use crate::connection::Event;
use crate::dataset::FIRST_SEQ;
use crate::figure::{self, Measurement};
use crate::process_stat::Busy;
use crate::reply::{self, Expect};
use crate::swarm::Swarm;

/// Number of rows in each monitor.
const ROWS: usize = 100;

/// Measures with one commit in flight to the monitors, and with sixteen.
pub fn run(run: &mut Run<'_>) -> Result<()> {
    let monitors = run.sizes.monitors;
    let (server, mut swarm) = run.start(ROWS)?;
    let writer = swarm.add()?;
    for _ in 0..monitors {
        let monitor = swarm.add()?;
        swarm.call(monitor, MONITOR_EVERYTHING, Expect::Rows(ROWS))?;
    }
    let mut delivery = Delivery {
        writer,
        updates: Updates::of_row(0, false),
        received: vec![FIRST_SEQ; monitors + 1],
        in_flight: Vec::new(),
        written: FIRST_SEQ,
        delivered: FIRST_SEQ,
        unanswered: 0,
        latency: figure::latencies()?,
    };
    for depth in [1, 16] {
        let begun = Instant::now();
        while begun.elapsed() < run.span.warm_up {
            delivery.step(&mut swarm, depth)?;
        }
        delivery.latency.reset();
        let (busy, since, before) = (
            Busy::start(&[server.pid()])?,
            Instant::now(),
            delivery.delivered,
        );
        while since.elapsed() < run.span.counted || delivery.delivered == before {
            delivery.step(&mut swarm, depth)?;
        }
        let (used, elapsed) = (busy.used()?, since.elapsed());
        let commits = (delivery.delivered - before) as f64;
        while delivery.delivered < delivery.written || delivery.unanswered > 0 {
            delivery.step(&mut swarm, 0)?;
        }
        let measured = Measurement::new(commits / elapsed.as_secs_f64())
            .latency(&delivery.latency)
            .server_time(used.server.as_secs_f64() / commits)
            .generator(used.generator_share(elapsed));
        run.rate(
            format!("commits to {monitors} monitors, {depth} in flight"),
            "commits/s",
            measured,
        );
    }
    Ok(())
}

/// The values that the writer has sent, and the newest one that each monitor has received. A server may merge updates
/// for a slow monitor, so a value also confirms all values before it.
struct Delivery {
    writer: usize,
    updates: Updates,
    /// The newest value that each connection has received.
    received: Vec<u64>,
    /// Values that at least one monitor has not received, oldest first: the time of sending, and the number of such
    /// monitors.
    in_flight: Vec<(Instant, usize)>,
    /// The newest value that was sent.
    written: u64,
    /// The newest value that all monitors have received.
    delivered: u64,
    unanswered: usize,
    latency: Histogram<u64>,
}

impl Delivery {
    /// Sends commits until `depth` are in flight, then handles the messages that arrive.
    fn step(&mut self, swarm: &mut Swarm, depth: usize) -> Result<()> {
        let connection = swarm.connection(self.writer);
        while self.in_flight.len() < depth {
            self.written = self.updates.push(0, connection.outgoing());
            self.in_flight
                .push((Instant::now(), self.received.len() - 1));
            self.unanswered += 1;
        }
        connection.flush()?;
        swarm.turn(
            Some(Duration::from_millis(20)),
            |from, event, _| match event {
                Event::Message(message) if from == self.writer => {
                    self.unanswered -= 1;
                    reply::check(message, Expect::OneRowChanged)
                }
                Event::Message(message) => self.notified(from, message),
                Event::Skipped => Ok(()),
                Event::Closed => bail!("the server closed connection {from}"),
            },
        )?;
        let all = self
            .in_flight
            .iter()
            .take_while(|(_, missing)| *missing == 0)
            .count();
        for (sent, _) in self.in_flight.drain(..all) {
            self.latency
                .saturating_record(sent.elapsed().as_nanos() as u64);
        }
        self.delivered += all as u64;
        Ok(())
    }

    fn notified(&mut self, from: usize, message: &[u8]) -> Result<()> {
        let value = reply::number_after(message, b"\"seq\":").map(|value| value as u64);
        let value = value.filter(|_| is_notification(message));
        let value = value.filter(|value| (self.received[from] + 1..=self.written).contains(value));
        let value = value
            .with_context(|| format!("monitor {from} received {}", reply::excerpt(message)))?;
        for step in self.received[from] + 1..=value {
            // `in_flight` begins with the value after `delivered`.
            let index = (step - self.delivered - 1) as usize;
            self.in_flight[index].1 -= 1;
        }
        self.received[from] = value;
        Ok(())
    }
}
