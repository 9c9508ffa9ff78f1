//! The random requests of one client in one round, and what their replies must be.

use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};

use super::CLIENTS;

/// The name of the lock that all clients compete for.
pub const LOCK: &str = "l";
/// Timeout of the `wait` that is never satisfied.
pub const TIMEOUT: Duration = Duration::from_millis(10);
/// Maximum number of clauses of a read. The longer a session is busy with it, the more happens meanwhile.
const MAX_CLAUSES: usize = 3000;
/// Maximum number of scans of a request.
const MAX_SCANS: usize = 20;

/// A request, by what its reply must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Counts a write in the client's row, durably.
    Write,
    /// Reads the client's row, with this number of needless clauses.
    Read(usize),
    /// Scans a large table this number of times. A server may serve other clients meanwhile.
    Scan(usize),
    Lock,
    Steal,
    Unlock,
    Echo,
    /// Waits until a client has sent all its requests of the round.
    Wait(usize),
    /// Waits likewise, with this timeout in milliseconds if any, and then in vain for [`TIMEOUT`].
    WaitTwice(usize, Option<u64>),
    /// Shows that the client has sent all its requests of the round.
    EndRound,
}

impl Request {
    /// Returns the method and the text of the parameters.
    pub fn message(self, client: usize, round: u64) -> (&'static str, String) {
        let row_of = |client: usize| json!([["number", "==", client]]);
        let wait = |client: usize, timeout: Option<u64>| {
            let mut wait = json!({"op": "wait", "table": "Client", "where": row_of(client),
                "columns": ["round"], "until": "==", "rows": [{"round": round}]});
            if let Some(timeout) = timeout {
                wait["timeout"] = timeout.into();
            }
            wait
        };
        let operations = match self {
            Request::Lock => return ("lock", json!([LOCK]).to_string()),
            Request::Steal => return ("steal", json!([LOCK]).to_string()),
            Request::Unlock => return ("unlock", json!([LOCK]).to_string()),
            Request::Echo => return ("echo", "[]".to_owned()),
            Request::Write => vec![
                json!({"op": "mutate", "table": "Client", "where": row_of(client),
                    "mutations": [["writes", "+=", 1]]}),
                json!({"op": "commit", "durable": true}),
            ],
            // As a `Value`, this would keep the client busy for longer than the server.
            Request::Read(clauses) => {
                let needless = r#"["number","!=",-1],"#.repeat(clauses);
                let rows =
                    format!(r#""table":"Client","where":[{needless}["number","==",{client}]]"#);
                let params = format!(r#"["d",{{"op":"select",{rows},"columns":["writes"]}}]"#);
                return ("transact", params);
            }
            Request::Scan(scans) => {
                vec![json!({"op": "select", "table": "Large", "where": [["n", "!=", 0]]}); scans]
            }
            Request::Wait(other) => vec![wait(other, None)],
            Request::WaitTwice(other, timeout) => {
                let in_vain = wait(CLIENTS, Some(TIMEOUT.as_millis() as u64));
                vec![wait(other, timeout), in_vain]
            }
            Request::EndRound => vec![json!({"op": "update", "table": "Client",
                "where": row_of(client), "row": {"round": round}})],
        };
        let params = [json!("d")].into_iter().chain(operations);
        ("transact", params.collect::<Value>().to_string())
    }
}

/// Returns packets of requests. `has_requested_lock` is whether the client must unlock before it locks again.
pub fn random(random: &mut Rng, round: u64, mut has_requested_lock: bool) -> Vec<Vec<Request>> {
    // Any later request would wake a session that hangs, so `EndRound` is sent only in rounds that need it.
    let has_waits = round.is_multiple_of(8);
    let mut packets = Vec::new();
    for _ in 0..random.usize(1..=2) {
        let read = Request::Read(random.usize(..MAX_CLAUSES));
        let scan = Request::Scan(random.usize(1..=MAX_SCANS));
        let other = random.usize(..CLIENTS);
        let lock = match random.u8(..8) {
            0 => Request::Steal,
            _ => Request::Lock,
        };
        match random.u8(..8) {
            0 | 1 if has_waits => packets.push(vec![Request::Wait(other)]),
            2 | 3 if has_waits => {
                let timeout = random.bool().then_some(3_600_000);
                packets.push(vec![Request::WaitTwice(other, timeout)]);
            }
            0 => packets.push(vec![Request::Write, read, Request::Echo]),
            1 | 2 => packets.extend([vec![Request::Write; 2], vec![read]]),
            _ if !has_requested_lock => {
                has_requested_lock = true;
                packets.push(vec![lock]);
            }
            _ => {
                let scan = random.bool().then_some(scan);
                let lock = (random.u8(..4) > 0).then_some(lock);
                has_requested_lock = lock.is_some();
                packets.push(
                    [scan, Some(Request::Unlock), lock]
                        .into_iter()
                        .flatten()
                        .collect(),
                );
            }
        }
    }
    if has_waits {
        packets.push(vec![Request::EndRound]);
    }
    packets
}
