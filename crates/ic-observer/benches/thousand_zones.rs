//! Measures how long a server takes to build the view of 1,000 zones with 200 subnets each.

use std::hint::black_box;
use std::time::Instant;

use ic_observer::observer::Observer;
use ic_observer::reports::clients::Session;
use ic_observer::reports::member::{Commit, Origin};
use ic_rows::row::{Row, RowChange, RowId};
use ic_view::view::Platform;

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
        next_hop: format!("169.254.{}.{}", zone / 250, zone % 250 + 1),
    };
    (zone_id(zone) + RowId::from(subnet) + 1, Some(row))
}

/// Returns the port of a zone. Another `key` makes it another row.
fn port(zone: u64, key: u64) -> RowChange {
    let (high, low) = (zone / 250, zone % 250 + 1);
    let row = Row::Port {
        zone: Some(zone_id(zone)),
        name: format!("ts-az{zone}"),
        switch: "ts".to_owned(),
        kind: None,
        gateway: Some(format!("gw{zone}")),
        address: format!("02:00:00:00:{high:02x}:{low:02x} 169.254.{high}.{low}/16"),
        key: key as i64,
        router: format!("router{zone}"),
    };
    (zone_id(zone) + 1000, Some(row))
}

fn zone_rows(zone: u64) -> impl Iterator<Item = RowChange> {
    let id = zone_id(zone);
    let gateway = Row::Gateway {
        zone: Some(id),
        chassis: format!("gw{zone}"),
        host: format!("node{zone}"),
        tunnels: vec![id + 1002],
    };
    let tunnel = Row::Tunnel {
        kind: "geneve".to_owned(),
        address: format!("172.16.{}.{}", zone / 250, zone % 250),
        udp_port: None,
    };
    let name = format!("az{zone}");
    let rows = [
        (id, Some(Row::Zone { name })),
        port(zone, zone),
        (id + 1001, Some(gateway)),
        (id + 1002, Some(tunnel)),
    ];
    rows.into_iter()
        .chain((0..SUBNETS).map(move |subnet| route(zone, subnet)))
}

fn switch_rows() -> [RowChange; 2] {
    let switch = Row::Switch {
        name: "ts".to_owned(),
        is_router: false,
        subnets: "169.254.0.0/16".to_owned(),
        platform: Platform::KubeOvn,
    };
    let datapath = Row::Datapath {
        switch: "ts".to_owned(),
        key: 1,
        is_router: false,
        owner: None,
    };
    [(1, Some(switch)), (2, Some(datapath))]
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
    let rows = (0..ZONES).flat_map(zone_rows).chain(switch_rows());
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
        timed(&mut html, || drop(black_box(ic_page::render(&seen))));
    }
    let [mut addresses, mut zones, mut ports] = [const { Vec::new() }; 3];
    for round in 1..=ROUNDS {
        let now = START + 2000 * (ROUNDS + round);
        let mut trace =
            |from, to| assert!(observer.trace(now, from, to).is_ok_and(|it| it.has_path));
        timed(&mut addresses, || trace("10.0.1.1", "10.3.200.7"));
        timed(&mut zones, || trace("az1", "az950"));
        let rows = vec![port(round, ZONES + round)];
        observer.commit(Commit {
            time: now,
            origin: None,
            rows,
        });
        timed(&mut ports, || drop(observer.tick(now)));
    }
    report("a trace between addresses", addresses);
    report("a trace between zones", zones);
    report("a look after a changed port", ports);
    report("a look without changes", quiet);
    report("a look after a changed route", change);
    report("the view", view);
    report("the page", html);
}
