//! A TLS connection with non-blocking reads and writes.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use rustls::Connection;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf, Ready};
use tokio::net::TcpStream;
use tokio_rustls::{client, server};

use crate::tls::certificate::Certificate;
use crate::tls::endpoint::classify_error;

/// A TLS connection after its handshake.
#[derive(Debug)]
pub struct TlsSocket {
    socket: TcpStream,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    connection: Connection,
    /// The number of plaintext bytes that are encrypted but not completely written to the socket.
    /// The caller keeps these bytes, and they are reported as written when the socket has accepted
    /// them. Otherwise the caller would not count data that the peer does not read, and could drop
    /// the connection before it is sent.
    unreported: usize,
}

impl From<server::TlsStream<TcpStream>> for TlsSocket {
    fn from(stream: server::TlsStream<TcpStream>) -> TlsSocket {
        let (socket, connection) = stream.into_inner();
        TlsSocket::new(socket, connection.into())
    }
}

impl From<client::TlsStream<TcpStream>> for TlsSocket {
    fn from(stream: client::TlsStream<TcpStream>) -> TlsSocket {
        let (socket, connection) = stream.into_inner();
        TlsSocket::new(socket, connection.into())
    }
}

/// Adapts the socket to the blocking traits that rustls uses.
struct NonblockingIo<'a>(&'a TcpStream);

impl Read for NonblockingIo<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for NonblockingIo<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl State {
    /// Writes the encrypted data to the socket. Returns `WouldBlock` if the socket does not accept
    /// all of it.
    fn flush(&mut self, socket: &TcpStream) -> io::Result<()> {
        while self.connection.wants_write() {
            if self.connection.write_tls(&mut NonblockingIo(socket))? == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }

    fn read(&mut self, socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.connection.reader().read(buffer) {
                // The peer has closed the connection without close_notify. As with plain TCP, the
                // protocol above detects incomplete messages itself.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(0),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return result,
            }
            // 0 is the end of the stream. The reader reports it after the data that came before.
            self.connection.read_tls(&mut NonblockingIo(socket))?;
            if let Err(error) = self.connection.process_new_packets() {
                // This sends the TLS alert to the peer.
                let _ = self.flush(socket);
                return Err(
                    classify_error(io::Error::new(ErrorKind::InvalidData, error)).into_io(),
                );
            }
        }
    }

    fn write(
        &mut self,
        socket: &TcpStream,
        encrypt: impl FnOnce(&mut Connection) -> io::Result<usize>,
    ) -> io::Result<usize> {
        self.flush(socket)?;
        if self.unreported == 0 {
            self.unreported = encrypt(&mut self.connection)?;
            self.flush(socket)?;
        }
        Ok(std::mem::take(&mut self.unreported))
    }
}

impl TlsSocket {
    /// The maximum number of encrypted bytes that the connection buffers.
    pub const MAX_BUFFERED: usize = 64 << 10;

    fn new(socket: TcpStream, mut connection: Connection) -> TlsSocket {
        connection.set_buffer_limit(Some(Self::MAX_BUFFERED));
        TlsSocket {
            socket,
            state: Mutex::new(State {
                connection,
                unreported: 0,
            }),
        }
    }

    /// Returns the underlying TCP connection.
    pub fn tcp(&self) -> &TcpStream {
        &self.socket
    }

    /// Returns the protocol version, such as `TLSv1_3`.
    pub fn version(&self) -> Option<String> {
        let version = self.state.lock().connection.protocol_version();
        version.map(|version| format!("{version:?}"))
    }

    /// Returns the peer's own certificate, or `None` if it has shown none.
    pub fn peer_certificate(&self) -> Option<Certificate> {
        let state = self.state.lock();
        let first = state.connection.peer_certificates()?.first()?;
        Certificate::parse(first.clone().into_owned()).ok()
    }

    /// Returns all certificates that the peer has shown, in base64, or none if they are very long.
    pub fn peer_chain(&self) -> Vec<String> {
        let state = self.state.lock();
        super::peer_chain::encode(state.connection.peer_certificates().unwrap_or_default())
    }

    /// Waits until an operation of `interest` may succeed.
    pub async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        let mut all = interest;
        {
            let state = self.state.lock();
            if interest.is_readable() && !state.connection.wants_read() {
                // There are decrypted bytes, or the stream has ended: waiting for the socket would
                // take forever.
                return Ok(Ready::READABLE);
            }
            if state.connection.wants_write() {
                all |= Interest::WRITABLE;
            }
        }
        let ready = self.socket.ready(all).await?;
        if ready.is_writable() {
            // Messages of the TLS protocol are sent even if the caller writes nothing. An error is
            // returned by the next read or write.
            let _ = self.state.lock().flush(&self.socket);
        }
        Ok(ready)
    }

    /// Reads available data. Returns `WouldBlock` if there is none, and 0 at the end of the stream.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.state.lock().read(&self.socket, buffer)
    }

    /// Writes as much as the socket accepts. After `WouldBlock`, the next call must pass the same
    /// bytes again, optionally followed by more.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut state = self.state.lock();
        state.write(&self.socket, |connection| connection.writer().write(bytes))
    }

    /// Like [`TlsSocket::try_write`], but writes from several buffers.
    pub fn try_write_vectored(&self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut state = self.state.lock();
        state.write(&self.socket, |connection| {
            connection.writer().write_vectored(buffers)
        })
    }

    pub(crate) fn send_close_notify(&self) {
        let mut state = self.state.lock();
        state.connection.send_close_notify();
        let _ = state.flush(&self.socket);
    }
}

impl Drop for TlsSocket {
    fn drop(&mut self) {
        self.send_close_notify();
    }
}

impl AsyncRead for TlsSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            match self.try_read(buffer.initialize_unfilled()) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(self.socket.poll_read_ready(context))?;
                }
                result => {
                    buffer.advance(result?);
                    return Poll::Ready(Ok(()));
                }
            }
        }
    }
}

impl AsyncWrite for TlsSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            match self.try_write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(self.socket.poll_write_ready(context))?;
                }
                result => return Poll::Ready(result),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.send_close_notify();
        Pin::new(&mut self.get_mut().socket).poll_shutdown(context)
    }
}
