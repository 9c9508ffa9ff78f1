//! The connections of all zones, served by one thread with one epoll.
//!
//! Unlike a [`crate::swarm::Swarm`], zones connect without waiting, to several servers, and again when they lose one.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use mio::{Events, Interest, Poll, Token};

use super::redial::{End, PROBE_INTERVAL, Redial, Silence, Watch};
use super::requests;
use super::skim::Skimmer;
use super::zone::Zone;
use crate::connection::Connection;
use crate::contender::Endpoint;
use crate::swarm::READ_BUFFER_SIZE;

/// Time between two searches for silent servers.
const WATCH_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the address of a zone in the /16 network that contains `network`.
pub fn host(network: Ipv4Addr, zone: usize) -> Ipv4Addr {
    let [first, second, ..] = network.octets();
    Ipv4Addr::new(
        first,
        second,
        (1 + zone / 250) as u8,
        (1 + zone % 250) as u8,
    )
}

pub struct Fleet {
    poll: Poll,
    events: Events,
    endpoints: Vec<Endpoint>,
    /// The network from which each zone has an address of its own, or `None` if all share one.
    network: Option<Ipv4Addr>,
    clients: Vec<Client>,
    /// The zones without a connection, by the time of their next try.
    dials: BinaryHeap<Reverse<(Instant, usize)>>,
    /// The zones that may have unread bytes.
    readable: Vec<usize>,
    scratch: Vec<u8>,
    next_watch: Instant,
    /// Number of routes that zones have written or want to write.
    routes: usize,
    /// Bytes that all zones have received.
    pub received: u64,
    /// Number of connections that a server closed.
    pub lost: u64,
    /// Number of times that a zone left a server that was silent or did not take the connection in time.
    pub given_up: u64,
    /// Number of connections and attempts that have ended for any reason.
    pub ended: u64,
    /// The longest pause of a zone before its next attempt.
    pub longest_back_off: Duration,
    /// Whether the transactions of new routes ask for a sync.
    pub asks_for_sync: bool,
    probe_interval: Duration,
}

struct Client {
    zone: Zone,
    redial: Redial,
    link: Option<Link>,
}

struct Link {
    connection: Connection,
    skimmer: Skimmer,
    watch: Watch,
    /// Whether the zone is in [`Fleet::readable`].
    listed: bool,
    /// No further event follows the server's close, so reading must go on to the end even after a short read.
    hung_up: bool,
}

impl Fleet {
    pub fn new(endpoints: Vec<Endpoint>, network: Option<Ipv4Addr>) -> Result<Self> {
        Ok(Self {
            poll: Poll::new()?,
            events: Events::with_capacity(16 << 10),
            endpoints,
            network,
            clients: Vec::new(),
            dials: BinaryHeap::new(),
            readable: Vec::new(),
            scratch: vec![0; READ_BUFFER_SIZE],
            next_watch: Instant::now(),
            routes: 0,
            received: 0,
            lost: 0,
            given_up: 0,
            ended: 0,
            longest_back_off: Duration::ZERO,
            asks_for_sync: false,
            probe_interval: PROBE_INTERVAL,
        })
    }

    /// Adds zones until there are `zones`. They connect as soon as the fleet runs.
    pub fn grow_to(&mut self, zones: usize) {
        for number in self.clients.len()..zones {
            self.clients.push(Client {
                zone: Zone::new(),
                redial: Redial::new(number, self.endpoints.len()),
                link: None,
            });
            self.dials.push(Reverse((Instant::now(), number)));
        }
    }

    /// Lets the zone `writer` insert the rows of `zone`, and then its first routes.
    pub fn register(&mut self, writer: usize, zone: usize, routes: usize) -> Result<()> {
        self.write(writer, requests::register(zone))?;
        let transaction = requests::advertise(zone, self.new_routes(routes), false);
        self.write(writer, transaction)
    }

    /// Lets a zone insert one more route.
    pub fn advertise(&mut self, zone: usize) -> Result<()> {
        let transaction = requests::advertise(zone, self.new_routes(1), self.asks_for_sync);
        self.write(zone, transaction)
    }

    /// Lets a zone replace its routes that the other zones do not count.
    pub fn replace_routes(&mut self, zone: usize, routes: Range<usize>) -> Result<()> {
        self.write(zone, requests::replace_routes(zone, routes))
    }

    /// Lets a zone close its connection, if it has one, and connect again at once.
    pub fn reconnect(&mut self, zone: usize) {
        if self.clients[zone].link.is_some() {
            self.readable.retain(|it| *it != zone);
            self.hang_up(zone, End::Deposed);
        }
    }

    /// Sets `ic_probe_interval`. It applies from the next message that a zone receives.
    pub fn set_probe_interval(&mut self, interval: Duration) {
        self.probe_interval = interval;
    }

    fn new_routes(&mut self, count: usize) -> Range<usize> {
        self.routes += count;
        self.routes - count..self.routes
    }

    /// Sends a transaction now, or when the zone has a server.
    fn write(&mut self, number: usize, transaction: String) -> Result<()> {
        let client = &mut self.clients[number];
        client.zone.queue(transaction);
        if let Some(link) = &mut client.link {
            client.zone.write(link.connection.outgoing());
            link.connection.flush()?;
        }
        Ok(())
    }

    /// Returns the number of zones that are connected and have all routes.
    pub fn current(&self) -> usize {
        let is_current = |client: &&Client| client.zone.is_current(self.routes);
        self.clients.iter().filter(is_current).count()
    }

