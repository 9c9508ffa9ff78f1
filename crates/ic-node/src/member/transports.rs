//! Finds out which members use TLS, for a node that joins during a rolling migration to TLS.
//!
//! Anything on the network path can make a handshake fail, so a failure must not cause a fallback to plaintext.
//! Instead, each member is asked for its Raft address over a TLS connection to its client port.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::client::quoted;
use ovsdb_server::report::{self, DatabaseStatus};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::ClusterMember;

/// Pause between two queries to a node.
const QUERY_INTERVAL: Duration = Duration::from_secs(2);
/// Time limit for a reply. A node that exceeds it is queried again.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the transport of a Raft address, or `None` for a Unix socket.
pub(super) fn transport_of(address: &str) -> Option<Transport> {
    match address.parse().ok()? {
        Address::Network { transport, .. } => Some(transport),
        Address::Unix(_) => None,
    }
}

impl ClusterMember {
    /// Keeps the transports of the members on `nodes` up to date. Does nothing without keys.
    pub(super) async fn learn_transports(
        &self,
        nodes: Vec<Host>,
        transports: watch::Sender<BTreeMap<Host, Transport>>,
    ) -> Infallible {
        if self.client_tls {
            let mut queries = Vec::new();
            for node in &nodes {
                queries.push(self.follow_transport(node, &transports));
            }
            join_all(queries).await;
        }
        std::future::pending().await
    }

    async fn follow_transport(
        &self,
        node: &Host,
        transports: &watch::Sender<BTreeMap<Host, Transport>>,
    ) {
        loop {
            if let Ok(Some(transport)) = timeout(REPLY_TIMEOUT, self.query_transport(node)).await {
                transports.send_modify(|all| {
                    all.insert(node.clone(), transport);
                });
            }
            sleep(QUERY_INTERVAL).await;
        }
    }

    /// Returns the transport of a node's member, or `None` if it does not answer or has no cluster.
    async fn query_transport(&self, node: &Host) -> Option<Transport> {
        let server = self.conflict_context().server(node, true);
        let mut client = self.host.connect(&server).await.ok()?;
        let params = format!("[{}]", quoted(self.database.database()));
        let reply = client.call(report::METHOD, &params).await.ok()?;
        let status: DatabaseStatus = serde_json::from_slice(&reply).ok()?;
        transport_of(&status.member.filter(|it| it.cluster_id.is_some())?.address)
    }
}
