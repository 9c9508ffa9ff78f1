//! Each database as a cluster of three servers, and a relay of the Southbound database for the first chassis.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use super::relayed::start_relay;
use super::{Bound, Fault, Home, revive};
use crate::ports::free_port;
use crate::programs::Program;
use crate::server::{Members, Options, Server};
use crate::world::interconnect::debian_schema;

/// The election timer in milliseconds. A busy machine must not cause an election: `ovn-nbctl` would repeat a command
/// that is already committed, and fail.
const ELECTION_TIMER: u32 = 10_000;

/// The seven servers.
#[derive(Debug)]
pub struct Clusters {
    north: Members,
    south: Members,
    relay: Server,
}

fn start_members(program: Program, bound: Bound) -> Result<Members> {
    let schema = fs::read_to_string(debian_schema(bound.schema())?)?;
    let mut members = Members::new(&schema)?.with_election_timer(ELECTION_TIMER);
    for _ in 0..3 {
        let address = format!("tcp:127.0.0.1:{}", free_port()?);
        members.add(program, &address, &Options::with_tcp())?;
        members.wait_until_whole()?;
    }
    Ok(members)
}

fn tcp_remotes(members: &Members) -> String {
    let addresses = members.iter().filter_map(Server::tcp_address);
    let remotes: Vec<String> = addresses.map(|address| format!("tcp:{address}")).collect();
    remotes.join(",")
}

impl Clusters {
    /// Starts all servers.
    ///
    /// # Errors
    /// If a server does not start or join.
    pub fn start(program: Program) -> Result<Self> {
        let north = start_members(program, Bound::North)?;
        let south = start_members(program, Bound::South)?;
        let relay = start_relay(program, &tcp_remotes(&south))?;
        Ok(Self {
            north,
            south,
            relay,
        })
    }

    fn cluster(&self, bound: Bound) -> &Members {
        match bound {
            Bound::North => &self.north,
            Bound::South => &self.south,
        }
    }
}

impl Home for Clusters {
    fn remotes(&self, bound: Bound) -> String {
        tcp_remotes(self.cluster(bound))
    }

    fn remotes_of_chassis(&self, number: usize) -> String {
        match number {
            0 => format!("unix:{}", self.relay.socket().display()),
            _ => self.remotes(Bound::South),
        }
    }

    fn sockets(&self, bound: Bound) -> Vec<PathBuf> {
        self.cluster(bound).iter().map(Server::socket).collect()
    }

    fn faults(&self) -> &'static [Fault] {
        &[
            Fault {
                name: "the leaders are killed",
                survived: true,
            },
            Fault {
                name: "the whole Southbound is killed",
                survived: false,
            },
        ]
    }

    fn inflict(&mut self, fault: usize) -> Result<()> {
        match fault {
            0 => {
                for members in [&mut self.south, &mut self.north] {
                    let leader = members.leader()?;
                    members[leader].kill9();
                }
            }
            _ => self.south.iter_mut().for_each(Server::kill9),
        }
        Ok(())
    }

    fn mend(&mut self) -> Result<()> {
        for members in [&mut self.north, &mut self.south] {
            revive(members)?;
            members.wait_until_whole()?;
        }
        Ok(())
    }

    fn servers(&mut self) -> Vec<&mut Server> {
        let members = self.north.iter_mut().chain(self.south.iter_mut());
        members.chain([&mut self.relay]).collect()
    }

    fn copies(&self) -> Vec<PathBuf> {
        let mut copies = self.sockets(Bound::South);
        copies.push(self.relay.socket());
        copies
    }
}
