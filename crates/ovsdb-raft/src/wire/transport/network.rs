//! Abstraction of the network, which a simulation can replace.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;

use ovsdb_net::address::{Address, Host};
use ovsdb_net::stream::Stream;
use tokio::sync::mpsc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListenAddress {
    /// TCP address. An IPv6 address does not accept IPv4 connections.
    Tcp(SocketAddr),
    /// A host name and a port. The member listens on those of the name's addresses that are local. The name must
    /// already be resolved.
    Name(Host, u16),
    /// Path of a Unix socket. An existing socket is replaced if no server is listening on it.
    Unix(PathBuf),
}

impl ListenAddress {
    pub fn new(host: &Host, port: u16) -> ListenAddress {
        match host.ip() {
            Some(ip) => SocketAddr::new(ip, port).into(),
            None => ListenAddress::Name(host.clone(), port),
        }
    }
}

impl From<SocketAddr> for ListenAddress {
    fn from(address: SocketAddr) -> ListenAddress {
        ListenAddress::Tcp(address)
    }
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ListenAddress::Tcp(address) => fmt::Display::fmt(address, f),
            ListenAddress::Name(host, port) => write!(f, "{host}:{port}"),
            ListenAddress::Unix(path) => fmt::Display::fmt(&path.display(), f),
        }
    }
}

/// Future of a connection attempt.
pub type Connecting = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send>>;

/// Incoming connections with their source addresses.
pub type Incoming = mpsc::UnboundedReceiver<(Stream, String)>;

/// Network that a member is connected to.
pub trait Network: fmt::Debug + Send + Sync {
    /// Connects to another member.
    fn connect(&self, address: &Address) -> Connecting;

    fn listen(&self, at: &ListenAddress) -> io::Result<Incoming>;
}
