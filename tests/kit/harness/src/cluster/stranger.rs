//! An unknown peer: a client of a member's Raft port that can send any message.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use super::harness::Cluster;
use super::status::Status;
use crate::wait::DEADLINE;
use crate::world::interconnect::Side;

/// The properties of a member that an unknown peer needs. None of them is secret.
#[derive(Clone, Debug)]
pub struct Target {
    /// Its Raft address.
    pub address: SocketAddr,
    /// Its cluster ID.
    pub cluster: String,
    /// Its server ID.
    pub server: String,
    /// Its term.
    pub term: u64,
}

impl Target {
    /// Reads the properties from a node.
    ///
    /// # Errors
    /// If the node does not reply.
    pub fn of(cluster: &Cluster, number: usize, side: Side) -> Result<Self> {
        let status: Status = cluster.status(number, side)?;
        let own = |(short, _): &&(String, String)| status.server_id.starts_with(short.as_str());
        let (_, address) = status
            .servers
            .iter()
            .find(own)
            .context("no line for the member itself")?;
        let address = address.split_once(':').context("an address")?.1;
        let id = cluster
            .node(number)
            .control(side, &["cluster/cid", side.database()])?;
        Ok(Self {
            address: address.parse()?,
            cluster: id.trim().to_owned(),
            server: status.server_id,
            term: status.term,
        })
    }

    /// Connects to the member.
    ///
    /// # Errors
    /// If no server listens.
    pub fn call(&self) -> io::Result<Stranger> {
        let stream = TcpStream::connect(self.address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(DEADLINE))?;
        stream.set_write_timeout(Some(DEADLINE))?;
        Ok(Stranger(stream))
    }

    /// Returns a message to the member from server `from` of its cluster, with additional fields.
    #[must_use]
    pub fn message(&self, method: &str, from: &str, fields: &Value) -> Vec<u8> {
        let mut object = json!({"cluster": self.cluster, "from": from, "to": self.server});
        if let (Some(object), Some(fields)) = (object.as_object_mut(), fields.as_object()) {
            object.extend(fields.clone());
        }
        let message = json!({"id": null, "method": method, "params": [object]});
        message.to_string().into_bytes()
    }

    /// Returns the first message of a server with this address.
    #[must_use]
    pub fn hello(&self, from: &str, address: &str) -> Vec<u8> {
        self.message("hello_request", from, &json!({"address": address}))
    }
}

/// A connection of an unknown peer.
#[derive(Debug)]
pub struct Stranger(TcpStream);

impl Stranger {
    /// Sends bytes.
    ///
    /// # Errors
    /// If the member has closed the connection, or accepts no more bytes.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes)
    }

    /// Closes the sending direction of the connection.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn finish_sending(&self) -> io::Result<()> {
        self.0.shutdown(std::net::Shutdown::Write)
    }

    /// Reads until the member closes the connection.
    ///
    /// # Errors
    /// If the member does not close it in time.
    pub fn wait_for_end(&mut self) -> Result<()> {
        let mut some = [0; 4096];
        loop {
            match self.0.read(&mut some) {
                Ok(0) => return Ok(()),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::ConnectionReset => return Ok(()),
                Err(error) => bail!("the connection was not closed: {error}"),
            }
        }
    }
}

/// Returns the peak and the current resident memory of a process, in bytes.
///
/// # Errors
/// If the process does not run.
pub fn memory(pid: u32) -> Result<(u64, u64)> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = |name: &str| -> Result<u64> {
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB"));
        Ok(kib
            .with_context(|| name.to_owned())?
            .trim()
            .parse::<u64>()?
            << 10)
    };
    Ok((line("VmHWM:")?, line("VmRSS:")?))
}
