//! A connection over TCP, TLS, a Unix socket or memory, as one type.

use std::io::{self, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf, Ready};
use tokio::net::{TcpStream, UnixStream};

use crate::tls::TlsSocket;
use crate::tls::certificate::Certificate;

/// An accepted connection.
#[derive(Debug)]
pub struct Connection {
    pub stream: Stream,
    /// Name of the peer in logs: `tcp:127.0.0.1:43210`, `ssl:127.0.0.1:43210`, `unix#7`.
    pub peer: String,
}

impl Connection {
    /// Moves the connection to the current runtime. A TLS connection stays with the runtime that accepted it.
    pub fn moved_here(self) -> io::Result<Connection> {
        let Connection { stream, peer } = self;
        let stream = match stream {
            Stream::Tcp(stream) => Stream::Tcp(TcpStream::from_std(stream.into_std()?)?),
            Stream::Unix(stream) => Stream::Unix(UnixStream::from_std(stream.into_std()?)?),
            other => other,
        };
        Ok(Connection { stream, peer })
    }
}

/// A connected socket.
#[derive(Debug)]
pub enum Stream {
    Tcp(TcpStream),
    /// Over a Unix socket.
    Unix(UnixStream),
    /// Over TLS. After `WouldBlock`, the next write must begin with the same bytes.
    Tls(Box<TlsSocket>),
    /// In memory, within this process.
    #[cfg(feature = "in-memory")]
    InMemory(crate::in_memory_stream::InMemoryStream),
}

impl Stream {
    /// Returns the underlying TCP connection, or `None` if there is none.
    pub fn tcp(&self) -> Option<&TcpStream> {
        match self {
            Stream::Tcp(stream) => Some(stream),
            Stream::Tls(stream) => Some(stream.tcp()),
            _ => None,
        }
    }

    /// Sets the DiffServ code point of sent packets. Does nothing without TCP.
    pub fn set_dscp(&self, dscp: u8) {
        if let Some(stream) = self.tcp() {
            mark(SockRef::from(stream), stream.local_addr().ok(), dscp);
        }
    }

    /// Returns whether this is a Unix socket, whose peer needs no probing.
    pub fn is_unix(&self) -> bool {
        matches!(self, Stream::Unix(_))
    }

    /// Returns the user ID of the peer's process, or `None` if this is not a Unix socket.
    pub fn peer_uid(&self) -> Option<u32> {
        match self {
            Stream::Unix(stream) => stream.peer_cred().ok().map(|it| it.uid()),
            _ => None,
        }
    }

    /// Returns the common name of the peer's certificate, or `None` without TLS.
    pub fn peer_name(&self) -> Option<String> {
        self.peer_certificate()?.common_name
    }

    /// Returns the peer's own certificate, or `None` without TLS.
    pub fn peer_certificate(&self) -> Option<Certificate> {
        match self {
            Stream::Tls(stream) => stream.peer_certificate(),
            _ => None,
        }
    }

    /// Returns [the peer's certificates](TlsSocket::peer_chain), or none without TLS.
    pub fn peer_chain(&self) -> Vec<String> {
        match self {
            Stream::Tls(stream) => stream.peer_chain(),
            _ => Vec::new(),
        }
    }

    /// Returns whether the peer has closed at least its sending side, even if bytes before that end are still unread.
    pub fn has_peer_closed(&self) -> bool {
        let socket = match self {
            Stream::Tcp(stream) => stream.as_fd(),
            Stream::Unix(stream) => stream.as_fd(),
            Stream::Tls(stream) => stream.tcp().as_fd(),
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => return stream.is_closed(),
        };
        // The runtime knows only what it has polled, which may be from before this process was paused. A reset is
        // reported without being asked for.
        let mut polled = [PollFd::new(&socket, PollFlags::RDHUP)];
        let at_once = Timespec::default();
        retry_on_intr(|| poll(&mut polled, Some(&at_once))).is_ok_and(|ready| ready > 0)
    }

