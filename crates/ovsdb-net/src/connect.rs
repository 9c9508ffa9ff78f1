//! Opening a single connection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::{TcpSocket, TcpStream, UnixStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use crate::address::{Address, Host, Transport};
use crate::stream::Stream;
use crate::tls::Tls;
use crate::{names, unix};

/// Time after which the next address of a name is tried beside those that have not responded yet.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(150);

#[derive(Debug)]
pub enum RawConnection {
    /// TCP without TLS.
    Plain(TcpStream),
    Unix(UnixStream),
    /// TCP with TLS.
    Tls(Box<TlsStream<TcpStream>>),
}

impl From<RawConnection> for Stream {
    fn from(connection: RawConnection) -> Stream {
        match connection {
            RawConnection::Plain(stream) => Stream::Tcp(stream),
            RawConnection::Unix(stream) => Stream::Unix(stream),
            RawConnection::Tls(stream) => Stream::Tls(Box::new((*stream).into())),
        }
    }
}

/// Reason why a connection attempt failed.
#[derive(Debug)]
pub struct ConnectError {
    /// Error of the operating system or of TLS.
    pub error: io::Error,
    /// Whether the TCP connection was established, but the TLS handshake failed.
    pub no_tls: bool,
}

impl From<io::Error> for ConnectError {
    fn from(error: io::Error) -> ConnectError {
        ConnectError {
            error,
            no_tls: false,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct ConnectTimeouts {
    /// Timeout for the TCP connection.
    pub connect: Duration,
    /// Timeout for the TLS handshake that follows.
    pub handshake: Duration,
}

/// Connects to an address, with TLS for `ssl:` addresses. Relative paths in `unix:` addresses start from `base_dir`.
///
/// # Errors
/// If the connection is refused or times out, or if the TLS handshake fails.
pub async fn connect(
    address: &Address,
    base_dir: &Path,
    tls: Option<&Arc<Tls>>,
    timeouts: ConnectTimeouts,
) -> Result<RawConnection, ConnectError> {
    connect_from(None, address, base_dir, tls, timeouts).await
}

/// Connects like [`connect`], from an address of `source`. The system chooses the source instead if this machine has
/// none of them from which the destination can be reached.
///
/// # Errors
/// As for [`connect`].
pub async fn connect_from(
    source: Option<&Host>,
    address: &Address,
    base_dir: &Path,
    tls: Option<&Arc<Tls>>,
    timeouts: ConnectTimeouts,
) -> Result<RawConnection, ConnectError> {
    let (transport, host, port) = match address {
        Address::Unix(path) => {
            return Ok(RawConnection::Unix(unix::connect(&base_dir.join(path))?));
        }
        Address::Network {
            transport,
            host,
            port,
        } => (transport, host, port),
    };
    let timed_out = |_| {
        if names::addresses(host).is_empty() {
            names::unresolved(host)
        } else {
            io::ErrorKind::TimedOut.into()
        }
    };
    let stream = timeout(timeouts.connect, connect_tcp(source, host, *port));
    let stream = stream.await.map_err(timed_out)??;
    // Without a listener, a socket can connect to itself if the port is in the range of ephemeral ports.
    if stream.local_addr()? == stream.peer_addr()? {
        return Err(io::Error::from(io::ErrorKind::ConnectionRefused).into());
    }
    stream.set_nodelay(true)?;
    if *transport == Transport::Tcp {
        return Ok(RawConnection::Plain(stream));
    }
    let Some(tls) = tls else {
        let text = "no TLS keys configured";
        return Err(io::Error::new(io::ErrorKind::Unsupported, text).into());
    };
    match tls
        .connect(&host.to_resolve(), stream, timeouts.handshake)
        .await
    {
        Ok(stream) => Ok(RawConnection::Tls(Box::new(stream))),
        Err(error) => Err(ConnectError {
            no_tls: true,
            error: error.into_io(),
        }),
    }
}

/// Connects to the first address of a host that accepts.
async fn connect_tcp(source: Option<&Host>, host: &Host, port: u16) -> io::Result<TcpStream> {
    if let Host::V6(_, Some(_)) = host {
        // Only the resolver knows the number of the network interface.
        return TcpStream::connect((host.to_resolve(), port)).await;
    }
    let mut destinations = names::resolve(host).await?.into_iter();
    // The connection may work without the source, so a name server that is slow to fail must not delay it.
    if let Some(source) = source.filter(|source| names::addresses(source).is_empty()) {
        let _ = timeout(NEXT_ADDRESS_DELAY, names::resolve(source)).await;
    }
    let sources = source.map(names::addresses).unwrap_or_default();
    let mut attempts = JoinSet::new();
    let mut error = names::unresolved(host);
    loop {
        if let Some(to) = destinations.next() {
            let socket = sources.iter().find_map(|from| bound_socket(*from, to));
            attempts.spawn(async move {
                match socket {
                    Some(socket) => socket.connect(SocketAddr::new(to, port)).await,
                    None => TcpStream::connect((to, port)).await,
                }
            });
        }
        match timeout(NEXT_ADDRESS_DELAY, attempts.join_next()).await {
            Ok(Some(attempt)) => match attempt? {
                Ok(stream) => return Ok(stream),
                // A refusal shows most: the host is up, and the server is not.
                Err(_) if error.kind() == io::ErrorKind::ConnectionRefused => {}
                Err(failure) => error = failure,
            },
            Ok(None) => return Err(error),
            Err(_) => {}
        }
    }
}

/// Returns a socket with a source address, or `None` if it could not connect to the destination.
fn bound_socket(source: IpAddr, destination: IpAddr) -> Option<TcpSocket> {
    if source.is_loopback() != destination.is_loopback() {
        return None;
    }
    let socket = match (source, destination) {
        (IpAddr::V4(_), IpAddr::V4(_)) => TcpSocket::new_v4().ok()?,
        (IpAddr::V6(_), IpAddr::V6(_)) => TcpSocket::new_v6().ok()?,
        _ => return None,
    };
    // The port is then chosen as for an unbound socket, and is not one that a listener is about to use.
    let _ = setsockopt(&socket, sockopt::IpBindAddressNoPort, &true);
    socket.bind(SocketAddr::new(source, 0)).ok()?;
    Some(socket)
}
