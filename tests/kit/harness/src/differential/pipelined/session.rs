//! One client: it sends its requests, and checks each message that it receives.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;
use serde_json::{Value, json};

use super::burst::{self, LOCK, Request, TIMEOUT};
use crate::client::Client;

/// Maximum pause before a packet, in microseconds. It is about the time of a sync.
const MAX_PAUSE: u64 = 1500;

/// What the messages so far say about the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LockState {
    NotRequested,
    Waiting,
    Owned,
    /// The client had stolen the lock, and another one has stolen it.
    Lost,
}

/// A request without a reply.
#[derive(Debug)]
struct Sent {
    request: Request,
    /// Number of the client's writes before this request.
    writes: u64,
    time: Instant,
}

/// A client with its connection.
pub struct Session {
    client: Client,
    number: usize,
    random: Rng,
    /// The requests without a reply, by their IDs.
    sent: BTreeMap<u64, Sent>,
    last_id: u64,
    writes: u64,
    lock: LockState,
    has_stolen: bool,
    /// The replies and notifications of this round, for error messages.
    received: Vec<String>,
}

impl Session {
    /// Inserts the client's row.
    pub fn start(mut client: Client, number: usize, random: Rng) -> Result<Session> {
        let insert = json!({"op": "insert", "table": "Client", "row": {"number": number}});
        client.transact("d", &[insert])?;
        Ok(Session {
            client,
            number,
            random,
            sent: BTreeMap::new(),
            // The IDs of `Client::call` are small.
            last_id: 1 << 32,
            writes: 0,
            lock: LockState::NotRequested,
            has_stolen: false,
            received: Vec::new(),
        })
    }

    /// Sends the requests of a round, and receives their replies.
    pub fn play(&mut self, round: u64) -> Result<()> {
        self.received.clear();
        let has_requested_lock = self.lock != LockState::NotRequested;
        let packets = burst::random(&mut self.random, round, has_requested_lock);
        let texts: Vec<String> = packets.iter().map(|it| self.encode(it, round)).collect();
        for text in texts {
            std::thread::sleep(Duration::from_micros(self.random.u64(..MAX_PAUSE)));
            self.client.send_bytes(text.as_bytes())?;
        }
        while !self.sent.is_empty() {
            let handled = self.client.receive().and_then(|it| self.handle(&it));
            handled.with_context(|| format!("sent {packets:?}; {}", self.describe()))?;
        }
        Ok(())
    }

    /// Compares what the client believes with the server's state, while no client has a request in flight. Returns
    /// whether the client owns the lock.
    pub fn check_at_rest(&mut self) -> Result<bool> {
        let read = json!({"op": "select", "table": "Client", "columns": ["writes"],
            "where": [["number", "==", self.number]]});
        let assert = json!({"op": "assert", "lock": LOCK});
        let results = self.client.transact("d", &[read, assert])?;
        for notification in self.client.notifications() {
            self.handle(&notification)
                .with_context(|| self.describe())?;
        }
        let writes = &results[0]["rows"][0]["writes"];
        ensure!(*writes == self.writes, "{writes} of {} writes", self.writes);
        let is_owner = results[1] == json!({});
        ensure!(
            is_owner == (self.lock == LockState::Owned),
            "the lock is {:?}, but the result of assert is {}; {}",
            self.lock,
            results[1],
            self.describe()
        );
        Ok(is_owner)
    }

    /// Returns whether the client is in the lock's queue.
    pub fn waits_for_lock(&self) -> bool {
        self.lock == LockState::Waiting
    }

    fn describe(&self) -> String {
        let open: Vec<_> = self.sent.values().map(|sent| sent.request).collect();
        let (number, received) = (self.number, &self.received);
        format!("client {number} has received {received:?}, and no reply to {open:?}")
    }

    fn encode(&mut self, packet: &[Request], round: u64) -> String {
        let mut text = String::new();
        for &request in packet {
            self.last_id += 1;
            let (writes, time) = (self.writes, Instant::now());
            let sent = Sent {
                request,
                writes,
                time,
            };
            self.sent.insert(self.last_id, sent);
            self.writes += u64::from(request == Request::Write);
            let (method, params) = request.message(self.number, round);
            let id = self.last_id;
            text += &format!(r#"{{"id":{id},"method":"{method}","params":{params}}}"#);
        }
        text
    }

    fn handle(&mut self, message: &Value) -> Result<()> {
        if let Some(method) = message["method"].as_str() {
            self.received.push(method.to_owned());
            self.lock = match (method, self.lock) {
                // An owner is notified again when a client leaves the queue.
                ("locked", LockState::Waiting | LockState::Owned) => LockState::Owned,
                ("stolen", LockState::Owned) if self.has_stolen => LockState::Lost,
                ("stolen", LockState::Owned) => LockState::Waiting,
                (_, state) => bail!("{method} while the lock is {state:?}"),
            };
            return Ok(());
        }
        let sent = message["id"].as_u64().and_then(|id| self.sent.remove(&id));
        let sent = sent.with_context(|| format!("a reply without a request: {message}"))?;
        let result = &message["result"];
        let summary = format!("{:?}: {:.80}", sent.request, result.to_string());
        self.received.push(summary);
        let is_right = match sent.request {
            Request::Write => *result == json!([{"count": 1}, {}]),
            Request::Read(_) => *result == json!([{"rows": [{"writes": sent.writes}]}]),
            Request::Scan(scans) => *result == json!(vec![json!({"rows": []}); scans]),
            Request::Echo => *result == json!([]),
            Request::EndRound => *result == json!([{"count": 1}]),
            Request::Wait(_) => *result == json!([{}]),
            Request::WaitTwice(..) => {
                // A server may count in whole milliseconds.
                let is_due = sent.time.elapsed() + Duration::from_millis(1) >= TIMEOUT;
                result[0] == json!({}) && result[1]["error"] == "timed out" && is_due
            }
            Request::Unlock => {
                self.lock = LockState::NotRequested;
                *result == json!({})
            }
            Request::Lock | Request::Steal => {
                self.has_stolen = sent.request == Request::Steal;
                self.lock = if result["locked"] == true {
                    LockState::Owned
                } else {
                    LockState::Waiting
                };
                result["locked"] == true || result["locked"] == false && !self.has_stolen
            }
        };
        ensure!(is_right, "wrong reply, with error {}", message["error"]);
        Ok(())
    }
}
