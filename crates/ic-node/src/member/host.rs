//! A member's disk and network. The simulator replaces them, so that it can run the rest of this module unchanged.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use ovsdb_file::{Disk, FileSystem};
use ovsdb_net::address::Address;
use ovsdb_net::client::Client;
use ovsdb_raft::wire::transport::Network;

pub type Connecting = BoxFuture<'static, io::Result<Client>>;

pub trait Host: Send + Sync {
    fn file_system(&self) -> Arc<dyn FileSystem>;

    /// Returns the network between members, or `None` for TCP and TLS.
    fn member_network(&self) -> Option<Arc<dyn Network>>;

    /// Connects to the client port of another node.
    fn connect(&self, server: &Address) -> Connecting;
}

/// The real disk and network.
pub struct ThisHost;

impl Host for ThisHost {
    fn file_system(&self) -> Arc<dyn FileSystem> {
        Arc::new(Disk)
    }

    fn member_network(&self) -> Option<Arc<dyn Network>> {
        None
    }

    fn connect(&self, server: &Address) -> Connecting {
        let server = server.clone();
        Box::pin(async move { Client::connect(&server).await })
    }
}
