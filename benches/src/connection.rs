//! One client's connection: unsent bytes, and a partly received message.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use memchr::memmem;
use mio::event::Source;
use mio::{Interest, Registry, Token};
use socket2::{Domain, Socket, Type};

use crate::contender::Endpoint;
use crate::frame::Framer;
use crate::reply::excerpt;

/// An event on a connection.
pub enum Event<'a> {
    /// One complete message.
    Message(&'a [u8]),
    /// A message that was counted and not stored ([`Connection::skip`]).
    Skipped,
    /// The server closed the connection.
    Closed,
}

/// A client's non-blocking connection, used by one thread.
pub struct Connection {
    stream: Stream,
    framer: Framer,
    /// The first part of an incomplete message.
    partial: Vec<u8>,
    skip: Option<Skip>,
    /// Unsent bytes, from index `sent` on.
    outgoing: Vec<u8>,
    sent: usize,
    closed: bool,
}

/// A message of known length that is discarded while it arrives.
struct Skip {
    length: usize,
    arrived: usize,
}

impl Connection {
    /// Connects, and makes the stream non-blocking.
    pub fn open(endpoint: &Endpoint) -> Result<Self> {
        let stream =
            Stream::open(endpoint).with_context(|| format!("cannot connect to {endpoint:?}"))?;
        Ok(Self::new(stream))
    }

    /// Starts to connect, and does not wait. If the server refuses, the connection appears closed. `source` is
    /// the address to connect from, or `None` for any.
    pub fn dial(endpoint: &Endpoint, source: Option<Ipv4Addr>) -> io::Result<Self> {
        Ok(Self::new(match endpoint {
            Endpoint::Tcp(address) => {
                let stream = match source {
                    Some(source) => dial_from(source, *address)?,
                    None => mio::net::TcpStream::connect(*address)?,
                };
                stream.set_nodelay(true)?;
                Stream::Tcp(stream)
            }
            Endpoint::Unix(path) => Stream::Unix(mio::net::UnixStream::connect(path)?),
        }))
    }

    fn new(stream: Stream) -> Self {
        Self {
            stream,
            framer: Framer::default(),
            partial: Vec::new(),
            skip: None,
            outgoing: Vec::new(),
            sent: 0,
            closed: false,
        }
    }

    /// Returns the buffer for requests. [`Connection::flush`] sends it.
    pub fn outgoing(&mut self) -> &mut Vec<u8> {
        &mut self.outgoing
    }

    /// Reports the next message, which must be `length` bytes long, as [`Event::Skipped`].
    pub fn skip(&mut self, length: usize) {
        self.skip = Some(Skip { length, arrived: 0 });
    }

    /// Sends as much as the socket accepts.
    pub fn flush(&mut self) -> Result<()> {
        while self.sent < self.outgoing.len() {
            match self.stream.as_io().write(&self.outgoing[self.sent..]) {
                Ok(0) => bail!("the socket accepts no more bytes"),
                Ok(written) => self.sent += written,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if is_gone(&error) => break,
                Err(error) => return Err(error).context("cannot send"),
            }
        }
        self.outgoing.clear();
        self.sent = 0;
        Ok(())
    }

    /// Reads once into `scratch`, without looking for messages. Returns the length, which is 0 if the connection is
    /// closed, or `None` if nothing has arrived.
    pub fn read_bytes(&mut self, scratch: &mut [u8]) -> Result<Option<usize>> {
        loop {
            return match self.stream.as_io().read(scratch) {
                Ok(length) => Ok(Some(length)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) if is_gone(&error) => Ok(Some(0)),
                Err(error) => Err(error).context("cannot read"),
            };
        }
    }

    /// Reads once into `scratch`, and passes all complete messages to `handle`. Returns whether there may be more to
    /// read.
    ///
    /// The server's `echo` requests do not reach `handle`: their replies are appended to the outgoing bytes.
    pub fn read(
        &mut self,
        scratch: &mut [u8],
        mut handle: impl FnMut(Event<'_>, &mut Vec<u8>) -> Result<()>,
    ) -> Result<bool> {
        if self.closed {
            return Ok(false);
        }
        let Some(length) = self.read_bytes(scratch)? else {
            return Ok(false);
        };
        if length == 0 {
            self.closed = true;
            handle(Event::Closed, &mut self.outgoing)?;
            return Ok(false);
        }
        let mut piece = &scratch[..length];
        while !piece.is_empty() {
            if self.skip.is_some() && self.partial.is_empty() {
                piece = self.count(piece, &mut handle)?;
                continue;
            }
            let Some(end) = self.framer.scan(piece) else {
                self.partial.extend_from_slice(piece);
                break;
            };
            if self.partial.is_empty() {
                deliver(&piece[..end], &mut self.outgoing, &mut handle)?;
            } else {
                self.partial.extend_from_slice(&piece[..end]);
                deliver(&self.partial, &mut self.outgoing, &mut handle)?;
                self.partial.clear();
            }
            piece = &piece[end..];
        }
        // A short read has emptied the socket, and new bytes cause a new event. So no read has to end with EAGAIN.
        Ok(length == scratch.len())
    }

    /// Counts bytes of the skipped message, and returns the bytes after it.
    fn count<'a>(
        &mut self,
        piece: &'a [u8],
        handle: &mut impl FnMut(Event<'_>, &mut Vec<u8>) -> Result<()>,
    ) -> Result<&'a [u8]> {
        let Some(skip) = &mut self.skip else {
            return Ok(piece);
        };
        if skip.arrived == 0
            && (piece[0] != b'{' || memmem::find(head(piece), b"\"error\":{").is_some())
        {
            bail!(
                "expected a reply of {} bytes, got {}",
                skip.length,
                excerpt(piece)
            );
        }
        let taken = piece.len().min(skip.length - skip.arrived);
        skip.arrived += taken;
        if skip.arrived == skip.length {
            let after = piece.get(taken).copied();
            if piece[taken - 1] != b'}' || after.is_some_and(|byte| byte != b'{') {
                bail!("the reply is not {} bytes long", skip.length);
            }
            self.skip = None;
            handle(Event::Skipped, &mut self.outgoing)?;
        }
        Ok(&piece[taken..])
    }
}

