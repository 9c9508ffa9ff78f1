//! Sockets for incoming connections.

use std::io;
use std::net::SocketAddr;

use ovsdb_net::stream::Stream;
use ovsdb_net::unix::{self, SocketFile};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::Mutex;

use super::network::{Incoming, ListenAddress, Network};
use super::progress::limit_unsent_bytes;

/// Maximum number of connections that the kernel queues until they are accepted.
const LISTEN_BACKLOG: i32 = 128;

#[derive(Debug)]
pub(super) enum Listener {
    Tcp(TcpListener),
    Unix {
        listener: UnixListener,
        _file: SocketFile,
    },
    Other(Mutex<Incoming>),
}

pub(super) enum IncomingStream {
    /// TCP connection with its source address.
    Tcp(TcpStream, SocketAddr),
    /// Connection to a Unix socket.
    Unix(UnixStream),
    /// A connection from a [`Network`], with its source address.
    Other(Stream, String),
}

impl Listener {
    pub(super) fn open(at: &ListenAddress, network: Option<&dyn Network>) -> io::Result<Listener> {
        if let Some(network) = network {
            return Ok(Listener::Other(Mutex::new(network.listen(at)?)));
        }
        let opened = match at {
            ListenAddress::Tcp(address) => open_tcp(*address).map(Listener::Tcp),
            // `NamedListeners` resolves a name, and opens a listener for each of its addresses.
            ListenAddress::Name(..) => Err(io::ErrorKind::InvalidInput.into()),
            ListenAddress::Unix(path) => {
                let opened = unix::listen(path, LISTEN_BACKLOG);
                opened.map(|(listener, _file)| Listener::Unix { listener, _file })
            }
        };
        opened.map_err(|error| io::Error::new(error.kind(), format!("{at}: {error}")))
    }

    /// Accepts the next connection. Cancel safe.
    pub(super) async fn accept(&self) -> io::Result<IncomingStream> {
        match self {
            Listener::Tcp(listener) => {
                let (stream, from) = listener.accept().await?;
                // A failure only delays small messages.
                let _ = stream.set_nodelay(true);
                limit_unsent_bytes(&stream);
                Ok(IncomingStream::Tcp(stream, from))
            }
            Listener::Unix { listener, .. } => {
                let (stream, _) = listener.accept().await?;
                Ok(IncomingStream::Unix(stream))
            }
            Listener::Other(incoming) => match incoming.lock().await.recv().await {
                Some((stream, from)) => Ok(IncomingStream::Other(stream, from)),
                None => std::future::pending().await,
            },
        }
    }
}

fn open_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM.nonblocking(),
        Some(Protocol::TCP),
    )?;
    // Connections of a previous process in TIME_WAIT must not block the port.
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.bind(&address.into())?;
    socket.listen(LISTEN_BACKLOG)?;
    TcpListener::from_std(socket.into())
}
