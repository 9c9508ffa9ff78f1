//! Measures commits and commands in clusters whose members are at different sites. All use the northbound database.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::network::slow::Pace;
use test_harness::cluster::status::error_in;
use test_harness::cluster::{Cluster, Kind, Options, Variables, Wiring, run};
use test_harness::packets::in_parallel;
use test_harness::world::interconnect::Side;

use crate::site_figures::{Links, Load, Site, SiteFigures, Times};

const SIDE: Side = Side::Northbound;
const DATABASE: &str = "OVN_IC_Northbound";

/// The number of the node that stands for a site without a member. It never runs a server.
pub const FOURTH_SITE: usize = 3;
/// The election timer of Kube-OVN, and the default of ovn-ic-db, in milliseconds.
const TIMER: u32 = 5000;
/// Number of writers in [`Load::EightWriters`]. Each has a transit switch of its own.
const WRITERS: u64 = 8;
/// Time in which TCP adapts to the links, before the first measurement.
const WARM_UP_TIME: Duration = Duration::from_secs(3);
/// Duration of each load of writers.
const WRITING_TIME: Duration = Duration::from_secs(10);
/// Duration of each load of commands, which are slower and vary more.
const COMMAND_TIME: Duration = Duration::from_secs(25);
/// Bound of a client's pause before each request, in milliseconds.
const MAX_PAUSE: u64 = 50;

/// Measures each column of the table once, on both kinds of links. The clusters run side by side, as they mostly wait
/// for the network.
///
/// # Errors
/// If a thread panics. A cluster that fails is printed and counted.
pub fn measure_sites(second: Kind, figures: &mut [SiteFigures; 3]) -> Result<()> {
    let columns = [(Kind::OvsdbServer, false), (second, true), (second, false)];
    let jobs = [0, 1, 2].map(|column| Links::ALL.map(|links| (column, links)));
    let outcomes = in_parallel(jobs.as_flattened(), |&(column, links)| {
        let (kind, hands_over) = columns[column];
        let outcome = run(&options(kind, hands_over), |it| measure(it, links));
        Ok((column, links, outcome))
    })?;
    for (column, links, outcome) in outcomes {
        match outcome {
            Ok(measurements) => figures[column].add(links, measurements),
            Err(error) => {
                eprintln!("sites, {links:?}, {:?}: {error:#}", columns[column].0);
                figures[column].failures += 1;
            }
        }
    }
    Ok(())
}

/// Returns the options of a cluster of three, in a network with a fourth site.
pub fn options(kind: Kind, hands_over: bool) -> Options {
    Options {
        election_timer: Some(TIMER),
        spare: 1,
        variables: Variables::new(move |_, _| {
            vec![("OVN_IC_DB_HAND_OVER".to_owned(), hands_over.to_string())]
        }),
        ..Options::three(kind, Wiring::Namespaces)
    }
}

fn pace(links: Links) -> Pace {
    match links {
        Links::Distant => Pace {
            delay: Duration::from_millis(40),
            ..Pace::default()
        },
        Links::Lossy => Pace {
            losses: 100,
            ..Pace::default()
        },
    }
}

fn measure(cluster: &Cluster, links: Links) -> Result<Vec<(Load, Times)>> {
    let leader = cluster.wait_for_leader(SIDE, |_| true)?;
    let follower = (leader + 1) % cluster.size();
    let switches = (0..WRITERS).map(|writer| json!({"name": format!("s{writer}")}));
    cluster.insert_unique(SIDE, "Transit_Switch", &switches.collect::<Vec<_>>())?;
    let term = cluster.status(leader, SIDE)?.term;
    let network = cluster.network().links()?;
    network.start_slow_links()?;
    network.slow_down(pace(links))?;
    commits(cluster, leader, WRITERS, WARM_UP_TIME)?;
    let writes = |writers| commits(cluster, leader, writers, WRITING_TIME);
    let node_at = |site| match site {
        Site::Leader => leader,
        Site::Follower => follower,
        Site::Fourth => FOURTH_SITE,
    };
    let mut measurements = Vec::new();
    for &(load, _) in links.loads() {
        let times = match load {
            Load::OneWriter => writes(1),
            Load::EightWriters => writes(WRITERS),
            Load::Set(site) => commands(cluster, node_at(site), |number| {
                format!("set Transit_Switch s0 external_ids:{site:?}={number}")
            }),
            Load::List(site) => commands(cluster, node_at(site), |_| "ts-list".to_owned()),
        };
        measurements.push((load, times?));
    }
    ensure!(
        cluster.status(leader, SIDE)?.term == term,
        "an election has spoiled the measurement"
    );
    Ok(measurements)
}

/// Measures the commits of writers at a node's Unix socket.
fn commits(cluster: &Cluster, node: usize, writers: u64, duration: Duration) -> Result<Times> {
    let socket = cluster.node(node).socket(SIDE);
    let times = in_parallel(&Vec::from_iter(0..writers), |&writer| {
        let mut client = Client::unix(&socket)?;
        repeat(writer, duration, |number| {
            let update = json!({"op": "update", "table": "Transit_Switch",
                "where": [["name", "==", format!("s{writer}")]],
                "row": {"external_ids": ["map", [["n", number.to_string()]]]}});
            let results = client.transact(DATABASE, &[update])?;
            Ok(error_in(&results).is_none() && results[0]["count"] == 1)
        })
    })?;
    Ok(times.concat())
}

/// Returns the addresses of all members, without the fourth site's.
pub fn member_remotes(cluster: &Cluster, side: Side) -> String {
    let remotes = cluster.remotes(side);
    Vec::from_iter(remotes.split(',').take(cluster.size())).join(",")
}

/// Measures commands that have all addresses and run at a node's site. `words` returns those of the numbered command.
fn commands(cluster: &Cluster, node: usize, words: impl Fn(u64) -> String) -> Result<Times> {
    let site = cluster.network().links()?.node(node);
    let remotes = format!("--db={}", member_remotes(cluster, SIDE));
    repeat(0, COMMAND_TIME, |number| {
        let mut command = site.command("ovn-ic-nbctl");
        command.args(["--timeout=20", &remotes]);
        command.args(words(number).split(' '));
        Ok(command.output()?.status.success())
    })
}

/// Repeats a client's request, which gets its number and returns whether it has succeeded.
fn repeat(
    client: u64,
    duration: Duration,
    mut request: impl FnMut(u64) -> Result<bool>,
) -> Result<Times> {
    let (end, mut times) = (Instant::now() + duration, Vec::new());
    for number in (0..).take_while(|_| Instant::now() < end) {
        // Without uneven pauses, the writers would fall into step and share their round trips, which zones do not.
        let pause = (number * 37 + client * 11) % MAX_PAUSE;
        sleep(Duration::from_millis(pause));
        let start = Instant::now();
        times.push(request(number)?.then(|| start.elapsed()));
    }
    Ok(times)
}