    /// Closes the sending side, after what was written. An error means that the connection has ended already.
    pub fn shut_down(&self) {
        let socket = match self {
            Stream::Tcp(stream) => SockRef::from(stream),
            Stream::Unix(stream) => SockRef::from(stream),
            Stream::Tls(stream) => {
                stream.send_close_notify();
                SockRef::from(stream.tcp())
            }
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => return stream.shut_down(),
        };
        let _ = socket.shutdown(Shutdown::Write);
    }

    /// Makes the connection end with a reset when it is dropped, or when this process is killed. The kernel would
    /// otherwise keep trying to deliver what the peer has not acknowledged.
    pub fn reset_on_close(&self) {
        #[cfg(feature = "in-memory")]
        if let Stream::InMemory(stream) = self {
            stream.reset_on_close();
        }
        if let Some(stream) = self.tcp() {
            let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
        }
    }

    /// Waits until the stream is ready for one of `interest`.
    pub async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        match self {
            Stream::Tcp(stream) => stream.ready(interest).await,
            Stream::Unix(stream) => stream.ready(interest).await,
            Stream::Tls(stream) => stream.ready(interest).await,
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => Ok(stream.ready(interest).await),
        }
    }

    /// Reads available bytes. Returns 0 at the end, and `WouldBlock` if there are none yet.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Tcp(stream) => stream.try_read(buffer),
            Stream::Unix(stream) => stream.try_read(buffer),
            Stream::Tls(stream) => stream.try_read(buffer),
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => stream.try_read(buffer),
        }
    }

    /// Writes as many bytes as fit. Returns `WouldBlock` if none do.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Stream::Tcp(stream) => stream.try_write(bytes),
            Stream::Unix(stream) => stream.try_write(bytes),
            Stream::Tls(stream) => stream.try_write(bytes),
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => stream.try_write(bytes),
        }
    }

    /// Writes like [`Stream::try_write`], from several buffers.
    pub fn try_write_vectored(&self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Stream::Tcp(stream) => stream.try_write_vectored(buffers),
            Stream::Unix(stream) => stream.try_write_vectored(buffers),
            Stream::Tls(stream) => stream.try_write_vectored(buffers),
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => {
                let first = buffers.iter().find(|buffer| !buffer.is_empty());
                stream.try_write(first.map_or(&[], |buffer| buffer))
            }
        }
    }
}

/// Sets the DiffServ code point of a socket with a local `address`. Errors are ignored, as this is only an
/// optimization.
pub fn mark(socket: SockRef<'_>, address: Option<SocketAddr>, dscp: u8) {
    let tos = u32::from(dscp) << 2;
    if address.is_some_and(|address| address.is_ipv6()) {
        let _ = socket.set_tclass_v6(tos);
    }
    // This also applies to IPv4 clients of a socket for both families.
    let _ = socket.set_tos_v4(tos);
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Tcp(stream) => Pin::new(stream).poll_read(context, buffer),
            Stream::Unix(stream) => Pin::new(stream).poll_read(context, buffer),
            Stream::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => {
                let count =
                    std::task::ready!(stream.poll_read(context, buffer.initialize_unfilled()))?;
                buffer.advance(count);
                Poll::Ready(Ok(()))
            }
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Tcp(stream) => Pin::new(stream).poll_write(context, bytes),
            Stream::Unix(stream) => Pin::new(stream).poll_write(context, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => stream.poll_write(context, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Tcp(stream) => Pin::new(stream).poll_flush(context),
            Stream::Unix(stream) => Pin::new(stream).poll_flush(context),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(context),
            #[cfg(feature = "in-memory")]
            Stream::InMemory(_) => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Tcp(stream) => Pin::new(stream).poll_shutdown(context),
            Stream::Unix(stream) => Pin::new(stream).poll_shutdown(context),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(context),
            #[cfg(feature = "in-memory")]
            Stream::InMemory(stream) => {
                stream.shut_down();
                Poll::Ready(Ok(()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn end_is_seen_behind_unread_bytes() {
        let (mut client, server) = UnixStream::pair().expect("sockets");
        let server = Stream::Unix(server);
        client.write_all(b"unread").await.expect("written");
        assert!(!server.has_peer_closed());
        client.shutdown().await.expect("closed");
        assert!(server.has_peer_closed());
    }
}
