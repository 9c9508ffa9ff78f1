//! One zone's side of the protocol, and the routes that it has received. It does no I/O.

use std::collections::VecDeque;

use anyhow::{Context, Result, bail, ensure};
use memchr::memmem;
use serde_json::Value;

use super::redial::End;
use super::requests::{self, AWARE_ID, MONITOR_ID, PROBE_ID, SCHEMA_ID, SERVER_ID, WRITE_ID};
use super::skim::Message;
use crate::cluster::DATABASE;
use crate::connection::answer_probe;
use crate::reply::{self, Expect, excerpt};

/// Errors after which a write may or may not have happened.
const TRY_AGAIN: [&str; 4] = [
    "cluster error",
    "not leader",
    "canceled",
    "resources exhausted",
];

/// Errors of a repeated write whose first try has happened.
const DONE_BEFORE: [&str; 2] = ["duplicate uuid", "constraint violation"];

pub struct Zone {
    /// UUID of the database's row in `_Server`.
    server_row: String,
    /// The highest log index that a leader has shown. A server that is behind it has stale data.
    min_index: usize,
    monitoring: bool,
    last_transaction: [u8; 36],
    /// One bit for each route that the zone has.
    routes: Vec<u64>,
    count: usize,
    /// Transactions without a reply. Only the first is ever in flight.
    writes: VecDeque<String>,
    in_flight: bool,
    /// How often the first of `writes` was sent.
    tries: u32,
}

impl Zone {
    pub fn new() -> Self {
        Self {
            server_row: String::new(),
            min_index: 0,
            monitoring: false,
            last_transaction: *b"00000000-0000-0000-0000-000000000000",
            routes: Vec::new(),
            count: 0,
            writes: VecDeque::new(),
            in_flight: false,
            tries: 0,
        }
    }

    /// Returns whether the zone has a monitor, and each of the `existing` routes. The count proves that, as a route
    /// that does not exist or that comes twice is an error.
    pub fn is_current(&self, existing: usize) -> bool {
        self.monitoring && self.count == existing
    }

    /// Queues a transaction for [`Zone::write`].
    pub fn queue(&mut self, transaction: String) {
        self.writes.push_back(transaction);
    }

    /// Appends the next transaction, if the zone may send one now.
    pub fn write(&mut self, out: &mut Vec<u8>) {
        if let (true, false, Some(next)) = (self.monitoring, self.in_flight, self.writes.front()) {
            out.extend_from_slice(next.as_bytes());
            self.in_flight = true;
            self.tries += 1;
        }
    }

    pub fn disconnect(&mut self) {
        (self.monitoring, self.in_flight) = (false, false);
    }

    /// Handles a complete message, while the routes below `existing` may exist. Returns why the zone leaves the server,
    /// if it does.
    pub fn receive(
        &mut self,
        message: &Message,
        existing: usize,
        out: &mut Vec<u8>,
    ) -> Result<Option<End>> {
        let text = &message.text[..];
        if let Some(transaction) = message.transaction {
            if !self.monitoring {
                ensure!(reply::id(text)? == MONITOR_ID, "got {}", excerpt(text));
                if !contains(text, "[true,") {
                    self.routes.clear();
                    self.count = 0;
                }
                self.monitoring = true;
            }
            self.learn(&message.routes, existing)?;
            self.last_transaction = transaction;
        } else if contains(text, "\"update2\"") {
            if self.is_deposed(text)? {
                return Ok(Some(if self.monitoring {
                    End::Deposed
                } else {
                    End::Unsuitable
                }));
            }
        } else if contains(text, "\"monitor_canceled\"") {
            // `ovsdb-server` sends this when it exits. The library starts over, and then finds the connection closed.
            self.monitoring = false;
        } else if !answer_probe(text, out)? {
            match reply::id(text)? {
                SCHEMA_ID => out.extend_from_slice(requests::monitor_server().as_bytes()),
                SERVER_ID if self.leads(text)? => {
                    let last = std::str::from_utf8(&self.last_transaction)?;
                    out.extend_from_slice(requests::monitor_since(last).as_bytes());
                }
                SERVER_ID => return Ok(Some(End::Unsuitable)),
                MONITOR_ID if has_error(text, &TRY_AGAIN) => return Ok(Some(End::Unsuitable)),
                AWARE_ID | PROBE_ID => reply::check(text, Expect::Anything)?,
                WRITE_ID => self.written(text)?,
                _ => bail!("got {}", excerpt(text)),
            }
        }
        self.write(out);
        Ok(None)
    }