impl Source for Connection {
    fn register(
        &mut self,
        registry: &Registry,
        token: Token,
        interests: Interest,
    ) -> io::Result<()> {
        self.stream.as_source().register(registry, token, interests)
    }
    fn reregister(
        &mut self,
        registry: &Registry,
        token: Token,
        interests: Interest,
    ) -> io::Result<()> {
        self.stream
            .as_source()
            .reregister(registry, token, interests)
    }
    fn deregister(&mut self, registry: &Registry) -> io::Result<()> {
        self.stream.as_source().deregister(registry)
    }
}

/// Returns a socket with a source address.
pub fn socket_at(source: Ipv4Addr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from((source, 0)).into())?;
    Ok(socket)
}

fn dial_from(source: Ipv4Addr, server: SocketAddr) -> io::Result<mio::net::TcpStream> {
    let socket = socket_at(source)?;
    socket.set_nonblocking(true)?;
    match socket.connect(&server.into()) {
        Err(error) if error.raw_os_error() != Some(nix::libc::EINPROGRESS) => Err(error),
        _ => Ok(mio::net::TcpStream::from_std(socket.into())),
    }
}

/// Passes a message to `handle`, or replies to it if it is the server's `echo`.
fn deliver(
    message: &[u8],
    outgoing: &mut Vec<u8>,
    handle: &mut impl FnMut(Event<'_>, &mut Vec<u8>) -> Result<()>,
) -> Result<()> {
    if answer_probe(message, outgoing)? {
        return Ok(());
    }
    handle(Event::Message(message), outgoing)
}

/// Appends the reply if the message is the server's `echo`, and returns whether it is.
pub fn answer_probe(message: &[u8], outgoing: &mut Vec<u8>) -> Result<bool> {
    // A probe is short. No other short message contains the quoted word.
    if message.len() < 100 && memmem::find(message, b"\"echo\"").is_some() {
        let probe: serde_json::Value = serde_json::from_slice(message)?;
        if probe["method"] == "echo" {
            let answer =
                serde_json::json!({"id": probe["id"], "result": probe["params"], "error": null});
            outgoing.extend_from_slice(answer.to_string().as_bytes());
            return Ok(true);
        }
    }
    Ok(false)
}

fn head(piece: &[u8]) -> &[u8] {
    &piece[..piece.len().min(64)]
}

/// Returns whether the error means that the peer has closed the connection, or has never taken it.
fn is_gone(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::TimedOut
            | io::ErrorKind::BrokenPipe
    )
}

enum Stream {
    Tcp(mio::net::TcpStream),
    Unix(mio::net::UnixStream),
}

/// The common operations of both stream types.
trait ReadWrite: Read + Write {}
impl<T: Read + Write> ReadWrite for T {}

impl Stream {
    fn open(endpoint: &Endpoint) -> io::Result<Self> {
        match endpoint {
            Endpoint::Tcp(address) => {
                let stream =
                    std::net::TcpStream::connect_timeout(address, Duration::from_secs(30))?;
                stream.set_nodelay(true)?;
                stream.set_nonblocking(true)?;
                Ok(Stream::Tcp(mio::net::TcpStream::from_std(stream)))
            }
            Endpoint::Unix(path) => {
                let stream = std::os::unix::net::UnixStream::connect(path)?;
                stream.set_nonblocking(true)?;
                Ok(Stream::Unix(mio::net::UnixStream::from_std(stream)))
            }
        }
    }

    fn as_io(&mut self) -> &mut dyn ReadWrite {
        match self {
            Stream::Tcp(stream) => stream,
            Stream::Unix(stream) => stream,
        }
    }

    fn as_source(&mut self) -> &mut dyn Source {
        match self {
            Stream::Tcp(stream) => stream,
            Stream::Unix(stream) => stream,
        }
    }
}
