//! Many connections, served by one thread with one epoll.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use mio::{Events, Interest, Poll, Token};

use crate::connection::{Connection, Event};
use crate::contender::Endpoint;
use crate::reply::{self, Expect};

/// Bytes per read from a connection.
pub const READ_BUFFER_SIZE: usize = 256 << 10;

/// Maximum time without any message from the server. After it the run fails.
const MAX_SILENCE: Duration = Duration::from_secs(180);

/// The connections to one server.
pub struct Swarm {
    poll: Poll,
    events: Events,
    endpoint: Endpoint,
    connections: Vec<Connection>,
    scratch: Vec<u8>,
    /// Connections that may have unread bytes without a new epoll event.
    unfinished: Vec<usize>,
    last_event: Instant,
}

impl Swarm {
    /// Creates a swarm without connections.
    pub fn new(endpoint: Endpoint) -> Result<Self> {
        Ok(Self {
            poll: Poll::new()?,
            events: Events::with_capacity(1024),
            endpoint,
            connections: Vec::new(),
            scratch: vec![0; READ_BUFFER_SIZE],
            unfinished: Vec::new(),
            last_event: Instant::now(),
        })
    }

    /// Opens a connection and returns its index. The server has replied to an `echo` on it by then: without that wait,
    /// many connections at once would overflow the queue of the listening socket.
    pub fn add(&mut self) -> Result<usize> {
        let mut connection = Connection::open(&self.endpoint)?;
        let number = self.connections.len();
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.poll
            .registry()
            .register(&mut connection, Token(number), interest)?;
        self.connections.push(connection);
        self.call(
            number,
            br#"{"method":"echo","params":[],"id":0}"#,
            Expect::Anything,
        )?;
        Ok(number)
    }

    /// Opens `count` more connections.
    pub fn add_many(&mut self, count: usize) -> Result<()> {
        (0..count).try_for_each(|_| self.add().map(drop))
    }

    /// Replaces a closed connection by a new one.
    pub fn reconnect(&mut self, number: usize) -> Result<()> {
        let mut connection = Connection::open(&self.endpoint)?;
        let _ = self
            .poll
            .registry()
            .deregister(&mut self.connections[number]);
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.poll
            .registry()
            .register(&mut connection, Token(number), interest)?;
        self.connections[number] = connection;
        Ok(())
    }

    /// Returns connection `number`.
    pub fn connection(&mut self, number: usize) -> &mut Connection {
        &mut self.connections[number]
    }

    /// Sends a request on connection `number`, without waiting for the reply.
    pub fn send(&mut self, number: usize, request: &[u8]) -> Result<()> {
        let connection = &mut self.connections[number];
        connection.outgoing().extend_from_slice(request);
        connection.flush()
    }

    /// Sends a request, waits for the reply and returns it. Fails if the reply is not a success, or if any other
    /// message arrives before it.
    pub fn call(&mut self, number: usize, request: &[u8], expect: Expect) -> Result<Vec<u8>> {
        self.send(number, request)?;
        let mut answer = None;
        while answer.is_none() {
            self.turn(None, |from, event, _| match event {
                Event::Message(message) if from == number => {
                    reply::check(message, expect)?;
                    answer = Some(message.to_vec());
                    Ok(())
                }
                Event::Message(message) => {
                    bail!("connection {from} received {}", reply::excerpt(message))
                }
                Event::Skipped => Ok(()),
                Event::Closed => bail!("the server closed connection {from}"),
            })?;
        }
        answer.context("no reply")
    }

    /// Waits until a message arrives or `timeout` has passed, and passes all messages to `handle`. The bytes that
    /// `handle` writes to its buffer are sent on the same connection.
    pub fn turn(
        &mut self,
        timeout: Option<Duration>,
        mut handle: impl FnMut(usize, Event<'_>, &mut Vec<u8>) -> Result<()>,
    ) -> Result<()> {
        let wait = if self.unfinished.is_empty() {
            timeout.or(Some(MAX_SILENCE))
        } else {
            Some(Duration::ZERO)
        };
        match self.poll.poll(&mut self.events, wait) {
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => return Ok(()),
            other => other.context("cannot poll")?,
        }
        let mut ready = std::mem::take(&mut self.unfinished);
        let known = ready.len();
        for event in &self.events {
            let number = event.token().0;
            if event.is_writable() {
                self.connections[number].flush()?;
            }
            if event.is_readable() && !ready[..known].contains(&number) {
                ready.push(number);
            }
        }
        if !ready.is_empty() {
            self.last_event = Instant::now();
        } else if self.last_event.elapsed() >= MAX_SILENCE {
            bail!("no message from the server for {MAX_SILENCE:?}");
        }
        for number in ready.drain(..) {
            let connection = &mut self.connections[number];
            let more =
                connection.read(&mut self.scratch, |event, out| handle(number, event, out))?;
            connection.flush()?;
            if more {
                self.unfinished.push(number);
            }
        }
        Ok(())
    }
}