    /// Returns the number of zones at each server.
    pub fn spread(&self) -> Vec<usize> {
        let mut counts = vec![0; self.endpoints.len()];
        for client in &self.clients {
            counts[client.redial.remote()] += 1;
        }
        counts
    }

    /// Runs until all zones are current, and returns whether they were before the deadline.
    pub fn run_until_current(&mut self, deadline: Instant) -> Result<bool> {
        loop {
            let is_current = |client: &Client| client.zone.is_current(self.routes);
            if self.clients.iter().all(is_current) {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
            self.turn(deadline)?;
        }
    }

    pub fn run_for(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.turn(end)?;
        }
        Ok(())
    }

    /// Dials where it is time, waits for events until `latest`, and reads once for each zone that has bytes.
    fn turn(&mut self, latest: Instant) -> Result<()> {
        let mut wake = latest.min(self.next_watch);
        while let Some(&Reverse((due, number))) = self.dials.peek() {
            if due > Instant::now() {
                wake = wake.min(due);
                break;
            }
            self.dials.pop();
            self.dial(number)?;
        }
        // Silence is judged at a time before the poll, so that this program's own delays do not count as a server's.
        let now = Instant::now();
        let wait = if self.readable.is_empty() {
            wake.saturating_duration_since(now)
        } else {
            Duration::ZERO
        };
        match self.poll.poll(&mut self.events, Some(wait)) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(()),
            other => other.context("cannot poll")?,
        }
        for event in &self.events {
            let number = event.token().0;
            let Some(link) = &mut self.clients[number].link else {
                continue;
            };
            link.connection.flush()?;
            link.hung_up |= event.is_read_closed() || event.is_error();
            if !link.hung_up && !link.watch.is_connected() {
                link.watch.hear(Instant::now(), self.probe_interval);
            }
            if (event.is_readable() || link.hung_up) && !std::mem::replace(&mut link.listed, true) {
                self.readable.push(number);
            }
        }
        for number in std::mem::take(&mut self.readable) {
            let end = self.read(number);
            if let Some(end) = end.with_context(|| format!("zone {number}"))? {
                self.hang_up(number, end);
            }
        }
        if now >= self.next_watch {
            self.next_watch = now + WATCH_INTERVAL;
            self.watch(now)?;
        }
        Ok(())
    }

    fn watch(&mut self, now: Instant) -> Result<()> {
        for number in 0..self.clients.len() {
            let Some(link) = self.clients[number]
                .link
                .as_mut()
                .filter(|link| !link.listed)
            else {
                continue;
            };
            match link.watch.check(now, self.probe_interval) {
                None => {}
                Some(Silence::Probe) => {
                    let probe = requests::probe();
                    link.connection.outgoing().extend(probe.as_bytes());
                    link.connection.flush()?;
                }
                Some(Silence::GiveUp) => {
                    let end = link.watch.end();
                    self.given_up += 1;
                    self.hang_up(number, end);
                }
            }
        }
        Ok(())
    }

    fn dial(&mut self, number: usize) -> Result<()> {
        let client = &mut self.clients[number];
        let source = self.network.map(|network| host(network, number));
        let mut connection = match Connection::dial(&self.endpoints[client.redial.remote()], source)
        {
            Ok(connection) => connection,
            Err(error) => {
                use ErrorKind::{ConnectionRefused, NotFound, WouldBlock};
                // These are how a Unix socket refuses. Anything else is a fault of this machine, not of the server.
                if !matches!(error.kind(), ConnectionRefused | NotFound | WouldBlock) {
                    return Err(error).context("cannot connect");
                }
                self.hang_up(number, End::Unsuitable);
                return Ok(());
            }
        };
        let interest = Interest::READABLE | Interest::WRITABLE;
        let registry = self.poll.registry();
        registry.register(&mut connection, Token(number), interest)?;
        let first = requests::server_schema();
        connection.outgoing().extend_from_slice(first.as_bytes());
        client.link = Some(Link {
            connection,
            skimmer: Skimmer::default(),
            watch: client.redial.watch(Instant::now()),
            listed: false,
            hung_up: false,
        });
        Ok(())
    }

    /// Reads once, and returns how the connection has ended if it has.
    fn read(&mut self, number: usize) -> Result<Option<End>> {
        let Client { zone, link, .. } = &mut self.clients[number];
        let link = link.as_mut().context("no connection")?;
        link.listed = false;
        let Some(length) = link.connection.read_bytes(&mut self.scratch)? else {
            return Ok(None);
        };
        if length == 0 {
            self.lost += u64::from(link.watch.is_connected());
            return Ok(Some(link.watch.end()));
        }
        self.received += length as u64;
        link.watch.hear(Instant::now(), self.probe_interval);
        let mut piece = &self.scratch[..length];
        while let Some(message) = link.skimmer.next(&mut piece) {
            if let Some(end) = zone.receive(message, self.routes, link.connection.outgoing())? {
                return Ok(Some(end));
            }
        }
        link.connection.flush()?;
        if length == self.scratch.len() || link.hung_up {
            link.listed = true;
            self.readable.push(number);
        }
        Ok(None)
    }

    /// Closes a zone's connection. The routes of a partly received message are lost with it.
    fn hang_up(&mut self, number: usize, end: End) {
        let client = &mut self.clients[number];
        client.link = None;
        client.zone.disconnect();
        let back_off = client.redial.after(end);
        self.ended += 1;
        self.longest_back_off = self.longest_back_off.max(back_off);
        let due = Instant::now() + back_off;
        self.dials.push(Reverse((due, number)));
    }
}
