//! Decides whether a client may read the page and the API.
//!
//! These show the rows of all zones, also the withheld ones, and know no certificates. So another host gets them only
//! if the client ports would show it as much. The ports and the guards are asked for each request, as rows can change
//! their answers at any time.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;

use hyper::StatusCode;
use ovsdb_net::stream::Stream;

use super::HttpContext;
use crate::observed_server::ObservedServer;

/// The two ends of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Client {
    /// The client's address.
    peer: IpAddr,
    /// The address that it has connected to.
    own: SocketAddr,
}

/// Why a client port would not show everything to a client. Of two reasons, the later one is named.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    /// The rules are not known yet.
    NoData,
    Guard,
    /// The port needs TLS, or is closed at this address.
    Port,
}

impl Client {
    /// Returns the ends of a connection, or `None` if it has ended.
    pub fn of(stream: &Stream) -> Option<Client> {
        let socket = stream.tcp()?;
        let (peer, own) = (socket.peer_addr().ok()?, socket.local_addr().ok()?);
        Some(Client {
            peer: peer.ip().to_canonical(),
            own: SocketAddr::new(own.ip().to_canonical(), own.port()),
        })
    }

    /// Returns whether the client has connected to a loopback address.
    pub fn uses_loopback(&self) -> bool {
        self.own.ip().is_loopback()
    }

    /// Returns the status and the text that refuse this client, or `None` if it may read.
    pub fn refusal(&self, context: &HttpContext) -> Option<(StatusCode, String)> {
        let Client { peer, own } = *self;
        if peer.is_loopback() || peer == own.ip() {
            return None;
        }
        let servers = context.databases.iter();
        let obstacle = servers.filter_map(|(_, it)| self.obstacle(it)).max()?;
        let (address, port) = (own.ip(), own.port());
        let tunnel = format!("use a tunnel to this node: ssh -L {port}:{own} {address}");
        Some(match obstacle {
            Obstacle::NoData => (
                StatusCode::SERVICE_UNAVAILABLE,
                format!(
                    "this node has no data yet, and cannot tell what {peer} may read; {tunnel}"
                ),
            ),
            Obstacle::Guard => (
                StatusCode::FORBIDDEN,
                format!(
                    "the guard does not let {peer} read all data: run `ovn-ic-db guard reader --from {peer}` on a \
                     member, unless that is a zone's host, or {tunnel}"
                ),
            ),
            Obstacle::Port => (
                StatusCode::FORBIDDEN,
                format!(
                    "the databases are not served without TLS at {address}, so neither are the page and the API; {tunnel}"
                ),
            ),
        })
    }

    fn obstacle(&self, server: &ObservedServer) -> Option<Obstacle> {
        // Until a server accepts clients, its rows have not been applied to its port.
        let is_ready = server.accepts.load(Ordering::Acquire);
        match server.guard.shows_all_to(self.peer).filter(|_| is_ready) {
            None => Some(Obstacle::NoData),
            Some(_) if !server.remotes.serves_plaintext_at(self.own.ip()) => Some(Obstacle::Port),
            Some(shows_all) => (!shows_all).then_some(Obstacle::Guard),
        }
    }
}
