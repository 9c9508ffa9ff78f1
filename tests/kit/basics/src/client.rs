//! A raw JSON-RPC client: it sends any bytes, also invalid messages, and receives complete messages. Every wait has a
//! deadline.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use ovsdb::jsonrpc::Framer;
use serde_json::{Value, json};

use crate::wait::DEADLINE;

/// One connection to a server.
#[derive(Debug)]
pub struct Client {
    stream: Stream,
    received: Framer,
    notifications: VecDeque<Value>,
    next_id: u64,
    /// Whether the client replies to the server's `echo` requests (inactivity probes) and does not return them. True by
    /// default.
    pub answer_echo: bool,
    /// Timeout of [`Client::receive`], [`Client::reply`] and [`Client::call`].
    pub deadline: Duration,
}

/// The next event on a connection.
#[derive(Clone, Debug, PartialEq)]
pub enum Received {
    /// A complete message.
    Message(Value),
    /// The server closed the connection.
    Closed,
    /// No message before the deadline.
    Nothing,
}

#[derive(Debug)]
enum Stream {
    Unix(UnixStream),
    Tcp(TcpStream),
}

impl Client {
    /// Connects over a Unix socket.
    ///
    /// # Errors
    /// If no server listens on it.
    pub fn unix(path: &Path) -> io::Result<Self> {
        Ok(Self::new(Stream::Unix(UnixStream::connect(path)?)))
    }