    fn learn(&mut self, routes: &[u32], existing: usize) -> Result<()> {
        self.routes.resize(existing.div_ceil(64), 0);
        for route in routes.iter().map(|route| *route as usize) {
            ensure!(route < existing, "got route {route}, which no zone wrote");
            let (word, bit) = (&mut self.routes[route / 64], 1 << (route % 64));
            ensure!(*word & bit == 0, "got route {route} twice");
            *word |= bit;
        }
        self.count += routes.len();
        Ok(())
    }

    fn leads(&mut self, reply: &[u8]) -> Result<bool> {
        let parsed: Value = serde_json::from_slice(reply)?;
        let rows = parsed["result"]["Database"].as_object();
        let rows = rows.with_context(|| format!("got {}", excerpt(reply)))?;
        let ours = |(_, row): &(&String, &Value)| row["initial"]["name"] == DATABASE;
        let Some((uuid, row)) = rows.iter().find(ours) else {
            return Ok(false);
        };
        self.server_row.clone_from(uuid);
        let row = &row["initial"];
        let is_leader = row["leader"] == true && row["connected"] == true;
        let index = row["index"].as_u64().unwrap_or(0) as usize;
        Ok(is_leader && self.accept_index(index))
    }

    /// Returns whether a server's index is not stale.
    fn accept_index(&mut self, index: usize) -> bool {
        self.min_index = self.min_index.max(index);
        index == self.min_index
    }

    fn is_deposed(&mut self, update: &[u8]) -> Result<bool> {
        // Each commit of a cluster changes the column `index`. Those updates are too many to parse.
        if !contains(update, "false") {
            let index = reply::number_after(update, b"\"index\":");
            return Ok(index.is_some_and(|index| !self.accept_index(index)));
        }
        let update: Value = serde_json::from_slice(update)?;
        let row = &update["params"][1]["Database"][&self.server_row]["modify"];
        Ok(row["leader"] == false || row["connected"] == false)
    }

    fn written(&mut self, reply: &[u8]) -> Result<()> {
        self.in_flight = false;
        match reply::check(reply, Expect::Anything) {
            Ok(()) => {}
            Err(_) if has_error(reply, &TRY_AGAIN) => return Ok(()),
            Err(_) if self.tries > 1 && has_error(reply, &DONE_BEFORE) => {}
            Err(error) => return Err(error),
        }
        self.writes.pop_front();
        self.tries = 0;
        Ok(())
    }
}

fn contains(text: &[u8], part: &str) -> bool {
    memmem::find(text, part.as_bytes()).is_some()
}

