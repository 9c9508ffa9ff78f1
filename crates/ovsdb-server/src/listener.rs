//! Listening sockets: TCP on one or both address families, and Unix sockets. The file of a Unix socket is only
//! replaced if no process listens on it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ovsdb_net::renewable_listener::RenewableListener;
use ovsdb_net::stream::{Connection, Stream, mark};
use ovsdb_util::descriptors::{self, ClientDescriptor};
use parking_lot::Mutex;
use socket2::{Domain, SockAddr, SockRef, Socket, Type};
use tokio::net::TcpListener;

use crate::admission::{Admission, Plaintext};
use crate::remote::{Remote, with_tls};

/// Listen backlog. It is longer than the 64 of `ovsdb-server`, as many clients may reconnect at once.
const BACKLOG: i32 = 4096;
/// Pause after a failed accept, which would fail again at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Minimum interval of log lines about failed accepts.
const ACCEPT_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Number in the name of the next peer on a Unix socket, which has no address.
static NEXT_UNIX_PEER: AtomicU64 = AtomicU64::new(0);

/// A listening socket. Dropping it closes it and removes a Unix socket's file.
#[derive(Debug)]
pub struct Listener {
    socket: ListeningSocket,
    name: String,
    admission: Option<Arc<Admission>>,
    last_failure_logged: Mutex<Option<Instant>>,
    /// Whether [`Listener::release_port`] was called.
    is_released: AtomicBool,
}

#[derive(Debug)]
enum ListeningSocket {
    Tcp(TcpListener),
    Unix(Arc<RenewableListener>),
}

impl Listener {
    /// Listens on a remote. Must be called inside a tokio runtime.
    pub fn open(remote: &Remote) -> io::Result<Listener> {
        match remote {
            Remote::Tcp(address) | Remote::Tls(address) => Listener::open_tcp(remote, *address),
            Remote::Unix(path) => Listener::open_unix(path),
        }
    }

    /// Listens on all `addresses` with the same port. Port 0 selects any free one. `::` includes all addresses,
    /// `0.0.0.0` all IPv4 addresses.
    pub fn open_all(addresses: &[IpAddr], port: u16) -> io::Result<Vec<Listener>> {
        let mut listeners = Vec::new();
        let mut port = port;
        for address in without_covered(addresses) {
            let address = SocketAddr::new(address, port);
            let listener = Listener::open_tcp(&Remote::Tcp(address), address)?;
            port = listener.port().unwrap_or(port);
            listeners.push(listener);
        }
        Ok(listeners)
    }

