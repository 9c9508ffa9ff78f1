//! The process of the model: its connections, which feed the state machine.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb::jsonrpc::Framer;
use ovsdb_net::stream::Stream;
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::wire::message::{AddServerRequest, HelloRequest};
use ovsdb_raft::wire::transport::Network;
use ovsdb_raft::wire::{Body, Head, Message};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::time::{Instant, interval};

use super::log::DurableState;
use super::raft::{LegacyRaft, PreVotes};
use crate::bootstrap::address;
use crate::draws::draws;
use crate::network::{ProcessLifetime, SimulatedNetwork};

/// Time between two ticks of the state machine.
const TICK_INTERVAL: Duration = Duration::from_millis(10);
/// Time between two attempts to connect to an address.
const CONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// Time between two requests of a joining server.
const JOIN_INTERVAL: Duration = Duration::from_secs(1);

/// A member that runs `ovsdb-server`.
pub struct LegacyMember {
    /// The member's number in scenarios.
    pub number: usize,
    /// When the next process is to be started, or `None` if no start is planned.
    pub start: Option<Instant>,
    seed: u64,
    cluster: Uuid,
    pre_votes: PreVotes,
    /// The addresses of the members that add the server.
    remotes: Vec<String>,
    raft: Arc<Mutex<LegacyRaft>>,
    lifetime: Option<ProcessLifetime>,
    begun: Instant,
}

impl LegacyMember {
    /// Creates a server that joins the cluster when started.
    pub fn new(
        seed: u64,
        number: usize,
        cluster: Uuid,
        pre_votes: PreVotes,
        remotes: Vec<String>,
    ) -> LegacyMember {
        let disk = DurableState::new(Uuid::new_v4());
        let raft = LegacyRaft::start(disk, pre_votes, seed, Duration::ZERO);
        LegacyMember {
            number,
            start: Some(Instant::now()),
            seed,
            cluster,
            pre_votes,
            remotes,
            raft: Arc::new(Mutex::new(raft)),
            lifetime: None,
            begun: Instant::now(),
        }
    }

    /// Returns the state machine. Each start replaces it in the lock.
    pub fn raft(&self) -> &Arc<Mutex<LegacyRaft>> {
        &self.raft
    }

    /// Returns whether the process runs and its server is a member.
    pub fn is_member(&self) -> bool {
        self.lifetime.is_some() && !self.raft.lock().is_joining()
    }

    /// Starts a process if one is due. Returns whether it did.
    pub fn start_if_due(&mut self, network: &SimulatedNetwork) -> bool {
        if self.start.is_none_or(|at| at > Instant::now()) {
            return false;
        }
        self.start = None;
        let disk = self.raft.lock().disk.clone();
        let seed = draws(self.seed, &[3, self.number as u64, disk.term]).number();
        let now = self.begun.elapsed();
        *self.raft.lock() = LegacyRaft::start(disk, self.pre_votes, seed, now);
        let (network, lifetime) = network.join(self.number, &address(self.number));
        self.lifetime = Some(lifetime.clone());
        let process = Process {
            address: address(self.number),
            cluster: self.cluster,
            remotes: self.remotes.clone(),
            raft: self.raft.clone(),
            begun: self.begun,
            network,
            connections: BTreeMap::new(),
            attempts: BTreeMap::new(),
            last: 0,
        };
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = lifetime.wait_for_end() => {}
                result = process.run() => drop(result),
            }
        });
        true
    }

    /// Ends the process, and with `power` also its host. The next process starts after `down`.
    pub fn crash(&mut self, power: bool, down: Duration) {
        if let Some(lifetime) = self.lifetime.take() {
            lifetime.end(power);
            if power {
                // Peers get no response from a host that is down. The host is up again when the next process starts.
                let lifetime = lifetime.clone();
                tokio::spawn(async move {
                    tokio::time::sleep(down).await;
                    lifetime.restore_host();
                });
            }
            self.start = Some(Instant::now() + down);
        }
    }
}

enum Event {
    /// A new connection, with its address if this server made it.
    Connected(Stream, Option<String>),
    Message(u64, Bytes),
    Closed(u64),
}

struct Connection {
    /// The address that this server connected to, or `None` if the peer made the connection.
    address: Option<String>,
    server: Option<ServerId>,
    sender: UnboundedSender<Vec<u8>>,
}

struct Process {
    address: String,
    cluster: Uuid,
    remotes: Vec<String>,
    raft: Arc<Mutex<LegacyRaft>>,
    begun: Instant,
    network: Arc<dyn Network>,
    connections: BTreeMap<u64, Connection>,
    /// The time of the last connection attempt to each address.
    attempts: BTreeMap<String, Instant>,
    /// The number of the last connection.
    last: u64,
}