fn has_error(reply: &[u8], errors: &[&str]) -> bool {
    errors
        .iter()
        .any(|error| contains(reply, &format!(r#""error":"{error}""#)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::zones::skim::Skimmer;

    const ID: &str = "01234567-89ab-4def-8123-456789abcdef";
    const EXISTING: usize = 3;

    /// Returns what the zone sends after a message, and why it leaves.
    fn receive(zone: &mut Zone, text: &str) -> Result<(String, Option<End>)> {
        let (mut skimmer, mut out) = (Skimmer::default(), Vec::new());
        let message = skimmer.next(&mut text.as_bytes()).unwrap();
        let end = zone.receive(message, EXISTING, &mut out)?;
        Ok((String::from_utf8(out)?, end))
    }

    /// A request stands in for the rows, as it has the routes in the same form.
    fn monitor_reply(resumed: bool, routes: std::ops::Range<usize>) -> String {
        let rows = requests::advertise(0, routes, false);
        format!(r#"{{"id":{MONITOR_ID},"result":[{resumed},"{ID}",{rows}],"error":null}}"#)
    }

    fn update(route: usize) -> String {
        let rows = requests::advertise(0, route..route + 1, false);
        format!(r#"{{"id":null,"method":"update3","params":["m","{ID}",{rows}]}}"#)
    }

    fn server_reply(leader: bool) -> String {
        format!(
            r#"{{"id":{SERVER_ID},"result":{{"Database":{{"row":{{"initial":{{"name":"{DATABASE}","connected":true,"leader":{leader}}}}}}}}}}}"#
        )
    }

    #[test]
    fn zone_is_current_only_with_each_route_once() {
        let mut zone = Zone::new();
        receive(&mut zone, &monitor_reply(false, 0..2)).unwrap();
        assert!(!zone.is_current(EXISTING));
        assert!(receive(&mut zone, &update(1)).is_err(), "twice");
        assert!(receive(&mut zone, &update(3)).is_err(), "never written");
        receive(&mut zone, &update(2)).unwrap();
        assert!(zone.is_current(EXISTING));
    }

    #[test]
    fn routes_outlast_a_connection_only_if_the_server_resumes() {
        for resumed in [true, false] {
            let mut zone = Zone::new();
            receive(&mut zone, &monitor_reply(false, 0..3)).unwrap();
            zone.disconnect();
            assert!(!zone.is_current(EXISTING));
            let (sent, _) = receive(&mut zone, &server_reply(true)).unwrap();
            assert!(sent.contains(ID), "{sent}");
            receive(&mut zone, &monitor_reply(resumed, 0..0)).unwrap();
            assert_eq!(zone.is_current(EXISTING), resumed);
        }
    }

    #[test]
    fn zone_stays_only_with_the_leader() {
        let mut zone = Zone::new();
        let mut end = |text: &str| receive(&mut zone, text).unwrap().1;
        assert_eq!(end(&server_reply(false)), Some(End::Unsuitable));
        assert_eq!(end(&server_reply(true)), None);
        assert_eq!(end(&monitor_reply(false, 0..0)), None);
        let deposed = r#"{"method":"update2","params":["m",{"Database":{"row":{"modify":{"leader":false}}}}]}"#;
        assert_eq!(end(&deposed.replace("row", "other")), None);
        assert_eq!(end(deposed), Some(End::Deposed));
    }

    #[test]
    fn zone_leaves_a_leader_with_a_stale_index() {
        let mut zone = Zone::new();
        let mut end = |text: &str| receive(&mut zone, text).unwrap().1;
        let at = |index| server_reply(true).replace("true}", &format!(r#"true,"index":{index}}}"#));
        assert_eq!(end(&at(5)), None);
        let commit =
            r#"{"method":"update2","params":["m",{"Database":{"row":{"modify":{"index":6}}}}]}"#;
        assert_eq!(end(commit), None);
        assert_eq!(end(&at(5)), Some(End::Unsuitable));
        assert_eq!(end(&at(6)), None);
    }

    #[test]
    fn only_a_repeated_write_may_find_its_rows() {
        let refusal = format!(r#"{{"id":{WRITE_ID},"result":[{{"error":"duplicate uuid"}}]}}"#);
        for connections in [1, 2] {
            let mut zone = Zone::new();
            zone.queue("write".into());
            for _ in 0..connections {
                zone.disconnect();
                let (sent, _) = receive(&mut zone, &monitor_reply(false, 0..0)).unwrap();
                assert_eq!(sent, "write");
            }
            assert_eq!(receive(&mut zone, &refusal).is_ok(), connections == 2);
        }
    }
}
