//! Measures what status requests cost the server of a large interconnection, and whether they slow down a writer.
//!
//! `cargo run --release -p ovn-ic-db-bench --bin status-bench -- [ZONES] [PAIRS]`
//!
//! `OVN_IC_DB_BIN` selects the program. A pair consists of two measurements of the writer: one alone, and one while
//! monitoring clients request the status.

mod server;
mod zones;

use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use rustix::process::{Resource, getrlimit, setrlimit};

use server::{MeasuredServer, QUERIES};
use zones::{ROUTES, ZoneClient};

const USAGE: &str = "[ZONES: 2 to 8000] [PAIRS: at least 1]";
/// Length of a turn. The monitoring clients make each kind of query once in it, as the server renders once a second.
const TURN: Duration = Duration::from_secs(1);
/// Number of event streams that are open in a turn with monitoring clients.
const STREAMS: usize = 1000;
/// Number of queries of each kind whose processor time is measured.
const SAMPLES: usize = 7;

fn main() -> Result<()> {
    test_harness::programs::use_default_workers();
    let argument = |place, default: u16| {
        std::env::args()
            .nth(place)
            .map_or(Ok(default), |text| text.parse())
            .context(USAGE)
    };
    let (count, pairs) = (argument(1, 1000)?, argument(2, 12)?);
    ensure!((2..=8000).contains(&count) && pairs > 0, USAGE);
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;

    let server = MeasuredServer::start()?;
    zones::add_switch(&server)?;
    let zones = (0..count).map(|number| ZoneClient::register(&server, number));
    let mut zones = zones.collect::<Result<Vec<_>>>()?;
    sleep(4 * TURN);
    println!(
        "{count} zones with {ROUTES} routes each: {}",
        server.verdict()?
    );
    println!("memory before the queries: {}", server.memory()?);
    print_costs(&server, &mut zones[0])?;
    print_pairs(&server, &mut zones[0], pairs)?;
    println!("memory after the queries: {}", server.memory()?);
    Ok(())
}

/// Prints the server's processor time for queries that find nothing in a cache, and for keeping the view.
fn print_costs(server: &MeasuredServer, writer: &mut ZoneClient) -> Result<()> {
    let mut costs = QUERIES.map(|_| Vec::new());
    let mut idle = Vec::new();
    for _ in 0..SAMPLES {
        for (place, (query, costs)) in QUERIES.iter().zip(&mut costs).enumerate() {
            // These share their JSON text until the next view: a command fetches the view to choose its server.
            if place < 2 || !query.starts_with('/') {
                writer.change_route()?;
                let pause = TURN.mul_f64(1.1);
                idle.push(
                    server.cost(|| {
                        sleep(pause);
                        Ok(())
                    })? / pause.as_secs_f64(),
                );
            }
            costs.push(server.cost(|| server.query(query))?);
        }
    }
    println!("processor time of the server, median of {SAMPLES}:");
    for (query, costs) in QUERIES.iter().zip(&mut costs) {
        println!("{:8.2} ms  {query}", percentile(costs, 50));
    }
    println!(
        "{:8.2} ms  a second with a change and no query",
        percentile(&mut idle, 50)
    );
    Ok(())
}

/// Prints the rate and the latency of a writer with and without monitoring clients.
fn print_pairs(server: &MeasuredServer, writer: &mut ZoneClient, pairs: u16) -> Result<()> {
    let mut latencies = [Vec::new(), Vec::new()];
    let mut ratios = Vec::new();
    for pair in 0..pairs {
        let mut rates = [0.0; 2];
        // The order alternates, so that a drift favours neither side.
        for is_monitored in [pair % 2 == 0, pair % 2 != 0] {
            let times = turn(server, writer, is_monitored)?;
            let side = usize::from(is_monitored);
            rates[side] = rate(&times);
            latencies[side].extend(times);
        }
        ratios.push(rates[1] / rates[0]);
    }
    for (name, times) in ["alone", "with monitoring clients"]
        .iter()
        .zip(&mut latencies)
    {
        let [median, high, max] = [50, 99, 100].map(|percent| percentile(times, percent));
        let rate = rate(times);
        println!(
            "writer {name}: {rate:.0}/s, p50 {median:.2} ms, p99 {high:.2} ms, max {max:.1} ms"
        );
    }
    let [low, median, high] = [25, 50, 75].map(|percent| percentile(&mut ratios, percent));
    println!(
        "rate with monitoring clients / alone, {pairs} pairs: {median:.3} (quartiles {low:.3}, {high:.3})"
    );
    Ok(())
}

/// Writes for one turn. Returns the latencies in milliseconds.
fn turn(server: &MeasuredServer, writer: &mut ZoneClient, is_monitored: bool) -> Result<Vec<f64>> {
    let (streams, queries) = if is_monitored {
        (STREAMS, &QUERIES[..])
    } else {
        (0, &[][..])
    };
    let _streams = (0..streams)
        .map(|_| server.request("/live"))
        .collect::<Result<Vec<_>>>()?;
    // The server closes the streams of the turn before.
    sleep(TURN / 10);
    scope(|scope| {
        let monitoring = scope.spawn(|| {
            queries.iter().try_for_each(|query| {
                sleep(TURN / 9);
                server.query(query)
            })
        });
        let end = Instant::now() + TURN;
        let mut times = Vec::new();
        while times.is_empty() || Instant::now() < end {
            let start = Instant::now();
            writer.change_route()?;
            times.push(start.elapsed().as_secs_f64() * 1000.0);
        }
        monitoring
            .join()
            .map_err(|_| anyhow!("a monitoring client has failed"))??;
        Ok(times)
    })
}

/// Returns the transactions per second from their latencies.
fn rate(times: &[f64]) -> f64 {
    1000.0 * times.len() as f64 / times.iter().sum::<f64>()
}

fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[((values.len() - 1) * percent + 50) / 100]
}
