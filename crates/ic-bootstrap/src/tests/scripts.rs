//! Runs the scripts in `testdata/bootstrap`.
//!
//! `node VARIABLES...` starts a node: `NODE_IPS=A,B LOCAL_IP=A LEADER_IP=B`, and the state of its file:
//! `file=standalone`, `joining`, `left` or `damaged`, and `data=northbound`, `zones` or `both`.
//! Each line `SECONDS EVENT` is an event:
//!
//! | Event | |
//! |---|---|
//! | `connected A`, `disconnected A` | a connection is open, the last one was closed |
//! | `refused A`, `silent A` | a connection attempt was refused, or timed out |
//! | `reports A FACT...` | the report of an ovn-ic-db node; `cluster=ID` stands for the message's head |
//! | `member A ID`, `calls A` | the hello of an `ovsdb-server` member, and the request of one that joins |
//! | `sends A ID`, `evidence A` | another message of a member, and a failed TLS handshake |
//! | `serving A=DATA...` | these nodes have standalone servers; also `A=none`, `A=closed` and `A=pending` |
//! | `tick` | time has passed |
//!
//! The indented lines after an event are the new decision and, after `reports`, the new report. `UPDATE_EXPECT=1` replaces
//! them by the node's present output.

use std::time::{Duration, Instant};

use ovsdb_net::address::Host;
use ovsdb_raft::wire::Announcement;
use uuid::Uuid;

use crate::{
    Bootstrap, BootstrapEvent, ClusterNodes, Decision, LocalFileState, NodeReport, PeerState,
    StandaloneData, StandaloneServer, lineage,
};

#[test]
fn decisions_match_scripts() {
    let start = Instant::now();
    let mut node: Option<Bootstrap> = None;
    ovsdb_testkit::check_directory(
        concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/bootstrap"),
        |line| {
            let words = line.0.split_whitespace().skip(1);
            if line.word(0) == "node" {
                let started = node.insert(start_node(words, start));
                return output(Some(started.decision()), Some(&started.report()));
            }
            let now = start + Duration::from_secs_f64(line.word(0).parse().expect(line.0));
            let update = node
                .as_mut()
                .expect("a node first")
                .handle(event(words), now);
            output(update.decision.as_ref(), update.report.as_ref())
        },
    );
}

fn output(decision: Option<&Decision>, report: Option<&NodeReport>) -> Vec<String> {
    let report = report.map(|report| {
        let announcement = report.announce(Announcement::new([])).to_string();
        let facts = announcement.split_once(' ').map_or("", |(_, facts)| facts);
        format!("reports {facts}")
    });
    decision
        .map(Decision::to_string)
        .into_iter()
        .chain(report)
        .collect()
}

fn start_node<'a>(words: impl Iterator<Item = &'a str>, now: Instant) -> Bootstrap {
    let pairs: Vec<(&str, &str)> = words.filter_map(|word| word.split_once('=')).collect();
    let value = |name: &str| {
        let pair = pairs.iter().find(|(known, _)| *known == name);
        pair.map(|(_, value)| *value)
    };
    let file = match value("file") {
        None => LocalFileState::Missing,
        Some("standalone") => LocalFileState::Standalone,
        Some("joining") => LocalFileState::Joining,
        Some("left") => LocalFileState::Left,
        Some("damaged") => LocalFileState::Damaged,
        Some(other) => panic!("{other}"),
    };
    let all = value("NODE_IPS").expect("NODE_IPS").split(',');
    let nodes = ClusterNodes {
        own: address(value("LOCAL_IP").expect("LOCAL_IP")),
        all: all.map(address).collect(),
        leader: value("LEADER_IP").map(address),
    };
    let data = data(value("data").unwrap_or("none"));
    Bootstrap::new(&nodes, file, data, &[], now)
}

fn data(word: &str) -> StandaloneData {
    match word {
        "none" => StandaloneData::None,
        "zones" => StandaloneData::Zones,
        "northbound" => StandaloneData::Northbound,
        "both" => StandaloneData::Both,
        other => panic!("{other}"),
    }
}

fn standalone_server(word: &str) -> (Host, StandaloneServer) {
    let (node, state) = word.split_once('=').expect("NODE=DATA");
    let server = match state {
        "pending" => StandaloneServer::Pending,
        "closed" => StandaloneServer::Closed,
        _ => StandaloneServer::Has(data(state)),
    };
    (address(node), server)
}

fn address(text: &str) -> Host {
    Host::parse(text).expect("an address")
}

fn event<'a>(mut words: impl Iterator<Item = &'a str>) -> BootstrapEvent {
    let what = words.next().expect("an event");
    if what == "tick" {
        return BootstrapEvent::Tick;
    }
    if what == "serving" {
        return BootstrapEvent::Serving(words.map(standalone_server).collect());
    }
    let node = address(words.next().expect("a node"));
    let unreachable = |refused| BootstrapEvent::Unreachable {
        node: node.clone(),
        refused,
    };
    let reported = |report, incoming| BootstrapEvent::Reported {
        node: node.clone(),
        report,
        incoming,
    };
    let of_ovsdb_server = NodeReport::of_ovsdb_server;
    match what {
        "refused" => unreachable(true),
        "silent" => unreachable(false),
        "connected" => BootstrapEvent::Connected(node),
        "disconnected" => BootstrapEvent::Disconnected(node),
        "closes" => BootstrapEvent::ClosesConnections(node),
        "evidence" | "sends" => BootstrapEvent::BehavesAsMember {
            node,
            cluster: words.next().map(cluster),
            connected: what == "sends",
        },
        "calls" => reported(of_ovsdb_server(PeerState::Nothing), true),
        "member" => {
            let state = PeerState::member_without_report(words.next().map(cluster));
            reported(of_ovsdb_server(state), false)
        }
        "reports" => {
            let facts: Vec<&str> = words.collect();
            let text = format!("ovn-ic-db/1 {}", facts.join(" "));
            let announcement = Announcement::parse(&text).expect("an announcement");
            let cluster = announcement.fact("cluster").map(cluster);
            reported(NodeReport::parse(&announcement, cluster), false)
        }
        other => panic!("{other}"),
    }
}

/// Returns the id of a cluster, which scripts name by a number, or `old` and `recovered`.
fn cluster(number: &str) -> Uuid {
    let old = uuid::uuid!("11111111-1111-4111-8111-111111111111");
    match number {
        "old" => return old,
        "recovered" => return lineage::successor(old, Uuid::max()),
        _ => {}
    }
    Uuid::from_u128(number.parse().expect("a number"))
}