impl Process {
    async fn run(mut self) -> io::Result<()> {
        let (sender, mut events) = mpsc::unbounded_channel();
        let at = SocketAddr::from(([127, 0, 0, 1], 1)).into();
        let mut incoming = self.network.listen(&at)?;
        let (mut ticks, mut joins) = (interval(TICK_INTERVAL), interval(JOIN_INTERVAL));
        loop {
            tokio::select! {
                biased;
                Some((stream, _)) = incoming.recv() => {
                    self.handle(Event::Connected(stream, None), &sender);
                }
                Some(event) = events.recv() => self.handle(event, &sender),
                _ = ticks.tick() => {
                    self.connect_members(&sender);
                    self.raft.lock().tick(self.begun.elapsed());
                }
                _ = joins.tick() => self.request_to_join(),
            }
            self.send_outgoing();
        }
    }

    fn handle(&mut self, event: Event, events: &UnboundedSender<Event>) {
        match event {
            Event::Connected(stream, address) => {
                self.last += 1;
                let (sender, bytes) = mpsc::unbounded_channel();
                tokio::spawn(transfer(self.last, stream, bytes, events.clone()));
                let is_outgoing = address.is_some();
                let connection = Connection {
                    address,
                    server: None,
                    sender,
                };
                self.connections.insert(self.last, connection);
                if is_outgoing {
                    let hello = HelloRequest {
                        address: self.address.clone(),
                    };
                    self.send_on(self.last, &Body::HelloRequest(hello));
                }
            }
            Event::Closed(number) => drop(self.connections.remove(&number)),
            Event::Message(number, text) => match Message::parse(&text) {
                Ok(message) => {
                    let from = message.head.from;
                    if let Some(connection) = self.connections.get_mut(&number) {
                        connection.server = Some(from);
                    }
                    let now = self.begun.elapsed();
                    self.raft.lock().receive(now, from, message.body);
                }
                Err(_) => self.reply_to_probe(number, &text),
            },
        }
    }

    fn reply_to_probe(&self, connection: u64, text: &[u8]) {
        let probe: Value = serde_json::from_slice(text).unwrap_or_default();
        if let Some(connection) = self.connections.get(&connection)
            && probe["method"] == "echo"
        {
            let reply = json!({"id": probe["id"], "result": [], "error": null});
            let _ = connection.sender.send(reply.to_string().into_bytes());
        }
    }

    /// Connects to the members that this server has no connection to.
    fn connect_members(&mut self, events: &UnboundedSender<Event>) {
        let mut addresses: Vec<String> =
            self.raft.lock().disk.servers().values().cloned().collect();
        if addresses.is_empty() {
            addresses.clone_from(&self.remotes);
        }
        let now = Instant::now();
        for address in addresses {
            let connected = |it: &Connection| it.address.as_ref() == Some(&address);
            let last = self.attempts.get(&address);
            if address == self.address
                || self.connections.values().any(connected)
                || last.is_some_and(|last| now < *last + CONNECT_INTERVAL)
            {
                continue;
            }
            self.attempts.insert(address.clone(), now);
            let Ok(to) = address.parse() else { continue };
            let (connecting, events) = (self.network.connect(&to), events.clone());
            tokio::spawn(async move {
                if let Ok(stream) = connecting.await {
                    let _ = events.send(Event::Connected(stream, Some(address)));
                }
            });
        }
    }

    fn request_to_join(&self) {
        if !self.raft.lock().is_joining() {
            return;
        }
        let request = Body::AddServerRequest(AddServerRequest {
            address: self.address.clone(),
        });
        for (number, connection) in &self.connections {
            if connection.address.is_some() {
                self.send_on(*number, &request);
            }
        }
    }

    fn send_outgoing(&self) {
        let outgoing = self.raft.lock().take_outgoing();
        for (to, body) in outgoing {
            let mut connections = self.connections.iter();
            if let Some((number, _)) = connections.find(|(_, it)| it.server == Some(to)) {
                self.send_on(*number, &body);
            }
        }
    }

    fn send_on(&self, number: u64, body: &Body) {
        let Some(connection) = self.connections.get(&number) else {
            return;
        };
        let message = Message {
            head: Head {
                cluster: Some(self.cluster),
                from: self.raft.lock().disk.server,
                to: connection.server,
                comment: None,
            },
            body: body.clone(),
        };
        let _ = connection.sender.send(message.frame().to_vec());
    }
}

/// Transfers messages between a connection and the process.
async fn transfer(
    number: u64,
    stream: Stream,
    mut bytes: UnboundedReceiver<Vec<u8>>,
    events: UnboundedSender<Event>,
) {
    let (mut read, mut write) = tokio::io::split(stream);
    let writing = async {
        while let Some(bytes) = bytes.recv().await {
            if write.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    let reading = async {
        let mut framer = Framer::default();
        while read
            .read_buf(&mut framer.read_buffer())
            .await
            .is_ok_and(|count| count > 0)
        {
            while let Ok(Some(document)) = framer.take() {
                let message = document.text().clone();
                if events.send(Event::Message(number, message)).is_err() {
                    return;
                }
            }
        }
    };
    tokio::select! {
        biased;
        () = reading => {}
        () = writing => {}
    }
    let _ = events.send(Event::Closed(number));
}
