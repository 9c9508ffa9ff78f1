//! The simulated host of a node's process: its disk, its port for members, and its port for clients.

use std::io;
use std::sync::Arc;

use ic_node::member::{Connecting, Host};
use ovsdb_file::FileSystem;
use ovsdb_net::address::Address;
use ovsdb_net::client::Client;
use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::Stream;
use ovsdb_raft::wire::transport::{Incoming, Network};
use ovsdb_server::service::Service;
use tokio::io::{DuplexStream, copy, split};

use crate::sessions::serve;

pub struct SimulatedHost {
    pub disk: Arc<dyn FileSystem>,
    pub members: Arc<dyn Network>,
    /// Another interface to the same network, so that delays and partitions apply to queries, too.
    pub clients: Arc<dyn Network>,
}

impl Host for SimulatedHost {
    fn file_system(&self) -> Arc<dyn FileSystem> {
        self.disk.clone()
    }

    fn member_network(&self) -> Option<Arc<dyn Network>> {
        Some(self.members.clone())
    }

    fn connect(&self, server: &Address) -> Connecting {
        let connecting = self.clients.connect(server);
        Box::pin(async move {
            let stream = Stream::InMemory(bridge(connecting.await?));
            io::Result::Ok(Client::on(stream))
        })
    }
}

/// Serves the connections to a node's client port with real sessions.
pub async fn accept_clients(mut incoming: Incoming, service: Arc<Service>) {
    while let Some((connection, _)) = incoming.recv().await {
        serve(&service, bridge(connection), 0);
    }
}

/// Returns a connection of the network as the kind of stream that clients and sessions take.
fn bridge(connection: DuplexStream) -> InMemoryStream {
    let (near, far) = InMemoryStream::pair();
    let (mut from_network, mut to_network) = split(connection);
    let (mut from_user, mut to_user) = split(Stream::InMemory(far));
    tokio::spawn(async move {
        // An in-memory stream cannot be closed in one direction, so the end of either closes both.
        tokio::select! {
            biased;
            _ = copy(&mut from_network, &mut to_user) => {}
            _ = copy(&mut from_user, &mut to_network) => {}
        }
    });
    near
}