    /// Connects over TCP.
    ///
    /// # Errors
    /// If no server listens on it.
    pub fn tcp(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, DEADLINE)?;
        stream.set_nodelay(true)?;
        Ok(Self::new(Stream::Tcp(stream)))
    }

    /// Creates a client on an accepted connection.
    ///
    /// # Errors
    /// If the socket option cannot be set.
    pub fn accepted(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self::new(Stream::Tcp(stream)))
    }

    fn new(stream: Stream) -> Self {
        Self {
            stream,
            received: Framer::default(),
            notifications: VecDeque::new(),
            next_id: 1,
            answer_echo: true,
            deadline: DEADLINE,
        }
    }

    /// Sends bytes unchanged.
    ///
    /// # Errors
    /// If the connection is closed, or does not accept the bytes in time.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.stream {
            Stream::Unix(stream) => {
                stream.set_write_timeout(Some(DEADLINE))?;
                stream.write_all(bytes)
            }
            Stream::Tcp(stream) => {
                stream.set_write_timeout(Some(DEADLINE))?;
                stream.write_all(bytes)
            }
        }
    }

    /// Closes the sending direction of the connection. The client can still receive.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn finish_sending(&mut self) -> io::Result<()> {
        match &self.stream {
            Stream::Unix(stream) => stream.shutdown(std::net::Shutdown::Write),
            Stream::Tcp(stream) => stream.shutdown(std::net::Shutdown::Write),
        }
    }

    /// Sends one message.
    ///
    /// # Errors
    /// See [`Client::send_bytes`].
    pub fn send(&mut self, message: &Value) -> io::Result<()> {
        self.send_bytes(message.to_string().as_bytes())
    }

    /// Sends a request under a new ID, and returns the ID.
    ///
    /// # Errors
    /// See [`Client::send_bytes`].
    pub fn request(&mut self, method: &str, params: Value) -> io::Result<Value> {
        let id = json!(self.next_id);
        self.next_id += 1;
        self.send(&json!({"method": method, "params": params, "id": id}))?;
        Ok(id)
    }

    /// Returns the next message of any kind. Messages that [`Client::reply`] stored come first.
    ///
    /// # Errors
    /// If no message arrives before the deadline, the connection is closed, or the message is not JSON.
    pub fn receive(&mut self) -> Result<Value> {
        self.receive_or_end()?
            .context("the server closed the connection")
    }

    /// Like [`Client::receive`], but returns `None` if the connection is closed.
    ///
    /// # Errors
    /// If no message arrives before the deadline, or the message is not JSON.
    pub fn receive_or_end(&mut self) -> Result<Option<Value>> {
        if let Some(message) = self.notifications.pop_front() {
            return Ok(Some(message));
        }
        match self.receive_within(self.deadline)? {
            Received::Message(message) => Ok(Some(message)),
            Received::Closed => Ok(None),
            Received::Nothing => bail!("no message within {:?}", self.deadline),
        }
    }

    /// Returns the reply to the request with this ID. Other messages that arrive before it are stored for
    /// [`Client::notifications`].
    ///
    /// # Errors
    /// See [`Client::receive`].
    pub fn reply(&mut self, id: &Value) -> Result<Value> {
        let until = Instant::now() + self.deadline;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let message = self
                .next_message(left)
                .with_context(|| format!("waiting for the reply to {id}"))?;
            if message.get("method").is_none() && message.get("id") == Some(id) {
                return Ok(message);
            }
            self.notifications.push_back(message);
        }
    }

    /// Sends a request, and returns the `result` of its reply.
    ///
    /// # Errors
    /// See [`Client::receive`]. Also if the reply has an `error`.
    pub fn call(&mut self, method: &str, params: Value) -> Result<Value> {
        let id = self.request(method, params)?;
        let mut reply = self.reply(&id)?;
        if let Some(error) = reply.get("error")
            && !error.is_null()
        {
            bail!("{method}: {error}");
        }
        reply
            .get_mut("result")
            .map(Value::take)
            .with_context(|| format!("{method}: a reply without a result"))
    }

    /// Executes operations on a database, and returns their results.
    ///
    /// # Errors
    /// See [`Client::call`]. Errors of single operations are part of the results.
    pub fn transact(&mut self, database: &str, operations: &[Value]) -> Result<Vec<Value>> {
        let mut params = vec![json!(database)];
        params.extend_from_slice(operations);
        match self.call("transact", Value::Array(params))? {
            Value::Array(results) => Ok(results),
            other => bail!("transact: expected an array, got {other}"),
        }
    }

    /// Returns and removes the messages that [`Client::reply`] stored.
    pub fn notifications(&mut self) -> Vec<Value> {
        self.notifications.drain(..).collect()
    }

    fn next_message(&mut self, limit: Duration) -> Result<Value> {
        match self.receive_within(limit)? {
            Received::Message(message) => Ok(message),
            Received::Closed => bail!("the server closed the connection"),
            Received::Nothing => bail!("no message within {limit:?}"),
        }
    }

    /// Waits for a message for `limit` at most. Ignores messages that [`Client::reply`] stored.
    ///
    /// # Errors
    /// If the message is not JSON.
    pub fn receive_within(&mut self, limit: Duration) -> Result<Received> {
        let until = Instant::now() + limit;
        loop {
            let next = self.received.take();
            if let Some(document) = next.context("invalid JSON from the server")? {
                // Both servers return IDs unchanged, even those that are not valid UTF-8.
                let text = String::from_utf8_lossy(document.text());
                let message: Value = serde_json::from_str(&text)
                    .with_context(|| text.clone().into_owned())
                    .context("invalid JSON from the server")?;
                if self.answer_echo && message["method"] == "echo" {
                    let reply =
                        json!({"result": message["params"], "error": null, "id": message["id"]});
                    // If the connection is closed, the next read reports it.
                    let _ = self.send(&reply);
                    continue;
                }
                return Ok(Received::Message(message));
            }
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(Received::Nothing);
            }
            match self.read(left) {
                Ok(0) => return Ok(Received::Closed),
                Ok(_) => {}
                Err(error) => match error.kind() {
                    io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {}
                    io::ErrorKind::Interrupted => {}
                    io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
                        return Ok(Received::Closed);
                    }
                    _ => return Err(error.into()),
                },
            }
        }
    }

    fn read(&mut self, limit: Duration) -> io::Result<usize> {
        let mut chunk = [0; 64 * 1024];
        let count = match &mut self.stream {
            Stream::Unix(stream) => {
                stream.set_read_timeout(Some(limit))?;
                stream.read(&mut chunk)?
            }
            Stream::Tcp(stream) => {
                stream.set_read_timeout(Some(limit))?;
                stream.read(&mut chunk)?
            }
        };
        self.received.tidy();
        self.received.push(&chunk[..count]);
        Ok(count)
    }
}
