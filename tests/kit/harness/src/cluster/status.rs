//! The status that a member reports.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::client::Client;
use crate::world::interconnect::Side;

/// The lines of `cluster/status` that the tests need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Membership, such as `cluster member` or `joining cluster`.
    pub status: String,
    /// Role: `leader`, `follower` or `candidate`.
    pub role: String,
    /// The current term.
    pub term: u64,
    /// The election timer in milliseconds, or 0 if the member shows none.
    pub election_timer: u32,
    /// The leader: `self`, `unknown`, or the first digits of its server ID.
    pub leader: String,
    /// The complete server ID.
    pub server_id: String,
    /// The servers of the newest configuration: the first digits of their IDs, and their addresses (`tcp:IP:PORT`).
    pub servers: Vec<(String, String)>,
}

impl Status {
    /// Reads the status from a member's control socket.
    ///
    /// # Errors
    /// If the member does not reply in time, or its reply has another format.
    pub fn ask(control_socket: &Path, side: Side) -> Result<Self> {
        let mut client = Client::unix(control_socket)?;
        let answer = client.call("cluster/status", json!([side.database()]))?;
        let text = answer.as_str();
        Self::parse(text.with_context(|| format!("not a string: {answer}"))?)
    }

    /// Parses the text of `cluster/status`.
    ///
    /// # Errors
    /// If a line that every member prints is missing.
    pub fn parse(text: &str) -> Result<Self> {
        let line = |name: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
                .with_context(|| format!("no line {name:?} in:\n{text}"))
        };
        let id = line("Server ID")?;
        let id = id.split(['(', ')']).nth(1).unwrap_or(id);
        let timer = line("Election timer")
            .ok()
            .and_then(|it| it.split(' ').next()?.parse().ok());
        let servers = text
            .lines()
            .skip_while(|line| *line != "Servers:")
            .skip(1)
            .filter_map(|line| {
                let (_, rest) = line.strip_prefix("    ")?.split_once('(')?;
                let (short, rest) = rest.split_once(" at ")?;
                let (address, _) = rest.split_once(')')?;
                Some((short.to_owned(), address.to_owned()))
            });
        Ok(Self {
            status: line("Status")?.to_owned(),
            role: line("Role")?.to_owned(),
            term: line("Term")?.parse().context("the term")?,
            leader: line("Leader")?.to_owned(),
            election_timer: timer.unwrap_or(0),
            server_id: id.to_owned(),
            servers: servers.collect(),
        })
    }
}

/// A member's row of `_Server.Database` for one database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Announcement {
    /// Whether the member is the leader.
    pub leader: bool,
    /// Whether the member is connected to a quorum.
    pub connected: bool,
    /// Index of the last applied log entry, or `None` before the member has joined.
    pub index: Option<i64>,
}

/// Reads the row of a database from a member, over an open connection.
///
/// # Errors
/// If the member does not reply, or has no such database.
pub fn announcement(client: &mut Client, database: &str) -> Result<Announcement> {
    let select = json!({"op": "select", "table": "Database",
        "where": [["name", "==", database]], "columns": ["leader", "connected", "index"]});
    let results = client.transact("_Server", &[select])?;
    let row = &results[0]["rows"][0];
    let flag = |name: &str| row[name].as_bool().with_context(|| format!("{results:?}"));
    Ok(Announcement {
        leader: flag("leader")?,
        connected: flag("connected")?,
        index: row["index"].as_i64(),
    })
}

/// Reads the row of a database from a member, over a new connection.
///
/// # Errors
/// See [`announcement`]. Also if no server listens.
pub fn announced(socket: &Path, side: Side) -> Result<Announcement> {
    let mut client = Client::unix(socket)?;
    announcement(&mut client, side.database())
}

/// Returns the health issues that an ovn-ic-db member reports.
///
/// # Errors
/// If the member does not reply in time, or is not an ovn-ic-db.
pub fn troubles(socket: &Path, side: Side) -> Result<Vec<String>> {
    let mut client = Client::unix(socket)?;
    let report = client.call("ovn_ic_db.status", json!([side.database()]))?;
    let troubles = report["member"]["troubles"].clone();
    serde_json::from_value(troubles)
        .with_context(|| format!("no health issues in the report: {report}"))
}

/// Returns the first error in the results of a transaction, or `None` if there is none.
#[must_use]
pub fn error_in(results: &[Value]) -> Option<&str> {
    results
        .iter()
        .find_map(|result| result.get("error")?.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_text_is_parsed() -> Result<()> {
        let text = "d2cc\nName: OVN_IC_Northbound\nCluster ID: cc11 (cc11f9d4-15fb-4457-9e58-ce8b520518cf)\n\
            Server ID: d2cc (d2cc3669-7d42-4d1d-b552-ba17f1dd3186)\nAddress: tcp:127.9.9.2:6647\n\
            Status: cluster member\nRole: follower\nTerm: 7\nLeader: 9171\nVote: unknown\n\n\
            Election timer: 1000\nLog: [2, 5]\nServers:\n    9171 (9171 at tcp:127.9.9.1:6647) last msg 325 ms ago\n    \
            d2cc (d2cc at tcp:[::1]:6647) (self)\n";
        let status = Status::parse(text)?;
        let servers = [("9171", "tcp:127.9.9.1:6647"), ("d2cc", "tcp:[::1]:6647")];
        let expected = Status {
            status: "cluster member".into(),
            role: "follower".into(),
            term: 7,
            election_timer: 1000,
            leader: "9171".into(),
            server_id: "d2cc3669-7d42-4d1d-b552-ba17f1dd3186".into(),
            servers: servers.map(|(id, at)| (id.into(), at.into())).to_vec(),
        };
        assert_eq!(status, expected);
        assert!(Status::parse("Status: cluster member\n").is_err());
        Ok(())
    }
}
