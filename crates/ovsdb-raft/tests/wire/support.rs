//! Transports of members on loopback addresses.

#![allow(dead_code, reason = "each test uses only some of the items")]

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::time::Duration;

use ovsdb::Uuid;
use ovsdb_raft::entry::{ServerId, Servers};
use ovsdb_raft::wire::extension::{EXTENSION_MESSAGES, PRE_VOTE};
use ovsdb_raft::wire::message::{AppendRequest, BecomeLeader, EntryBatch};
use ovsdb_raft::wire::transport::{ConnectionEvent, LocalMember, PeerConnections, TransportConfig};
use ovsdb_raft::wire::{Announcement, Body, Message};
use tokio::sync::mpsc;

pub const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

pub fn id(n: u128) -> Uuid {
    Uuid::from_u128(0x4000_8000_0000_0000_0000 + n)
}

pub fn cluster() -> Uuid {
    id(0xc1)
}

/// Returns an address with a free port. Another process can still take it.
pub fn free(ip: &str) -> SocketAddr {
    let ip: IpAddr = ip.parse().expect("IP address");
    let listener = TcpListener::bind((ip, 0)).expect("a free port");
    listener.local_addr().expect("address")
}

/// Returns members with the IDs 1, 2, … at these addresses.
pub fn servers(addresses: &[SocketAddr]) -> Servers {
    let numbered = (1..).zip(addresses);
    numbered
        .map(|(n, address)| (id(n), format!("tcp:{address}")))
        .collect()
}

pub fn local(n: u128, address: SocketAddr) -> LocalMember {
    LocalMember {
        db: "test".into(),
        server: id(n),
        cluster: Some(cluster()),
        address: format!("tcp:{address}"),
        announcement: Announcement::new([EXTENSION_MESSAGES, PRE_VOTE]),
    }
}

/// Connections of a member, and their events.
pub struct Node {
    pub peers: PeerConnections,
    pub events: mpsc::Receiver<ConnectionEvent>,
    pub server: ServerId,
}

impl Node {
    pub fn start(
        local: LocalMember,
        listen: SocketAddr,
        members: &Servers,
        settings: TransportConfig,
    ) -> Node {
        let (sender, events) = mpsc::channel(64);
        let server = local.server;
        let peers = PeerConnections::start(local, &[listen.into()], members, sender, settings)
            .expect("start");
        Node {
            peers,
            events,
            server,
        }
    }

    /// Starts member `n` of those at `addresses`.
    pub fn member(n: u128, addresses: &[SocketAddr]) -> Node {
        let address = addresses[n as usize - 1];
        let members = servers(addresses);
        Node::start(
            local(n, address),
            address,
            &members,
            TransportConfig::default(),
        )
    }

    /// Waits for the next event that `pick` accepts.
    pub async fn wait<T>(
        &mut self,
        what: &str,
        mut pick: impl FnMut(ConnectionEvent) -> Option<T>,
    ) -> T {
        let search = async {
            loop {
                let event = self.events.recv().await.expect("the transport is running");
                if let Some(found) = pick(event) {
                    return found;
                }
            }
        };
        match tokio::time::timeout(WAIT_TIMEOUT, search).await {
            Ok(found) => found,
            Err(_) => panic!("{what}: not within {WAIT_TIMEOUT:?}"),
        }
    }

    pub async fn message(&mut self, what: &str, mut pick: impl FnMut(&Message) -> bool) -> Message {
        self.wait(what, |event| match event {
            ConnectionEvent::Received { message, .. } if pick(&message) => Some(message),
            _ => None,
        })
        .await
    }

    /// Waits for a message with this term.
    pub async fn term(&mut self, term: u64) -> Message {
        let what = format!("a message of term {term}");
        self.message(&what, |m| m.body.term() == Some(term)).await
    }

    /// Waits until there are exactly `count` connections with a server.
    pub async fn links(&mut self, server: ServerId, count: usize) {
        let start = std::time::Instant::now();
        loop {
            while self.events.try_recv().is_ok() {}
            let links = self.peers.links();
            if links.iter().filter(|l| l.server == Some(server)).count() == count {
                return;
            }
            assert!(start.elapsed() < WAIT_TIMEOUT, "{count} links: {links:?}");
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    pub fn send(&self, to: u128, body: &Body) {
        self.peers.send(id(to), body, None).expect("sent");
    }
}

/// Returns a short message that can be recognized by its term.
pub fn term(term: u64) -> Body {
    Body::BecomeLeader(BecomeLeader { term })
}

pub fn heartbeat(term: u64) -> Body {
    Body::AppendRequest(AppendRequest {
        term,
        prev_log_index: 1,
        prev_log_term: 1,
        leader_commit: 1,
        log: EntryBatch::default(),
    })
}
