//! The simulated host of a node's process: its disk, its port for members, and its port for clients.

use std::io;
use std::sync::Arc;

use ic_node::member::{Connecting, Host};
use ovsdb_file::FileSystem;
use ovsdb_net::address::Address;
use ovsdb_net::client::Client;
use ovsdb_raft::wire::transport::{Incoming, Network};
use ovsdb_server::service::Service;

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
        Box::pin(async move { io::Result::Ok(Client::on(connecting.await?)) })
    }
}

/// Serves the connections to a node's client port with real sessions.
pub async fn accept_clients(mut incoming: Incoming, service: Arc<Service>) {
    while let Some((connection, _)) = incoming.recv().await {
        serve(&service, connection, 0);
    }
}
