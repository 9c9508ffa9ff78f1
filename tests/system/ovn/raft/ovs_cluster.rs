//! Operations on clusters of `ovsdb-server` whose leader changes only when a test asks for it.

use std::ops::Range;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use ovsdb::Uuid;
use ovsdb_fixtures::raft::files::SCHEMA;
use ovsdb_fixtures::raft::transport::reserve;
use serde_json::json;
use test_harness::programs::Program::OvsdbServer;
use test_harness::server::{Members, Options, Server, Source};
use test_harness::wait::{eventually, wait_for};

/// Name of the database in [`SCHEMA`].
pub const DATABASE: &str = "d";
/// Election timer in milliseconds that does not expire during a test. It also delays the inactivity probes.
pub const LONG_TIMER: u64 = 200_000;

pub fn raft_address(ip: &str) -> String {
    format!("tcp:{}", reserve(ip))
}

/// Returns options with which a server logs each message.
fn verbose() -> Options {
    Options {
        arguments: vec!["-vjsonrpc:file:dbg".into(), "-vraft:file:dbg".into()],
        ..Options::default()
    }
}

/// Starts a server on an existing file.
pub fn serve(file: &Path) -> Server {
    let source = Source::File(file.to_owned());
    Server::start(OvsdbServer, &source, &Options::default()).unwrap()
}

/// Starts one member for each IP address. The first one is the leader.
pub fn start(ips: &[&str]) -> Members {
    let timer = LONG_TIMER.try_into().unwrap();
    let mut members = Members::new(SCHEMA).unwrap().with_election_timer(timer);
    members
        .add(OvsdbServer, &raft_address(ips[0]), &verbose())
        .unwrap();
    settle(members.iter());
    for ip in &ips[1..] {
        add(&mut members, ip);
    }
    members
}

/// Adds a member, and waits until it has caught up.
pub fn add(members: &mut Members, ip: &str) {
    let leader = members.address(members.leader().unwrap()).to_owned();
    members
        .add_through(OvsdbServer, &raft_address(ip), &[leader], &verbose())
        .unwrap();
    settle(members.iter());
}

fn line<'a>(status: &'a str, title: &str) -> Result<&'a str> {
    let found = status.lines().find_map(|line| line.strip_prefix(title));
    found.with_context(|| format!("no {title:?} in {status}"))
}

/// Waits until these servers are the only members, have one leader, and have applied the same entries.
#[track_caller]
pub fn settle<'a>(servers: impl IntoIterator<Item = &'a Server>) {
    let servers: Vec<_> = servers.into_iter().collect();
    let settled = eventually(|| {
        let (mut ends, mut leaders) = (Vec::new(), 0);
        for server in &servers {
            let status = server.control("cluster/status", &[DATABASE])?;
            ensure!(
                line(&status, "Status: ")? == "cluster member"
                    && line(&status, "Entries not yet committed: ")? == "0"
                    && line(&status, "Entries not yet applied: ")? == "0"
                    && status.matches(" at tcp:").count() == servers.len(),
                "{status}"
            );
            let (_, end) = line(&status, "Log: ")?
                .split_once(", ")
                .context("a range")?;
            ends.push(end.to_owned());
            leaders += usize::from(line(&status, "Role: ")? == "leader");
        }
        ends.dedup();
        ensure!(
            leaders == 1 && ends.len() == 1,
            "{leaders} leaders, logs end at {ends:?}"
        );
        Ok(())
    });
    settled.unwrap();
}

/// Sets a short election timer, so that an election can happen at any time from now on. Also inserts `row`, because a
/// follower restarts its timer only with the next message.
pub fn shorten_timer(servers: &[Server], leader: usize, milliseconds: u64, row: u32) {
    let arguments = [DATABASE, &milliseconds.to_string()];
    servers[leader]
        .control("cluster/change-election-timer", &arguments)
        .unwrap();
    settle(servers);
    insert(&servers[leader], row..row + 1);
    settle(servers);
}

/// Inserts numbered rows, in one transaction each.
#[track_caller]
pub fn insert(server: &Server, numbers: Range<u32>) {
    for n in numbers {
        // An election can hide the result of a transaction. With a fixed UUID it is safe to repeat.
        let row = json!({"n": n, "s": format!("row {n}")});
        let insert = [json!({"op": "insert", "table": "t", "uuid": Uuid::new_v4(), "row": row})];
        let inserted = eventually(|| {
            let results = server.client()?.transact(DATABASE, &insert)?;
            let error = results.iter().find_map(|result| result.get("error"));
            ensure!(error.is_none_or(|it| it == "duplicate uuid"), "{results:?}");
            Ok(())
        });
        inserted.unwrap();
    }
}

/// Returns the reply to `cluster/sid` or `cluster/cid`.
pub fn id_of(server: &Server, command: &str) -> Uuid {
    let text = server.control(command, &[DATABASE]).unwrap();
    text.trim().parse().expect("a UUID")
}

/// Stops a server with the `exit` command. Unlike a signal, this lets a leader transfer its leadership.
pub fn exit(server: &mut Server) {
    // The server may exit before it has sent the reply.
    let _ = server.control("exit", &[]);
    wait_for("the server's exit", || server.ended()).unwrap();
    server.kill9();
}
