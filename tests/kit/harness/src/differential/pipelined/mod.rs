//! Several clients that send requests at the same time, without waiting for replies.
//!
//! The order of execution is up to the server, so two servers need not reply alike. Each has to keep these invariants:
//!
//! - Every request gets one reply, without the help of a later request or an inactivity probe.
//! - A transaction ends when its `wait`s are satisfied, or at the timeout of the one that blocks it, and not before.
//! - A read sees the earlier writes of its client. Every acknowledged write is executed once.
//! - A client gets `locked` only for a lock that it has requested, and `stolen` only for one that it owns.
//! - When all requests are answered, a client owns the lock exactly if its last message about the lock says so.
//!
//! `burst` creates the requests of one round, and `session` sends them and checks the messages.

mod burst;
mod session;

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, Result, anyhow, ensure};
use fastrand::Rng;
use serde_json::json;

use crate::client::Client;
use crate::ports::free_port;
use crate::programs::Program;
use crate::server::{Options, Server, Source};
use crate::wait::wait_for;
use session::Session;

const CLIENTS: usize = 4;
/// Number of rows of the table `Large`. It is enough for ovn-ic-db to scan them on another thread.
const LARGE_ROWS: usize = 3000;
const SCHEMA: &str = r#"{"name":"d","version":"1.0.0","tables":{
    "Root":{"isRoot":true,"columns":{"remote":{"type":{"key":{"type":"uuid","refTable":"Remote"}}}}},
    "Remote":{"columns":{"target":{"type":"string"},
        "inactivity_probe":{"type":{"key":"integer","min":0,"max":1}}}},
    "Large":{"isRoot":true,"columns":{"n":{"type":"integer"}}},
    "Client":{"isRoot":true,"columns":{
        "number":{"type":"integer"},"round":{"type":"integer"},"writes":{"type":"integer"}}}}}"#;

/// Runs rounds of random requests on a new server.
///
/// # Errors
/// If the server violates an invariant, or does not start.
pub fn run(program: Program, seed: u64, rounds: u64) -> Result<()> {
    let (server, address) = start(program)?;
    let mut random = Rng::with_seed(seed);
    let mut sessions = Vec::new();
    for number in 0..CLIENTS {
        let client = wait_for("the remote", || Ok(Client::tcp(address).ok()))?;
        sessions.push(Session::start(client, number, random.fork())?);
    }
    for round in 1..=rounds {
        play_round(&mut sessions, round)
            .with_context(|| format!("{program:?}, seed {seed}, round {round}"))
            .with_context(|| server.said())?;
    }
    Ok(())
}

/// Starts a server with a TCP remote that has no inactivity probes, as their timer would wake a session that hangs.
fn start(program: Program) -> Result<(Server, SocketAddr)> {
    let options = Options {
        arguments: vec!["--remote=db:d,Root,remote".into()],
        ..Options::default()
    };
    let server = Server::start(program, &Source::SchemaText(SCHEMA.into()), &options)?;
    let port = free_port()?;
    let remote = json!({"target": format!("ptcp:{port}:127.0.0.1"), "inactivity_probe": 0});
    let mut operations = vec![
        json!({"op": "insert", "table": "Remote", "row": remote, "uuid-name": "r"}),
        json!({"op": "insert", "table": "Root", "row": {"remote": ["named-uuid", "r"]}}),
    ];
    let row = json!({"op": "insert", "table": "Large", "row": {}});
    operations.extend(std::iter::repeat_n(row, LARGE_ROWS));
    server.client()?.transact("d", &operations)?;
    Ok((server, (Ipv4Addr::LOCALHOST, port).into()))
}

fn play_round(sessions: &mut [Session], round: u64) -> Result<()> {
    std::thread::scope(|scope| {
        let sessions = sessions.iter_mut();
        let threads: Vec<_> = sessions
            .map(|it| scope.spawn(move || it.play(round)))
            .collect();
        let mut results = threads.into_iter().map(|thread| thread.join());
        results.try_for_each(|result| result.map_err(|_| anyhow!("a client has panicked"))?)
    })?;
    let mut owners = 0;
    for session in &mut *sessions {
        owners += usize::from(session.check_at_rest()?);
    }
    ensure!(owners <= 1, "{owners} clients own the lock");
    let is_awaited = sessions.iter().any(Session::waits_for_lock);
    ensure!(owners == 1 || !is_awaited, "a client waits for a free lock");
    Ok(())
}