    fn open_tcp(remote: &Remote, address: SocketAddr) -> io::Result<Listener> {
        let listener = match bind_tcp(address) {
            // The host does not support IPv6.
            Err(e)
                if address.ip() == IpAddr::from([0u16; 8])
                    && [
                        libc_error(rustix::io::Errno::AFNOSUPPORT),
                        libc_error(rustix::io::Errno::ADDRNOTAVAIL),
                    ]
                    .contains(&e.raw_os_error()) =>
            {
                bind_tcp(SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())))
            }
            result => result,
        }
        .map_err(|e| named(&remote.to_string(), e))?;
        let bound = listener.local_addr()?;
        if address.port() == 0 {
            tracing::info!("{remote}: listening on port {}", bound.port());
        }
        let name = match remote {
            Remote::Tls(_) => Remote::Tls(bound),
            _ => Remote::Tcp(bound),
        };
        Ok(Listener::new(
            ListeningSocket::Tcp(listener),
            name.to_string(),
        ))
    }

    fn open_unix(path: &Path) -> io::Result<Listener> {
        let name = format!("punix:{}", path.display());
        let listener = RenewableListener::open(path, BACKLOG).map_err(|e| named(&name, e))?;
        let socket = ListeningSocket::Unix(Arc::new(listener));
        Ok(Listener::new(socket, name))
    }

    fn new(socket: ListeningSocket, name: String) -> Listener {
        Listener {
            socket,
            name,
            admission: None,
            last_failure_logged: Mutex::new(None),
            is_released: AtomicBool::new(false),
        }
    }

    /// Frees a TCP socket's port at once, although a cancelled task may hold the listener a little longer.
    pub(crate) fn release_port(&self) {
        if let ListeningSocket::Tcp(listener) = &self.socket {
            self.is_released.store(true, Ordering::Release);
            // If this fails, the port becomes free when the listener is dropped.
            let _ = SockRef::from(listener).shutdown(Shutdown::Read);
        }
    }

    /// Sets the admission rules for TCP clients. Does nothing for Unix sockets.
    pub fn set_admission(&mut self, admission: Arc<Admission>) {
        if matches!(self.socket, ListeningSocket::Tcp(_)) {
            self.admission = Some(admission);
        }
    }

    /// Sets the DiffServ code point of the packets of this socket and its connections.
    pub fn set_dscp(&self, dscp: u8) {
        if let ListeningSocket::Tcp(listener) = &self.socket {
            mark(SockRef::from(listener), listener.local_addr().ok(), dscp);
        }
    }

    /// Returns the TLS admission rules for new connections, or `None` if all are accepted without checks.
    pub fn admission(&self) -> Option<&Arc<Admission>> {
        self.admission.as_ref()
    }

    /// Returns the remotes that clients can use: `pssl:` and, if connections without TLS are allowed, `ptcp:`.
    pub fn remotes(&self) -> Vec<String> {
        let Some(admission) = &self.admission else {
            return vec![self.name.clone()];
        };
        let [tls, plain] = [true, false].map(|is_tls| with_tls(&self.name, is_tls));
        match admission.plaintext() {
            Plaintext::Allow => vec![tls, plain],
            Plaintext::Refuse => vec![tls],
        }
    }

    /// Returns the name of the remote with its actual port: `ptcp:6640:0.0.0.0`, `punix:PATH`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the TCP port, or `None` for a Unix socket.
    pub fn port(&self) -> Option<u16> {
        self.address().map(|address| address.port())
    }

    /// Returns the TCP address with the actual port, or `None` for a Unix socket.
    pub fn address(&self) -> Option<SocketAddr> {
        match &self.socket {
            ListeningSocket::Tcp(listener) => listener.local_addr().ok(),
            ListeningSocket::Unix(_) => None,
        }
    }

    /// Returns the Unix socket, or `None` for a TCP socket. The reference does not keep the socket open.
    pub fn unix_socket(&self) -> Option<Weak<RenewableListener>> {
        match &self.socket {
            ListeningSocket::Tcp(_) => None,
            ListeningSocket::Unix(listener) => Some(Arc::downgrade(listener)),
        }
    }

    /// Waits until the process has a file descriptor for another client. Connections wait in the backlog meanwhile.
    pub(crate) async fn reserve_descriptor(&self) -> ClientDescriptor {
        let is_local = matches!(self.socket, ListeningSocket::Unix(_));
        if let Some(descriptor) = ClientDescriptor::try_reserve(is_local) {
            return descriptor;
        }
        self.log_failure(&format_args!(
            "limit of {} clients reached, further ones wait; raise the limit of open files",
            descriptors::shares().clients
        ));
        ClientDescriptor::reserve(is_local).await
    }

    /// Accepts the next client. Retries while the system lacks file descriptors or memory. An error means that
    /// the socket can no longer be used. Cancel safe.
    pub async fn accept(&self) -> io::Result<Connection> {
        loop {
            match self.accept_once().await {
                Ok(connection) => return Ok(connection),
                Err(_) if self.is_released.load(Ordering::Acquire) => std::future::pending().await,
                // The client has disconnected already.
                Err(e) if e.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(e) if e.kind() == io::ErrorKind::InvalidInput => {
                    return Err(named(&self.name, e));
                }
                Err(e) => {
                    self.log_failure(&e);
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn accept_once(&self) -> io::Result<Connection> {
        match &self.socket {
            ListeningSocket::Tcp(listener) => {
                let (stream, peer) = listener.accept().await?;
                // This is only an optimization. It fails if the client has disconnected already.
                let _ = stream.set_nodelay(true);
                // Clients with IPv4 addresses are shown as such, also on a socket for both families.
                let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
                Ok(Connection {
                    stream: Stream::Tcp(stream),
                    peer: format!("tcp:{peer}"),
                })
            }
            ListeningSocket::Unix(listener) => {
                let (stream, peer) = listener.accept().await?;
                let peer = match peer.as_pathname() {
                    Some(path) => format!("unix:{}", path.display()),
                    None => format!("unix#{}", NEXT_UNIX_PEER.fetch_add(1, Ordering::Relaxed)),
                };
                Ok(Connection {
                    stream: Stream::Unix(stream),
                    peer,
                })
            }
        }
    }

    fn log_failure(&self, error: &dyn std::fmt::Display) {
        let mut last = self.last_failure_logged.lock();
        if last.is_none_or(|last| last.elapsed() >= ACCEPT_LOG_INTERVAL) {
            *last = Some(Instant::now());
            tracing::warn!("{}: accept failed: {error}", self.name);
        }
    }
}

fn libc_error(errno: rustix::io::Errno) -> Option<i32> {
    Some(errno.raw_os_error())
}

fn named(name: &str, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{name}: {error}"))
}

/// Returns whether a socket that is bound to `bound` accepts clients at `address`. `::` includes both families.
pub fn includes(bound: IpAddr, address: IpAddr) -> bool {
    bound == address || bound.is_unspecified() && (bound.is_ipv6() || address.is_ipv4())
}

/// Removes addresses that another address in the list includes, as binding both would fail.
fn without_covered(addresses: &[IpAddr]) -> Vec<IpAddr> {
    let mut remaining: Vec<IpAddr> = Vec::new();
    for &address in addresses {
        let covered = addresses
            .iter()
            .any(|&it| it != address && includes(it, address));
        if !covered && !remaining.contains(&address) {
            remaining.push(address);
        }
    }
    remaining
}

fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SockAddr::from(address))?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb_testkit::environment::short_temp_dir;
    use std::os::unix::fs::PermissionsExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    async fn echo_once(listener: &Listener, mut client: Stream) -> String {
        let mut accepted = listener.accept().await.expect("accept");
        client.write_all(b"x").await.expect("write");
        assert_eq!(accepted.stream.read_u8().await.expect("read"), b'x');
        accepted.peer
    }

    #[tokio::test]
    async fn ipv6_wildcard_also_accepts_ipv4() {
        let listeners =
            Listener::open_all(&["::".parse().unwrap(), "127.0.0.1".parse().unwrap()], 0).unwrap();
        assert_eq!(listeners.len(), 1);
        let port = listeners[0].port().expect("port");
        let client = tokio::net::TcpStream::connect(("127.0.0.1", port))
            .await
            .unwrap();
        let peer = echo_once(&listeners[0], Stream::Tcp(client)).await;
        assert!(peer.starts_with("tcp:127.0.0.1:"), "{peer}");
    }

    #[tokio::test]
    async fn several_addresses_share_a_port() {
        let all = Listener::open_all(
            &["127.0.0.1".parse().unwrap(), "127.0.0.2".parse().unwrap()],
            0,
        )
        .unwrap();
        assert_eq!(all.len(), 2);
        assert_eq!(all[0].port(), all[1].port());
        let taken = SocketAddr::from((Ipv4Addr::LOCALHOST, all[0].port().unwrap()));
        let error = Listener::open(&Remote::Tcp(taken)).expect_err("taken");
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse, "{error}");
    }

    #[tokio::test]
    async fn only_stale_unix_socket_is_replaced() {
        let folder = tempfile::tempdir_in(short_temp_dir()).unwrap();
        let path = folder.path().join("db.sock");
        let remote = Remote::Unix(path.clone());
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        assert!(path.exists());
        let first = Listener::open(&remote).expect("stale");
        assert_eq!(
            std::fs::metadata(&path).unwrap().permissions().mode() & 0o007,
            0
        );
        let error = Listener::open(&remote).expect_err("live");
        assert!(
            error.to_string().contains("in use by a live server"),
            "{error}"
        );
        let client = tokio::net::UnixStream::connect(&path).await.unwrap();
        // The first connection comes from the failed attempt to listen.
        let _ = first.accept().await.unwrap();
        assert!(
            echo_once(&first, Stream::Unix(client))
                .await
                .starts_with("unix#")
        );
        drop(first);
        assert!(!path.exists());
    }
}
