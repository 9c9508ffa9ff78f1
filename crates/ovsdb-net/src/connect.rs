//! Opening a single connection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::{TcpSocket, TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use crate::address::{Address, Transport};
use crate::stream::Stream;
use crate::tls::Tls;
use crate::unix;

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

/// Connects like [`connect`], from the address `source`. The system chooses the source instead if this host does not
/// have that address, or if the destination is not an IP address that can be reached from it.
///
/// # Errors
/// As for [`connect`].
pub async fn connect_from(
    source: Option<IpAddr>,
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
    let host = host.to_resolve();
    let connect = async {
        let ends = source.zip(host.parse().ok());
        match ends.and_then(|(from, to)| Some((bound_socket(from, to)?, to))) {
            Some((socket, to)) => socket.connect(SocketAddr::new(to, *port)).await,
            None => TcpStream::connect((host.as_str(), *port)).await,
        }
    };
    let stream = timeout(timeouts.connect, connect)
        .await
        .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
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
    match tls.connect(&host, stream, timeouts.handshake).await {
        Ok(stream) => Ok(RawConnection::Tls(Box::new(stream))),
        Err(error) => Err(ConnectError {
            no_tls: true,
            error: error.into_io(),
        }),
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
