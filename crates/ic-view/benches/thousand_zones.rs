//! Prints what a server spends on the view of 1,000 zones with 200 subnets each.

use std::hint::black_box;
use std::time::Instant;

use ic_view::clients::Session;
use ic_view::input::{Commit, Origin, Row, RowChange, RowId};
use ic_view::observer::Observer;
use ic_view::page;

const ZONES: u64 = 1000;
const SUBNETS: u64 = 200;
const ROUNDS: u64 = 101;
/// When the zones are read, in milliseconds. Each round is a second later.
const START: u64 = 1_000_000;

fn zone_id(zone: u64) -> RowId {
    RowId::from(zone + 1) << 64
}

fn route(zone: u64, subnet: u64) -> RowChange {
    let row = Row::Route {
        names_router: None,
        origin: "connected".to_owned(),
        zone: Some(zone_id(zone)),
        switch: "ts".to_owned(),
        table: String::new(),
        prefix: format!("10.{}.{}.{subnet}/32", zone / 250, zone % 250),
        next_hop: "169.254.100.1".to_owned(),
    };
    (zone_id(zone) + RowId::from(subnet) + 1, Some(row))
}

/// Prints the median time of a step, in milliseconds.
fn report(what: &str, mut times: Vec<f64>) {
    times.sort_by(f64::total_cmp);
    println!("{:>9.3} ms  {what}", times[times.len() / 2]);
}

fn timed(times: &mut Vec<f64>, step: impl FnOnce()) {
    let start = Instant::now();
    step();
    times.push(start.elapsed().as_secs_f64() * 1000.0);
}

fn main() {
    let rows = (0..ZONES).flat_map(|zone| {
        let name = format!("az{zone}");
        let first = (zone_id(zone), Some(Row::Zone { name }));
        std::iter::once(first).chain((0..SUBNETS).map(move |subnet| route(zone, subnet)))
    });
    let mut observer = Observer::new("192.0.2.1".to_owned());
    let (mut load, mut first) = (Vec::new(), Vec::new());
    let commit = Commit {
        time: START,
        origin: None,
        rows: rows.collect(),
    };
    timed(&mut load, || observer.commit(commit));
    timed(&mut first, || drop(observer.tick(START)));
    report("reading all rows", load);
    report("the first look", first);

    let host = |session| format!("10.0.{}.{}", session / 250, session % 250);
    let sessions = (0..ZONES).map(|id| Session {
        id,
        host: host(id),
        since: START,
        ..Session::default()
    });
    observer.sessions(START, sessions.collect());
    let [mut quiet, mut change, mut view, mut html] = [const { Vec::new() }; 4];
    for round in 1..=ROUNDS {
        let now = START + 2000 * round;
        timed(&mut quiet, || drop(observer.tick(now)));
        observer.commit(Commit {
            time: now,
            origin: Some(Origin {
                session: round,
                host: host(round),
            }),
            rows: vec![route(round, SUBNETS)],
        });
        timed(&mut change, || drop(observer.tick(now + 1000)));
        timed(&mut view, || drop(black_box(observer.view(now + 1000))));
        let seen = observer.view(now + 1000);
        timed(&mut html, || drop(black_box(page::render(&seen))));
    }
    report("a look without changes", quiet);
    report("a look after a change", change);
    report("the view", view);
    report("the page", html);
}
