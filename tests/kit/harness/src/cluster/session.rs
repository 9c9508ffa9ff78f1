//! Finds a suitable member for a client, in the same way as OVN's clients do.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;

use super::status::announcement;
use crate::client::Client;
use crate::world::interconnect::Side;

/// The member that a client connects to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aim {
    /// Only this member.
    Member(usize),
    /// Any member that is connected to a quorum. After each failure the client tries the next member.
    Any,
    /// The leader.
    Leader,
}

/// The sockets of the members, and the next one to try.
#[derive(Clone, Debug)]
pub struct Search {
    sockets: Vec<PathBuf>,
    side: Side,
    aim: Aim,
    next: usize,
    patience: Duration,
}

impl Search {
    /// Creates a search. `patience` is the timeout for each reply of a member.
    #[must_use]
    pub fn new(sockets: Vec<PathBuf>, side: Side, aim: Aim, patience: Duration) -> Self {
        Self {
            sockets,
            side,
            aim,
            next: 0,
            patience,
        }
    }

    /// Returns the database.
    #[must_use]
    pub fn side(&self) -> Side {
        self.side
    }

    /// Connects to the next member.
    ///
    /// # Errors
    /// If no server listens there, or the member does not meet the condition.
    pub fn connect(&mut self) -> Result<Client> {
        let number = match self.aim {
            Aim::Member(number) => number,
            Aim::Any | Aim::Leader => {
                self.next += 1;
                (self.next - 1) % self.sockets.len()
            }
        };
        let mut client = Client::unix(&self.sockets[number])?;
        client.deadline = self.patience;
        if !matches!(self.aim, Aim::Member(_)) {
            let row = announcement(&mut client, self.side.database())?;
            ensure!(row.connected, "node {number} is not connected to a quorum");
            ensure!(
                row.leader || self.aim == Aim::Any,
                "node {number} is not the leader"
            );
        }
        // Without this, the server closes the session whenever a database is added, removed or converted.
        client.call("set_db_change_aware", json!([true]))?;
        Ok(client)
    }
}
